/** The headers that routing, framing, dialogs, authentication or Sailring itself depend on. */
const reserved: ReadonlySet<string> = new Set(
  `accept-contact allow-events call-id contact content-encoding content-length content-type event from identity
    identity-info refer-to referred-by reject-contact request-disposition session-expires subject supported to
    via accept accept-encoding accept-language allow authentication-info authorization content-disposition
    content-language cseq date expires flow-timer info-package join max-breadth max-forwards mime-version min-expires
    min-se p-asserted-identity p-preferred-identity path privacy proxy-authenticate proxy-authorization proxy-keep
    proxy-require rack reason record-route recv-info refer-sub replaces require retry-after route rseq security-client
    security-server security-verify service-route sip-etag sip-if-match subscription-state target-dialog timestamp
    unsupported www-authenticate x-client-certificate x-sailring-trunk`.split(/\s+/),
);

/** Whether overwriting the header with this name would break SIP or a feature of Sailring. */
export function isReservedHeader(name: string): boolean {
  // Names of one letter are compact forms (RFC 3261 section 7.3.3).
  return name.length === 1 || reserved.has(name.toLowerCase().replaceAll('_', '-'));
}
