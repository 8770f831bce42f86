import type { CounterTexts } from './counter-texts.ts';

const decisions =
  'flow stamp stamp-key addressed memory claim rule plugin fallback round-robin least-calls';

const badStreams = 'header-too-large content-length length-missing bare-line-break not-sip';

const tcpErrors = badStreams.replaceAll(/[^ ]+/gu, 'tcp-$&');
const badMessages = 'empty not-sip header-too-large too-many-headers header-not-ended';

const rejections =
  'start-line bare-line-break nul header-line missing-header repeated-header via call-id tag cseq ' +
  'cseq-method credentials uri content-length max-forwards version uri-too-long header-too-large body-too-large ' +
  'datagram-too-large loop stamp flow-token flow-gone no-instance not-the-application overload ' +
  'window-full unknown-pool pool-undecided instance-silent not-a-trunk trunk-dialog trunk-unknown trunk-unusable ' +
  'outgoing-scheme outgoing-unreachable untaken media-queue trunk-transaction';

const rejectedAcks = rejections.replaceAll(/[^ ]+/gu, 'ack-$&');

const handshakes =
  'proxy-source proxy-header proxy-timeout tls-reset tls-timeout tls-not-spoken tls-version tls-cipher ' +
  'tls-protocol tls-client-certificate tls-refused-by-client tls-other';

