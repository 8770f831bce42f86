import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { TransportContext } from './transport-context.ts';

export const certificateAlert = /ALERT.*(CERTIFICATE|UNKNOWN_CA)/;

/** Pairs of a pattern for error codes and the advice for them. The first match applies. */
const remedies: readonly (readonly [RegExp, string])[] = [
  [
    /^ERR_SIP_WILDCARD$/,
    "set sip.connections.wildcardCertificates or the trunk's tls.wildcardCertificates to true",
  ],
  [
    /ALTNAME/,
    "address the server by a name in its certificate, or set the trunk's tls.serverName to such a name",
  ],
  [
    /^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/,
    "check this host's clock, and ask the server's operator to renew the certificate",
  ],
  [
    certificateAlert,
    "the server rejected this peer's certificate; set one that it trusts as the trunk's tls.certificate or the listener's",
  ],
  [
    /^ERR_SSL_/,
    'check that the port serves TLS 1.2 or later, and whether the server requires a client certificate',
  ],
  [
    /SELF_SIGNED|ISSUER|LEAF_SIGNATURE|UNTRUSTED/,
    "add the server's CA and any intermediate certificates to sip.connections.serverCa or the trunk's tls.ca",
  ],
];

/**
 * Logs why outgoing TLS connections fail. The rate limit applies to each combination of server and cause, so that one
 * failing carrier does not hide another.
 */
export class TlsFailureLog {
  readonly #context: TransportContext;
  readonly #logged: BoundedCache<{ readonly atMs: number; leftOut: number }>;

  constructor(context: TransportContext) {
    this.#context = context;
    this.#logged = new BoundedCache(context.limits.tlsFailuresRemembered);
  }

  report(target: Omit<SipTarget, 'transport'>, error: NodeJS.ErrnoException): void {
    const { log, now, limits } = this.#context;
    const { serverName, address, port, trunk } = target;
    const { code = '' } = error;
    const key = `${serverName} ${address} ${port} ${trunk ?? ''} ${code}`;
    const last = this.#logged.get(key);
    if (last !== undefined && now() - last.atMs < limits.tlsFailureLogMs) {
      last.leftOut++;
      return;
    }
    this.#logged.set(key, { atMs: now(), leftOut: 0 });
    const remedy =
      remedies.find(([codes]) => codes.test(code))?.[1] ??
      "inspect the server's certificate with openssl s_client";
    // The message can quote a certificate's names, whose length the remote end controls.
    const fault = error.message.slice(0, 512).trim();
    log.warn(
      { serverName, address, port, trunk, code, fault, remedy, leftOut: last?.leftOut },
      'outgoing TLS connection failed',
    );
  }
}