/** The counters of the SIP path, from the sockets to the application. */
export const sipCounters: CounterTexts = {
  application_failures: `Failed connections and datagrams between the peer and its upstream SIP server.
    tcp-accept tcp-backlog tcp-broken tcp-limit tcp-unreachable udp-answer udp-shared-source udp-too-large udp-unreachable
    ${tcpErrors}`,
  application_sip: `SIP messages that an embedded application did not receive or failed to handle.
    ack-missing answer-missing handler-error interrupted not-a-request retransmission merged-request transaction-limit
    sdp-timeout sdp-not-replicated dialog-value-limit join-timeout early-response-limit ringing-copy-limit own-dialog-limit session-full
    bye-failed bye-timeout transfer-timeout page-closed call-vanished callee-silent prack-missing retry-limit registration-limit glare-limit offer-limit offer-timeout
    credentials-wrong nonce-stale transaction-evicted cancel-unknown ack-absorbed unanswerable ${badMessages}`,
  media_commands: `Commands to media engines, including health checks, by result.
    replied timeout refused malformed too-many`,
  media_limits: `Limits of media anchoring that were reached.
    waiting unanswered fork-body drains engines changes`,
  media_sessions: `Offers that created a media session, moved a running call or went to the next engine, servers' SRTP offers that left as plain RTP, and sessions that were released for lack of a response.
    created moved next-engine decrypted abandoned`,
  media_silent: `Media sessions that ended with one-way audio or none, by the side that sent nothing. A call through a SIP proxy has two sessions.
    outside inside both`,
  media_unrelayed: `Messages that were forwarded without passing a media engine, so that their call may have no audio.
    no-session timeout refused too-many too-large bad-sdp error`,
  sip_admission_queue: `New sessions that waited at this peer for room at an overloaded instance, or found that queue full.
    waited full`,
  sip_retries_withheld: `Rejected requests that were not offered to another instance: other servers reject the callee too, or the retry budget is used up.
    callee budget`,
  sip_certificates: `Reloads of changed TLS files of SIP listeners, by result.
    reloaded broken`,
  sip_connections_lost: `SIP client connections that were closed or rejected.
    accept dead error gone idle lifetime limit no-pong partial-message slow-reader source-limit`,
  sip_dials: `Outbound SIP connection attempts, by result.
    opened refused timeout certificate error limit`,
  sip_directory: `Directory queries to other peers about transactions and calls, by result.
    known unknown malformed too-many-asks too-many-searches`,
  sip_dns_lookups: `DNS queries for SIP destinations, by result, excluding cache hits.
    answered none failed timeout limit`,
  sip_drops: `SIP messages that were dropped without a response.
    amplification application-lost application-slow application-unreachable bad-response connection-ending defect
    abandoned-attempt duplicate-invite flow-lost instance-silent keep-alive no-listener-for-target not-a-response not-serving not-the-application
    own-ack pong response-not-ours response-without-via retransmitted-while-asking source-port-0 source-rate
    still-queued
    stale stale-relayed stood-still awaits-registration too-many-asks unanswerable unanswered-challenge unknown-destination unknown-flow user-agent waiting-for-enum waiting-for-media ${badMessages}
    ${badStreams} ${rejectedAcks}`,
  sip_failovers: `SIP requests that failed over to another instance, by cause or original routing reason.
    given-back untaken rejected silent window-full ${decisions}`,
  sip_gateway_pauses: `Gateways that are tried last because they sent Retry-After, for the whole time or a shortened one, and pauses that ended early because the table was full.
    begun shortened full`,
  sip_handshake_failures: `Connections to SIP listeners that failed in the PROXY protocol, TLS or WebSocket handshake.
    ${handshakes} upgrade-malformed upgrade-missing upgrade-reset upgrade-subprotocol upgrade-timeout`,
  sip_outgoing: `Outbound SIP requests from applications, by how their destination was reached.
    flow redialled resolved next-target next-trunk copy-to-contact cancel-unmatched returned-unknown`,
  sip_progress_timeouts: `New calls that were cancelled after failover.progressMs, and went to the next server or gateway, or were rejected with 408.
    failed-over rejected`,
  sip_received: `SIP messages received by transport, and keep-alives.
    udp tcp tls ws wss keep-alive pong stun`,
  sip_refusals: `SIP requests to which the peer responded itself, by cause.
    options options-not-ready shutting-down heartbeat cancel no-response call-recovered call-recovering resume-point bad-resume-point subscription-moved trunk-challenge trunk-nonce trunk-password trunk-register trunk-limit trunk-limit-queue no-media-engine media-sdp media-sdp-too-large ${rejections}`,
  sip_resends: `Requests on a broken outgoing connection that were resent or failed again, or were not kept for resending.
    resent failed limit`,
  sip_requests: `SIP requests routed to an instance, by routing reason.
    ${decisions}`,
  sip_resolutions: `Resolutions of SIP destinations (RFC 3263), by result.
    found nowhere limit`,
  sip_missing_acks: `Answered calls from outside that got no ACK: from a trunk, from a public caller that was given a private address, or from another caller. not-watched counts the repeated answers beyond the limit.
    trunk private-address other not-watched`,
  sip_responses: `SIP responses that this peer forwarded, by return path.
    answered relayed answered-for-lost-peer failed-over flow-redialled`,
  sip_send_failures: `SIP datagrams that the operating system failed to send.
    udp udp-socket`,
  sip_slow_links: `Requests that were held or sent through a third peer, duplicate INVITEs that were cancelled, diverted INVITEs that were forgotten early, withheld 481 responses to a CANCEL or in a dialog of a paused server, and responses that could not be kept after a pause.
    held detour duplicate-cancelled diverted-forgotten stray-cancel paused-dialog responses-full`,
  sip_transactions: `Actions of the soft transaction state, and requests that got no state because the table was full.
    request-retransmitted response-retransmitted late-answer own-trying table-full`,
  sip_floating: `Moves of the floating addresses, datagrams that another host had to send from them, and hosts that hold them at once.
    gained lost relayed no-holder connection-closed conflict`,
  sip_trunk_limits: `New calls that waited for a limit of their trunk, that passed it as emergency calls or were rejected despite their emergency number, whose emergency mark was ignored, or whose coordinator did not respond, and entries that were evicted from a full table.
    paced rechecked emergency emergency-rejected mark-ignored unanswered table-full`,
  sip_udp_addresses: `Local addresses of wildcard UDP listeners that were bound or closed, or could not be bound or determined.
    bound closed limit unknown`,
  sip_upstream: `Health check events of upstream SIP servers: probes, failures (refused, silent, status) and recoveries (returned).
    probe refused silent silent-for-long status returned`,
  sip_shared_source: `Changes of whether a server gets requests from sip.floating.internal (accepted) or why it does not, and requests that were sent again from the peer's own address (retried).
    accepted silent unanswered different challenged rejected merged retried trials-full`,
  trunk_logins: `Challenges of trunks that the peer answered or could not answer, and limits that logins and registrations have reached.
    answered rejected unsupported invites-full reinvites-full bindings-full too-many-redirects route-too-long`,
  trunk_registrations: `Results of the attempts of this process to register at a trunk.
    registered rejected unreachable`,
  stamps_invalid: `Stamps with an invalid signature, which are forged or come from a peer with different stamps.keys.
    route bekey beroute seal`,
  trunk_source_lookups: `Lookups of the DNS names in the sources of trunks, including cache hits, and limits that they reached.
    resolved failed too-many-addresses table-full start-timeout`,
  transactions_forgotten: `Transaction directory entries that were evicted before they expired.
    invite other`,
  call_probes: `Probes that asked a server about a call (sent), and their results. A response other than 481 or 500 counts as unreachable.
    sent confirmed denied unreachable unanswered`,
  calls_corrected: `Calls that stopped counting without a BYE, by the evidence that they were over.
    denied session-expired unreachable port-closed operator`,
  lost_calls: `Calls whose server, module or media engine has died, by what the peer has done about it. A call that was declined or unreachable is hung up.
    recovered hung-up declined unreachable moved not-moved cancelled left unverified bye-rejected`,
  sip_call_duration: `Calls that were ended after the callDurationMs of their trunk, BYEs for them that were rejected, and limits that may leave a call without it.
    ended bye-rejected calls-full invites-full too-large`,
  recovery_limits: `Limits of lostCalls, media.recover and the ringing legs of modules that were reached, so that a call cannot be repaired.
    calls-full recovered-full byes-full headers sdp dialog offers recoveries requests`,
  dialogs_forgotten: `Calls that were not tracked because the call table was full, and requests that were not kept to repair a call's record.
    calls-full request`,
  enum_lookups: `ENUM lookups of telephone numbers, by result.
    answered none failed timeout limit`,
};
