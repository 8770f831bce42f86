/** The tables of docs/reference/limits.md. Every value is read from the source, so that the page cannot go stale. */
import { adminLimits, trialLimits } from '../../../src/host/admin/limits.ts';
import {
  connectionLimits,
  leaseLimits,
  registrationLimits,
} from '../../../src/cluster/affinity/limits.ts';
import { admissionQueueLimits, windowLimits } from '../../../src/proxy/overload/limits.ts';
import { accountLimits } from '../../../src/proxy/sip-proxy/trunks/account/limits.ts';
import { audioLimits } from '../../../src/audio/limits.ts';
import { keyLimits } from '../../../src/base/limits.ts';
import { tableLimits } from '../../../src/cluster/tables/limits.ts';
import { callQueryLimits, dialogLimits, probeLimits } from '../../../src/cluster/calls/limits.ts';
import { sharedSourceLimits } from '../../../src/cluster/availability/shared-source/limits.ts';
import { linkLimits } from '../../../src/cluster/limits.ts';
import { rotationLimits } from '../../../src/host/core/limits.ts';
import { clusterLimits, serverLimits } from '../../../src/cluster/state/limits.ts';
import { configLimits, processLimits, trunkConfigLimits } from '../../../src/host/config/limits.ts';
import { upstreamHttp } from '../../../src/host/config/sections/application.ts';
import { sprayerWatchLimits } from '../../../src/host/core/limits.ts';
import { dcrLimits } from '../../../src/protocol/dcr/limits.ts';
import { recordLimits } from '../../../src/observability/diagnostics/logs/limits.ts';
import { floatingLimits } from '../../../src/observability/status/checks/floating.ts';
import { hopLimits } from '../../../src/observability/status/checks/hops.ts';
import { seedLimits } from '../../../src/observability/status/checks/seeds.ts';
import { overviewLimits } from '../../../src/observability/status/limits.ts';
import { pathLimits } from '../../../src/observability/diagnostics/paths/limits.ts';
import { missingAckLimits } from '../../../src/observability/status/checks/missing-acks.ts';
import { reasonLimits } from '../../../src/observability/diagnostics/stated-reason.ts';
import { traceLimits } from '../../../src/observability/diagnostics/trace/limits.ts';
import { gossipLimits } from '../../../src/protocol/gossip/limits.ts';
import { httpLimits, httpTimeouts } from '../../../src/protocol/http/limits.ts';
import {
  bodyKeyLimits,
  linkWaitLimits,
  pollLimits,
  poolCookieLimits,
  statusRetryLimits,
  takerLimits,
} from '../../../src/proxy/http-proxy/limits.ts';
import { concurrencyLimits, queueGrowthLimits } from '../../../src/proxy/overload/http-limits.ts';
import { acceptLimits, handshakeLogLimits } from '../../../src/host/io/accept/limits.ts';
import { hepLimits } from '../../../src/host/features/hep/limits.ts';
import { scriptLimits } from '../../../src/host/features/script/limits.ts';
import { http2Limits } from '../../../src/host/io/http/limits.ts';
import { descriptorLimits } from '../../../src/host/io/limits.ts';
import { sharedQueueLimits, softLimits } from '../../../src/host/io/upstream-http/limits.ts';
import { mediaLimits } from '../../../src/proxy/media/limits.ts';
import { storeLimits } from '../../../src/sessions/store/limits.ts';
import { catalogLimits } from '../../../src/sessions/catalog/limits.ts';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { banLimits } from '../../../src/host/features/bans/limits.ts';
import {
  admissionLimits,
  forwardingLimits,
  pipelineLimits,
  retryLimits,
  slowLinkLimits,
  sourceNameLimits,
  trunkLimits,
  trunkCallLimits,
} from '../../../src/proxy/sip-proxy/limits.ts';
import { loginLimits } from '../../../src/proxy/sip-proxy/trunks/accept/limits.ts';
import {
  clientTransactionLimits,
  serverTransactionLimits,
  sipLimits,
  sipSocketLimits,
  transactionLimits,
} from '../../../src/protocol/sip/limits.ts';
import { configDefaults } from './defaults.ts';
import { acmeLimits } from '../../../src/host/features/acme/limits.ts';
import { candidateLimits } from '../../../src/cluster/routing/limits.ts';

type Row = readonly [limit: string, value: string, effect: string, metricOrKey?: string];

const count = (value: number): string => value.toLocaleString('en-US');

function inUnits(value: number, units: Readonly<Record<string, number>>): string {
  const [unit, size] = Object.entries(units).find(([, one]) => value % one === 0)!;
  return `${count(value / size)} ${unit}`;
}

const bytes = (value: number): string =>
  inUnits(value, { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, bytes: 1 });
const time = (ms: number): string => inUnits(ms, { h: 3_600_000, min: 60_000, s: 1_000, ms: 1 });
const days = (ms: number): string => inUnits(ms, { days: 86_400_000 });
const sessionReserve = (share: number): string =>
  `${count(sessionLimits.sessionsMax * share)} sessions and ${count(sessionLimits.charactersMax * share)} characters`;

const { sip, http, drainTimeoutMs } = configDefaults;
const backend = upstreamHttp.parse({ host: 'localhost' });

// prettier-ignore
export const limitRows: Readonly<Record<string, readonly Row[]>> = {
  'sip-messages': [
    ['Request line and headers', bytes(sipLimits.headerBytesMax), 'The request gets 513.', 'sip_refusals{header-too-large}'],
    ['Header fields of a request', count(sipLimits.headerCountMax), 'The request gets 513.', 'sip_refusals{header-too-large}'],
    ['Request body', bytes(sip.bodyBytesMax), `The request gets 513. You can raise the limit to ${bytes(sipLimits.bodyBytesMax)}.`, 'sip.bodyBytesMax sip_refusals{body-too-large}'],
    ['Request-URI', bytes(sipLimits.uriBytesMax), 'The request gets 414.', 'sip_refusals{uri-too-long}'],
    ['Request sent over UDP', bytes(pipelineLimits.datagramBytesMax), 'A larger request uses TCP if the next hop accepts it.'],
    ['UDP datagram', bytes(sipSocketLimits.datagramBytesMax), 'A request that can only be forwarded over UDP gets 513.', 'sip_refusals{datagram-too-large}'],
    ["Stored in-dialog requests for other peers' connections", count(pipelineLimits.returnableRequestsMax), 'If the connection of an older request has closed, only a new one to the Contact is tried.', 'sip_outgoing{returned-unknown}'],
    ["The cluster's own Via headers in a request", count(pipelineLimits.ownViasMax), 'The request gets 482 Loop Detected.', 'sip_refusals{loop}'],
    ["The peer's own response over UDP", `${admissionLimits.amplificationMax} × the request`, 'The response is not sent, which prevents amplification attacks.', 'sip_drops{amplification}'],
  ],
  'sip-load': [
    ['TCP, TLS and WebSocket connections', count(sipSocketLimits.connectionsMax), 'New connections are closed.', 'sip_connections_lost{limit}'],
    ['Connections from one source', count(sip.connections.perSourceMax), 'New connections are closed.', 'sip.connections.perSourceMax sip_connections_lost{source-limit}'],
    ['Idle connection', time(sip.connections.idleMs), 'The connection is closed.', 'sip.connections.idleMs sip_connections_lost{idle}'],
    ['PROXY header, TLS handshake and WebSocket upgrade', time(acceptLimits.handshakeTimeoutMs), 'The connection is closed.', 'sip_handshake_failures{tls-timeout}'],
    ['Logged sources of failed TLS handshakes', `${handshakeLogLimits.sourcesMax} per listener and reason in ${time(handshakeLogLimits.periodMs)}`, 'The failure is only counted.', 'sip_handshake_failures{tls-cipher}'],
    ['Incomplete message on a connection', time(sipSocketLimits.partialMessageMs), 'The connection is closed.', 'sip_connections_lost{partial-message}'],
    ['Unsent data on a connection', bytes(sipSocketLimits.connectionBacklogBytesMax), 'The connection is closed.', 'sip_connections_lost{slow-reader}'],
    ['Calls of the last 24 hours whose client has changed its flow', count(dialogLimits.movedFlowsMax), 'The requests of the oldest call go to its first flow again.', 'shared_tables{flows-full}'],
    ['Registered TCP and TLS phones that a peer keeps; one without `+sip.instance` counts twice', count(dialogLimits.registeredFlowsMax), 'The dialogs of the oldest phone no longer follow it to a new connection.', 'shared_tables{flows-full}'],
    ['Registered WebSocket clients that a peer keeps for the cluster', count(dialogLimits.registeredFlowsMax), 'The calls of the oldest client no longer follow it to a new connection.', 'shared_tables{flows-full}'],
    ['Wait for a WebSocket pong', time(sipSocketLimits.webSocketPongMs), `The connection is closed. The ping is sent after ${time(sipSocketLimits.webSocketPingMs)} of silence.`, 'sip_connections_lost{no-pong}'],
    ['Idle TCP or TLS connection that has carried a call or a registration', time(sipSocketLimits.callIdleMs), 'The connection is closed.', 'sip_connections_lost{idle}'],
    ['Wait for a TCP acknowledgement on an outgoing connection', time(sipSocketLimits.unacknowledgedMs), 'The connection is closed, and its unanswered requests are sent on a new one.', 'sip_connections_lost{dead}'],
    ['Unanswered requests kept for each outgoing connection', count(sipSocketLimits.unconfirmedRequestsMax), 'The oldest is not sent again if the connection breaks.', 'sip_resends{limit}'],
    ['Concurrent connection attempts', `${sipSocketLimits.dialsMax} for requests, and as many for responses`, 'The attempt fails.', 'sip_dials{limit}'],
    ['Connecting to a next hop', time(sipSocketLimits.connectTimeoutMs), 'The attempt fails.', 'sip_dials{timeout}'],
    ['Requests per second from one source', sip.protection.requestsPerSecond === 0 ? 'no limit' : count(sip.protection.requestsPerSecond), 'Excess requests are dropped.', 'sip.protection.requestsPerSecond sip_drops{source-rate}'],
    ['Event loop delay', time(sip.overload.eventLoopDelayMs), 'New sessions get 503, and new UDP requests that waited longer are dropped. Existing sessions continue.', 'sip.overload.eventLoopDelayMs sip_refusals{overload} sip_drops{stale}'],
    ['Emergency calls at an overloaded peer', `${admissionLimits.emergenciesPerSecond} per second, plus ${admissionLimits.spareEmergenciesPerSecond} shared`, 'Further emergency calls get 503 like other calls.', 'sip_refusals{overload}'],
  ],
  script: [
    ['Time for a decision', time(scriptLimits.timeoutMs), `The request gets 500. An emergency call goes on after ${time(scriptLimits.emergencyMs)}.`, 'rules.scriptTimeoutMs script_runs{timeout}'],
    ['SIP requests that wait for the script in one process', `${count(scriptLimits.waitingMax)} from one source`, 'A further request is dropped over UDP, and gets 500 on a connection. An emergency call goes on.', 'script_runs{full}'],
    ['Size of a SIP decision as JSON', bytes(scriptLimits.decisionBytesMax), 'The request gets 500.', 'script_runs{invalid}'],
    ['SIP decisions that a process keeps for retransmissions', `at least ${count(scriptLimits.recentMin)}`, 'The script runs again for a later retransmission.', 'script_runs{started}'],
    ['Decisions about calls with a chosen Request-URI, pool or trunk', `at least ${count(scriptLimits.ringingMin)} in each process`, 'The CANCEL of an older call that still rings has the Request-URI that its caller has written.'],
    ['HTTP requests that wait for the script', `${count(scriptLimits.httpWaitingMax)}, shared`, 'The request gets 503.', 'script_runs{full}'],
    ["Headers in an HTTP decision", bytes(scriptLimits.httpHeaderBytesMax), 'The request gets 500.', 'script_runs{invalid}'],
    ["Body of the script's HTTP response", bytes(scriptLimits.httpBodyBytesMax), 'The request gets 500.', 'script_runs{invalid}'],
    ['Import of the script', time(scriptLimits.loadMs), 'The start or the reload fails.', 'script_faults{load}'],
    ['The function `close`', time(scriptLimits.closeMs), 'The peer waits no longer, and logs a warning.', 'script_faults{close}'],
  ],
  bans: [
    ['Automatic bans and reported guessers in the cluster', count(banLimits.automaticMax), 'The oldest ends early.', 'sip_bans{bans-full}'],
    ['Manual bans in the cluster', count(banLimits.manualMax), '`ban add` fails with 507.', 'sip_bans{manual-full}'],
    ['Duration and network of a manual ban', `${days(banLimits.manualMsMax)}, /${banLimits.prefixBitsMin}`, '`ban add` fails with 400 for a longer duration or a larger network. A ban without a duration does not expire.'],
    ['Requests with credentials that wait for a response', count(banLimits.attemptsMax), 'A failure of the oldest request is not counted.', 'sip_bans{attempts-full}'],
    ['Stored failures', `${count(banLimits.eventsMax)}, and as many nonces for ${time(banLimits.nonceMs)}`, 'The oldest entry is evicted, so a ban may come later.', 'sip_bans{evidence-full}'],
    ['Remembered logins, each an account at a source', `${count(banLimits.loginsMax)}, for ${days(banLimits.loginMs)}`, 'New bans do not spare the oldest account until it logs in again.', 'sip_bans{logins-full}'],
    ['Phones of one account at a source', count(banLimits.phonesMax), 'A new ban of the account does not spare the phone that registered least recently.', 'sip_bans{phones-full}'],
    ['Account name', `${banLimits.accountCharactersMax} characters`, 'A hash replaces the rest of the name in logs and in `ban list`.', 'sip_bans{long-account}'],
    ['Attempts that pass a default ban, at each process', `one after ${time(banLimits.firstPauseMs)}, and later one in ${time(banLimits.pauseMsMax)}, each with one retry`, 'Further requests with credentials get 503 on a connection, and are dropped over UDP. Other clients than the failing ones, and emergency calls, get [further attempts](bans.md#attempts-under-a-default-ban).', 'sip_bans{attempt-passed}'],
    ['Log lines about a guesser that is not banned', `one in ${time(banLimits.reportMs)}`, 'Further failures are only counted.', 'sip_auth_failures{challenged} sip_auth_failures{forbidden}'],
  ],
  calls: [
    ['Queueing delay at an overloaded instance', time(windowLimits.queueMs), 'New calls go to another instance, or wait at the peer.', 'sip.overload.windows sip_failovers{window-full} sip_admission_queue{waited}'],
    ['Excess of new sessions that counts as a burst', time(windowLimits.excessMsMin), 'New sessions without room get 503 at once.', 'sip_refusals{window-full}'],
    ['Calls, and separately other new sessions, that wait for an overloaded instance', `${count(admissionQueueLimits.requestsMax)} or ${bytes(admissionQueueLimits.bytesMax)}, shared, for ${time(admissionQueueLimits.waitMsMax)}`, 'The request gets 503.', 'sip_admission_queue{full} sip_refusals{window-full}'],
    ['Emergency calls waiting at an overloaded instance', `twice the window, plus ${windowLimits.urgentPlaces}`, 'Further emergency calls wait at the peer.', 'sip_admission_queue{waited}'],
    ['Forwarded transactions with state, in one process', `${count(forwardingLimits.transactionsMax)} or ${bytes(forwardingLimits.bytesMax)}, shared`, 'Further requests are forwarded without failover or retransmission.', 'sip_transactions{table-full}'],
    ['Time for which a gateway is tried last after Retry-After', time(trunkLimits.pauseMsMax), 'A longer time is shortened.', 'sip_gateway_pauses{shortened}'],
    ['Gateway addresses that are tried last after Retry-After', count(trunkLimits.pausesMax), 'The oldest gateway returns to its place.', 'sip_gateway_pauses{full}'],
    ['Age of the nonce with which a trunk logs in', time(loginLimits.nonceMs), 'The request is challenged again.', 'sip_refusals{trunk-nonce}'],
    ['INVITEs whose CANCEL would not show which trunk has logged in', `${count(loginLimits.invitesMax)}, for ${time(loginLimits.inviteMs)}`, 'The CANCEL of the oldest one may get other numbers than its INVITE.', 'trunk_logins{invites-full}'],
    ['Addresses of one DNS name in the `sources` of a trunk', count(sourceNameLimits.addressesMax), 'The addresses that were seen longest ago are no longer recognised.', 'trunk_source_lookups{too-many-addresses}'],
    ['Addresses of all such names', `${count(sourceNameLimits.entriesMax)}, for ${days(sourceNameLimits.keptMs)} without a successful lookup`, 'The oldest address is no longer recognised.', 'trunk_source_lookups{table-full}'],
    ['Wait of a starting peer for these names', time(sourceNameLimits.startWaitMs), 'The peer starts, and gets the addresses from the other peers or from a later lookup.', 'trunk_source_lookups{start-timeout}'],
    ['Requests from connections held for a slow or stalled peer', `${count(slowLinkLimits.heldMax)} or ${bytes(slowLinkLimits.heldBytesMax)}, shared, for ${time(slowLinkLimits.heldMsMax)}`, 'The request gets 503. Without room, `sip.failover.failFast` lets an initial request fail over.', 'sip_refusals{instance-silent}'],
    ['Diverted INVITEs kept to cancel a duplicate', `${bytes(slowLinkLimits.divertedBytesMax)}, for ${time(slowLinkLimits.divertedMs)}`, `A duplicate of the oldest INVITE is not cancelled. A source that occupies ${bytes(slowLinkLimits.divertedSourceBytes)} loses its own INVITEs first.`, 'sip_slow_links{diverted-forgotten}'],
    ['Queries to other peers for an unknown call', `${count(transactionLimits.searchQueriesPerSecond)} per second, shared`, 'The request is routed by its routing key.', 'sip_directory{too-many-searches}'],
    ['Retries of rejected calls that do not help, where the budget applies', `${retryLimits.spareTokens}, then one for ${1 / retryLimits.tokensPerCall} accepted calls and one every ${time(retryLimits.tokenMs)}`, 'The caller gets the rejection.', 'sip.failover.budget sip_retries_withheld{budget}'],
    ['Instances on the ring tried for one SIP request', count(candidateLimits.candidatesMax), 'The request gets 500 No instance available.', 'sip_refusals{no-instance}'],
    ['Challenges that a peer answers for one request', count(accountLimits.challengesMax), 'The server gets the next challenge.', 'trunk_logins{rejected}'],
    ['Challenged re-INVITEs and REFERs, and dialogs with a large CSeq, that are remembered', count(accountLimits.reinvitesMax), 'A later request that names the oldest one has the wrong CSeq.', 'trunk_logins{reinvites-full}'],
    ['Registrations at trunks', count(accountLimits.bindingsMax), 'Calls no longer follow the oldest one.', 'trunk_logins{bindings-full}'],
    ['Redirections of one attempt to register at a trunk', count(accountLimits.redirectsMax), 'The attempt counts as rejected.', 'trunk_logins{too-many-redirects}'],
    ['Bytes in the Service-Route of a trunk', count(accountLimits.serviceRouteBytesMax), 'Requests leave without that route.', 'trunk_logins{route-too-long}'],
    ['Calls on a trunk', 'none by default', `A call waits for up to ${time(trunkCallLimits.pacingMsMax)} at \`callsPerSecond\` and ${time(trunkCallLimits.recheckMs)} at \`callsMax\`, and is then rejected.`, 'sip_refusals{trunk-limit}'],
    ['Incoming calls above the limits of a trunk, to an emergency number that may be an extension', count(trunkCallLimits.extraCallsMax), 'Further calls are rejected.', 'sip_trunk_limits{emergency-rejected}'],
    ['New calls that wait for the limits of their trunk, in one process', `${count(trunkCallLimits.waitingMax)}, shared`, 'Further calls are rejected, except those to an exempt emergency number.', 'sip_refusals{trunk-limit-queue}'],
    ['Calls of the last 32 s on trunks with limits, at one peer', count(trunkCallLimits.rememberedMax), 'A repeated INVITE of the oldest call may count as a new call.', 'sip_trunk_limits{table-full}'],
    ['SDP that a media engine relays', bytes(mediaLimits.sdpBytesMax), 'An offer in a request gets 413. Any other SDP passes unchanged.', 'sip_refusals{media-sdp-too-large} media_unrelayed{too-large}'],
    ['SIP messages that wait for media engines, in one process', `${count(mediaLimits.waitingMax)} or ${bytes(mediaLimits.waitingBytesMax)}, shared, and ${mediaLimits.waitingPerCallMax} of one call`, 'A request that needs the engine gets 503, and such a response is dropped. Other messages pass at once.', 'media_limits{waiting}'],
    ['Commands that wait for one media engine', count(mediaLimits.commandsMax), 'The engine counts as silent.', 'media_commands{too-many}'],
    ['Silent media engines that one offer waits for', count(mediaLimits.attemptsMax), 'The request gets 500 No media engine available.', 'sip_refusals{no-media-engine}'],
    ['Anchored calls that have moved or changed their transport', `${count(mediaLimits.changesMax)}, for ${time(mediaLimits.changeMs)}`, 'The next offer of the oldest one uses the engine and the transport with which the call began.', 'media_limits{changes}'],
    ['Media engines that the peers announce to each other', count(2 * mediaLimits.enginesMax), 'Only the peers that have the oldest one in their configuration serve its calls.', 'media_limits{engines}'],
    ['Offers without a response that a peer watches', `${count(mediaLimits.unansweredMax)}, for ${time(mediaLimits.unansweredMs)}`, "Further sessions are left to rtpengine's timeouts.", 'media_limits{unanswered}'],
    ['SDP remembered for forked calls', `${count(mediaLimits.forkBodiesMax)} bodies of ${bytes(mediaLimits.forkBodyBytesMax)}`, 'A further callee has no audio if it chooses another codec, or answers without SDP.', 'media_limits{fork-body}'],
    ['Calls tracked at one peer, for all instances', count(dialogLimits.callsMax), 'The oldest call of the busiest instance is no longer counted, and a drain does not wait for it.', 'dialogs_forgotten{calls-full}'],
    ['ACKs and BYEs that one peer keeps to repair the records of their calls', `${count(dialogLimits.keptRequestsMax)} for ${time(dialogLimits.keptRequestMs)}, with ${count(dialogLimits.keptCharactersMax)} characters of Call-ID and tags`, 'The count of the call stays wrong if another peer dies within 100 ms of recording it.', 'dialogs_forgotten{request}'],
    ['Ringing call without a final response', time(dialogLimits.earlyMs), 'The call is no longer counted.'],
    ['Answered call that no request or probe renews', time(dialogLimits.confirmedMs), 'The call is no longer counted.'],
    ['Requests that are kept for a retry while a server is tried with the shared address', count(sharedSourceLimits.trialsMax), 'Further ones leave from the peer’s own address.', 'sip_shared_source{trials-full}'],
    ['Probes about calls, for one server', `${count((1_000 * probeLimits.probesPerStep) / probeLimits.stepMs)} per second`, 'The other calls are asked about later.', 'call_probes{sent}'],
    ['Tags, Contact and route set of a call', bytes(dialogLimits.pathCharactersMax), 'The call gets no probes, and `sailring calls` says so.'],
    ['Calls saved for `lostCalls` or `media.recover` at one peer, and repaired calls in the cluster', `${count(recoveryLimits.callsMax)}, for ${time(recoveryLimits.answeredMs)}`, 'The oldest saved call is not repaired, and the requests of the oldest repaired one fail.', 'recovery_limits{calls-full} recovery_limits{recovered-full}'],
    ['Saved headers of an INVITE, and saved SDP', `${bytes(recoveryLimits.headerBytesMax)} and ${bytes(recoveryLimits.sdpBytesMax)}`, 'A lost call is hung up and not recovered.', 'recovery_limits{headers} recovery_limits{sdp}'],
    ['From, To, Call-ID and route set of a saved call', bytes(recoveryLimits.dialogBytesMax), 'The call is not saved.', 'recovery_limits{dialog}'],
    ['A resume point', bytes(recoveryLimits.resumeBytesMax), 'The server gets 400, and the call is not recovered.', 'sip_refusals{bad-resume-point}'],
    ['Legs of one call with direct media', count(recoveryLimits.directLegsMax), 'They are hung up if their server dies.', 'lost_calls{hung-up}'],
    ['INVITEs and offers that await their server’s response to be saved, at one peer', count(recoveryLimits.openOffersMax), 'The oldest call is not saved, or its repair begins with an older SDP.', 'recovery_limits{offers}'],
    ['Accepted BYEs that one peer remembers for `recover`', `${count(recoveryLimits.callsMax)}, for ${time(recoveryLimits.acceptedByeMs)}`, 'The oldest is forgotten, which matters only if it did not match its call exactly.', 'recovery_limits{byes-full}'],
    ['Open requests of one peer for lost calls', count(clientTransactionLimits.transactionsMax), 'The request is tried again.', 'recovery_limits{requests}'],
    ['Successive recoveries of one call', `${count(recoveryLimits.recoveriesMax)}, unless one lasts for ${time(recoveryLimits.stableMs)}`, 'The call is hung up.', 'recovery_limits{recoveries}'],
    ['Calls with a `callDurationMs` at one peer', count(recoveryLimits.callsMax), 'The oldest call is not limited.', 'sip_call_duration{calls-full}'],
    ['INVITEs with a `callDurationMs` at one peer', `${count(recoveryLimits.callsMax)}, for ${time(recoveryLimits.ringingMs)}`, 'The oldest call is not limited if it still rings.', 'sip_call_duration{invites-full}'],
    ['From, To, Call-ID and route set of a call with a `callDurationMs`', `${bytes(trunkCallLimits.dialogBytesMax)} in the INVITE, ${bytes(recoveryLimits.headerBytesMax)} in the 2xx`, 'The INVITE gets 513. After a larger 2xx, the call is not limited.', 'sip_refusals{trunk-limit} sip_call_duration{too-large}'],
    ['Calls that one peer hangs up, recovers or moves', `${count(recoveryLimits.callsPerSecond)} per second`, 'The others wait.'],
    ['Routing keys in use at an instance', count(leaseLimits.keysMax), 'The oldest key without calls loses its affinity lease, so its sessions may be split when the ring changes.', 'claims{keys-full}'],
    ['Affinity lease of an unused routing key', `${time(leaseLimits.emptyMs)} after a call, ${time(leaseLimits.sessionMs)} after HTTP`, 'The routing key follows the ring again.'],
    ['Routing keys with a registration, at one peer', count(registrationLimits.keysMax), 'The oldest keys follow the ring, so their phones may be unreachable after a ring change until they register again.', 'claims{registrations-full}'],
    ['Rooms with connections, or routing keys away from their owner on the ring', count(leaseLimits.leasesMax), 'The oldest routing key follows the ring again.', 'claims{full}'],
    ['Time for which a peer may be away without reviving deleted entries', time(tableLimits.absenceMsMax), 'A manual ban that you have lifted in its absence may return.'],
    ['Absent peers that are remembered', count(tableLimits.absentPeersMax), 'The peer that has been absent longest may revive ended calls.', 'shared_tables{absences-full}'],
    ['Deleted entries that are remembered for absent peers', 'the size limit of each table', 'A returning peer may revive the oldest ones.', 'shared_tables{tombstones-full}'],
    ['Wait of a new or returning peer for the shared tables', time(tableLimits.copyMsMax), 'The peer becomes ready, and may split conferences until the rest has arrived.', 'shared_tables{copy-timeout}'],
    ["Age of a browser's event stream for which a shutdown waits by default", time(connectionLimits.browserStreamMs), 'The stream is closed without a wait.', 'drainStreamsMs http_reconnects{shutdown}'],
    ['Finishing a gRPC call or event stream in a drain', time(connectionLimits.drainStreamsMs), 'The stream is closed.', 'drainStreamsMs http_reconnects{unfinished}'],
    ['Closing a WebSocket or stream that has to move', time(connectionLimits.closeMs), 'The connection is reset.', 'http_reconnects{cut}'],
    ['Rooms of long-polling clients at one peer', count(pollLimits.roomsMax), 'Further rooms have only an affinity lease, so a drain may split them.', 'http_overlooked{polled-room}'],
    ['Pause between two polls of a room', time(pollLimits.lingerMs), 'The routing key is no longer active, and has only an affinity lease.'],
    ['SIP requests waiting for ENUM', `${count(pipelineLimits.pendingRequestsMax)}, shared`, 'Further requests that need a lookup are dropped.', 'sip_drops{waiting-for-enum}'],
    ['Drain', time(drainTimeoutMs), 'The peer stops although calls are still active.', 'drainTimeoutMs'],
    ['Clients of `/readyz` that a peer tracks', `${count(sprayerWatchLimits.clientsMax)}, for ${time(sprayerWatchLimits.memoryMs)}`, 'A peer without an application does not stop before `drainQuietMs` has passed.', 'readiness_checks{clients-full}'],
  ],
  http: [
    ['Request line and headers', bytes(httpLimits.headBytesMax), 'The request gets 431.', 'http_faults{HTTP_HEAD_TOO_LARGE}'],
    ['Header fields', count(httpLimits.headerCountMax), 'The request gets 431.', 'http_faults{HTTP_HEADERS_TOO_MANY}'],
    ['Request target (path and query)', bytes(httpLimits.targetBytesMax), 'The request gets 414.', 'http_faults{HTTP_TARGET_TOO_LONG}'],
    ['Request body', bytes(httpLimits.requestBodyBytesMax), 'The request gets 413.', 'http_faults{HTTP_BODY_TOO_LARGE}'],
    ['Request body searched for `jsonKey`', bytes(bodyKeyLimits.bytesMax), 'The request is routed without that key.', 'http_body_keys{size}'],
    [`Memory for searched bodies above ${bytes(httpLimits.replayBytesMax)}`, `${bytes(bodyKeyLimits.bufferedBytesMax)}, shared`, 'Further large requests are routed without that key.', 'http_body_keys{memory}'],
    ['Session ID of `http.sessionIds`', bytes(httpLimits.issuedIdCharactersMax), 'The ID is ignored.', 'http_overlooked{session-id}'],
    ['JSON response searched for a session ID', `${bytes(httpLimits.issuedIdJsonBytesMax)}, or ${bytes(httpLimits.issuedIdBufferBytesMax)} compressed`, 'The rest is forwarded without a search.', 'http_overlooked{response-body}'],
    ['Session IDs remembered by a peer', `at least ${count(httpLimits.issuedIdsRemembered)} used and as many unused`, 'The least recently used IDs are forgotten.'],
    ['Session IDs that a peer keeps for the cluster', `${count(httpLimits.sharedIdsMax)} used and as many unused`, 'The oldest IDs no longer survive a restart of the peers that have seen them.', 'shared_tables{session-ids-full}'],
    ['Queries to other peers for an unknown session ID', `${count(httpLimits.issuerQueriesPerSecond)} per second, shared`, 'The request is routed by the ring.', 'http_overlooked{issuer}'],
    ['Connections per listener', count(http.connections.max), 'New connections are closed.', 'http.connections.max http_connections{refused}'],
    ['Connections from one source', count(http.connections.perSourceMax), 'New connections are closed.', 'http.connections.perSourceMax http_connections{source-limit}'],
    ['Time to send the headers', time(http.timeouts.headMs), 'The request gets 408.', 'http.timeouts.headMs http_timeouts{head}'],
    ['Pause in a request body', time(http.timeouts.bodyMs), `The request gets 408, as does a body slower than ${httpLimits.bodyBytesPerSecondMin} bytes per second.`, 'http.timeouts.bodyMs http_timeouts{body}'],
    ['Idle WebSocket or other tunnel', time(http.timeouts.tunnelIdleMs), 'The tunnel is closed.', 'http.timeouts.tunnelIdleMs http_timeouts{tunnel}'],
    ['Concurrent HTTP/2 streams per connection', count(http.connections.streamsMax), 'Further streams are rejected.', 'http.connections.streamsMax'],
    [`Memory for HTTP/2 uploads with over ${bytes(http2Limits.uncountedBytesMax)} waiting for a server`, `${bytes(http2Limits.unreadBytesMax)}, shared`, `Further such streams are reset within ${time(httpTimeouts.sweepIntervalMs)}. From half of the limit, new connections get a window of ${bytes(http2Limits.smallWindowBytes + 1)}.`, 'http2_resets{memory} http2_windows{small}'],
    ['HTTP/2 stream resets by a client', `${count(http2Limits.resetsBurst)}, then ${count(http2Limits.resetsPerSecond)} per second`, 'Running requests finish, and further ones need a new connection.', 'http2_goaways{resets}'],
  ],
  'http-backends': [
    ['Pools with stamp cookies in one browser, besides the default pool', count(poolCookieLimits.poolsMax), 'The oldest stamps are deleted.', 'http_overlooked{pool-stamps}'],
    ['Pools for which a browser has a hint cookie', count(poolCookieLimits.hintsMax), 'In further pools, only a new session makes it sticky.', 'http.cookies.issue'],
    ['Requests whose clients leave while the queue of a server grows', `${queueGrowthLimits.lossesMin} to ${queueGrowthLimits.evidenceMin - queueGrowthLimits.stepsMin}`, 'The concurrency is limited, and further requests wait.', 'http.overload.enabled http_upstream{overload-limited} http_spills{full}'],
    ['Wait for that limit', time(backend.timeouts.responseMs * concurrencyLimits.waitShare), 'The request gets 504. The wait is half of `timeouts.responseMs`, or a longer `timeouts.queueMs`. Beyond `connectionsMax` plus `queueMax`, the oldest request gets 503.', 'http_overload_rejections{all-full} http_overload_rejections{owner-full}'],
    ['Connections to an upstream server', count(httpLimits.upstreamConnectionsMax), 'Further requests wait in a queue.', 'application.http.connectionsMax'],
    ['Requests in that queue', count(backend.queueMax), 'The request gets 503.', 'application.http.queueMax http_upstream{queue-full}'],
    ['Time in that queue', time(backend.timeouts.queueMs), 'The request gets 504.', 'application.http.timeouts.queueMs http_upstream{queue-timeout}'],
    ['Least weight of a server that takes requests from the queue of another', `${takerLimits.weightRatioMin} times the weight of that server`, `A lighter server takes a request only after ${100 * sharedQueueLimits.weightedWaitShare} % of its queue timeout, or if the queue is full.`, 'http_upstream{connections-full}'],
    ['Consecutive failures of a server that takes requests from the queues of others', count(sharedQueueLimits.failuresMax), 'The server gets only its own share until it succeeds.', 'http_upstream{queue-withheld}'],
    ['HTTP/1.1 connections to a server without a configured `connectionsMax` (soft limit)', 'As many as the server accepts', `Further requests wait, and one tries a new connection after ${time(softLimits.retryMs)}.`, 'http_upstream{soft-limit-reached} http_upstream{soft-limit-raised} http_upstream{soft-limit-held}'],
    [`Of those, connection attempts at once over TLS or beyond ${count(softLimits.initial)} connections`, count(softLimits.connectingMax), 'Further requests wait.', 'http_upstream{soft-limit-reached}'],
    ['Wait for that soft limit', time(softLimits.queueMsMin), 'The request gets 504. A longer `timeouts.queueMs` takes precedence.', 'http_upstream{queue-timeout}'],
    ['Wait for the response headers', time(backend.timeouts.responseMs), 'The request gets 504. Raise `http.timeouts.responseMs` together with this key.', 'application.http.timeouts.responseMs http_upstream{timeout-response}'],
    ['Tunnels to an upstream server', `${count(httpLimits.upstreamTunnelsMax)}, or \`http.connections.max\` if that is higher`, 'The upgrade request gets 503.', 'http.connections.max http_upstream{tunnels-full}'],
    ['Response that is held back for a retry', `${bytes(statusRetryLimits.bodyBytesMax)} in ${count(statusRetryLimits.chunksMax)} chunks`, 'The client gets the response.', 'http_retry_budget{response-size}'],
    ['Instances tried for one request', count(http.retries.attemptsMax), 'The client gets an error.', 'http.retries.attemptsMax'],
    ['Retries', `${http.retries.budgetPercent} % of requests`, `The request is not retried. ${httpLimits.freeRetriesPerSecond} retries per second are always allowed.`, 'http.retries.budgetPercent http_retry_budget{exhausted}'],
    ['Request body buffered for a retry', bytes(httpLimits.replayBytesMax), 'Once more has been sent, the request cannot be retried.'],
  ],
  sessions: [
    ['Memory for the SIP server transactions of a module', bytes(serverTransactionLimits.bytesMax), 'The oldest completed transaction is evicted.', 'application_sip{transaction-evicted}'],
    ['Memory for the unfinished ones among them', bytes(serverTransactionLimits.bytesMax), 'An initial request gets 503. In-dialog requests and CANCEL have 50 % more.', 'application_sip{transaction-limit}'],
    ['Earlier copies of a ringing INVITE that came through other peers', count(serverTransactionLimits.ringingCopiesMax), 'The peer of the oldest copy does not get the 2xx, which can delay its shutdown. The call is not affected.', 'application_sip{ringing-copy-limit}'],
    ['INVITE without a final response from a module', time(serverTransactionLimits.inviteAnswerMsMax), 'The INVITE gets 408.', 'application_sip{answer-missing}'],
    ['Request of an unknown dialog that a module leaves without a response', time(applicationLimits.unknownDialogMs), 'The request gets 481.'],
    ['BYE of a caller that has logged in across a bridge', time(applicationLimits.relayedByeMs), 'The peer ends both legs, and sends a BYE of its own.', 'application_sip{bye-timeout}'],
    ['Wait of a replaced leg for the final NOTIFY of its REFER', time(applicationLimits.transferResultMs), 'The peer sends the BYE.', 'application_sip{transfer-timeout}'],
    ['Return of a browser that has closed its WebSocket with code 1001 during a call of a module', time(applicationLimits.pageReturnMs), 'The peer hangs up the call.', 'application_sip{page-closed}'],
    ['Wait for the `relaySdp` of a module', time(applicationLimits.relaySdpMs), 'The request gets 500.', 'application_sip{sdp-timeout}'],
    ['Wait of `dialog.join` for the answer to the other call\'s offer', time(applicationLimits.joinAnswerMs), 'The join fails with 408.', 'application_sip{join-timeout}'],
    ['Characters of the values of one dialog, as JSON', count(applicationLimits.dialogValueCharactersMax), '`dialog.set` throws.', 'application_sip{dialog-value-limit}'],
    ['Characters of replicated remote SDP in one session', count(applicationLimits.replicatedSdpCharactersMax), 'The `remoteSdp` of further calls is undefined after a failover, as is one that makes its dialog longer than a value may be.', 'application_sip{sdp-not-replicated}'],
    ['Early dialogs of one bridged INVITE', count(applicationLimits.earlyResponsesMax), 'Further provisional responses are dropped.', 'application_sip{early-response-limit}'],
    ['Retries of a module\'s request after a challenge or a 422', count(applicationLimits.retriesMax), 'The module receives the last response.', 'application_sip{retry-limit}'],
    ['Retries of a module\'s offer after 491', count(applicationLimits.glareRetriesMax), 'The module receives the 491.', 'application_sip{glare-limit}'],
    ['Offers that wait in one dialog', count(applicationLimits.waitingOffersMax), 'Further offers get 491.', 'application_sip{offer-limit}'],
    ['Wait of an offer for the response to the other party\'s offer', time(applicationLimits.remoteOfferWaitMs), 'The waiting offer gets 491.', 'application_sip{offer-timeout}'],
    ['Ringing legs of modules saved at one peer', `${count(recoveryLimits.callsMax)} of ${bytes(recoveryLimits.dialogBytesMax)}, for ${time(recoveryLimits.ringingMs)}`, 'The oldest or larger leg rings on if its peer dies.', 'recovery_limits{calls-full} recovery_limits{dialog}'],
    ['Bindings that a module registers', count(applicationLimits.ownRegistrationsMax), 'The least recently used one is refreshed with a new Call-ID.', 'application_sip{registration-limit}'],
    ['A module\'s call without any response', time(transactionLimits.timeoutMs), 'It resolves with 408. `responseMs` shortens the time, and only such calls are counted.', 'application_sip{callee-silent}'],
    ['Body of a SIP response from a module', bytes(applicationLimits.sipBodyBytesMax), '`respond` throws.'],
    ["Silence of a module's WebSocket client", time(applicationLimits.webSocketSilenceMs), `The connection is dropped. A ping is sent within ${time(applicationLimits.webSocketPingMs)} of silence.`, 'application_http{websocket-no-pong}'],
    ['WebSocket message to a module', bytes(applicationLimits.webSocketMessageBytesMax), 'The connection is closed with 1009.', 'application_http{websocket-message-limit}'],
    [`Unsent messages of up to ${bytes(applicationLimits.webSocketFragmentBytes)} in one WebSocket of a module`, bytes(applicationLimits.webSocketUnsentBytesMax), 'The connection is dropped.', 'application_http{websocket-slow-reader}'],
    ['Unsent larger messages in one WebSocket of a module', bytes(applicationLimits.webSocketUnsentLargeBytesMax), 'The connection is dropped.', 'application_http{websocket-slow-reader}'],
    ['Larger messages that all WebSockets of a module are receiving or sending', bytes(applicationLimits.webSocketLargeBytesMax), 'The connection with the oldest message is dropped. A message that is broadcast counts once.', 'application_http{websocket-memory}'],
    ['Concurrent HTTP requests and WebSockets of a module', `${count(applicationLimits.httpExchangesMax)}, plus ${count(applicationLimits.httpSpareExchanges)} shared`, 'The request gets 503 with Retry-After.', 'application_http{exchange-limit}'],
    ['Alarms of one session', count(applicationLimits.alarmsPerSessionMax), '`setAlarm` throws.', 'module_alarms{limit}'],
    ['Run time of an `alarm` handler', time(applicationLimits.alarmHandlerMs), 'The run counts as failed, and the alarm is repeated.', 'module_alarms{timeout}'],
    ['Reasons of `context.count` at one instance', `${count(applicationLimits.eventReasonsMax)} of ${count(applicationLimits.eventReasonCharactersMax)} characters`, 'A longer reason is cut, and further reasons share one series.', 'module_events{reason-limit}'],
    ['Open requests of `context.fetch` at one instance', count(applicationLimits.internalRequestsMax), `\`context.fetch\` rejects until ${time(applicationLimits.internalBarMs)} after the waiting requests have left, which ends a loop.`, 'application_http{internal-request-limit}'],
    ['Request body for `context.fetch`', bytes(applicationLimits.internalBodyBytesMax), '`context.fetch` rejects.', 'application_http{internal-body-limit}'],
    ['Wait of `context.fetch` for a response without a `signal`, or for the module to read on', time(applicationLimits.internalResponseMs), 'The status is 504, or the body fails.', 'application_http{internal-timeout}'],
    ['Sessions and replicas of an instance', count(sessionLimits.sessionsMax), 'The instance is [full](#a-full-instance).', 'sessions{full}'],
    ['Size of these sessions and replicas', `${count(sessionLimits.charactersMax)} characters`, 'The instance is [full](#a-full-instance).', 'sessions{characters-full}'],
    ['Growth of existing sessions at a full instance', `${count(sessionLimits.charactersMax * sessionLimits.growthReserve)} characters`, 'A write that adds characters is rejected.', 'sessions{characters-full}'],
    ['Values of calls at a full instance', sessionReserve(sessionLimits.callReserve), 'The oldest sessions that ended calls have left in this reserve are dropped. If there are none, the write is rejected.', 'sessions{ended}'],
    ['Dialogs of calls at a full instance', sessionReserve(sessionLimits.dialogReserve), 'The call gets 503.', 'application_sip{session-full}'],
    ['Sessions and replicas at which an instance rejects further replicas', `${sessionLimits.replicaFactor} times those limits, or ${sessionLimits.urgentReplicaFactor} times for calls and for a stopping instance`, 'The replica goes to another instance, if one has room.', 'sessions{copies-full}'],
    ['Requests that wait for their session to move, or for its primary to be confirmed', count(sessionLimits.gatedRequestsMax), 'Further requests are rejected.', 'sessions{gate-full}'],
    ['Wait of a request while a move waits for running handlers', time(sessionLimits.handlersMs), 'The session moves, and the requests of those handlers fail if one writes.', 'sessions{set-late}'],
    ['Wait of a drain for the timers of a session in a database', time(sessionLimits.handoverTimersMs), 'The session moves, and the peer discards and logs the writes of later timers.', 'sessions{set-late}'],
    ['Sessions that return from one instance to their owners', `${count(4 * sessionLimits.returnBatchSessions)} per second`, 'The others return later.', 'sessions{returns-limit}'],
    ['Wait of such a session for its running handlers', time(sessionLimits.returnWaitMs), `It stays, and tries again after ${time(sessionLimits.returnRetryMs)}.`, 'sessions{return-postponed}'],
    ['Wait for the database of a module', time(storeLimits.downMs), 'Requests that use values fail until it replies.', 'session_store{down}'],
    ['One batch of that database, and its reply', `About ${count(storeLimits.batchCharactersMax)} and ${count(storeLimits.replyCharactersMax)} characters`, 'Further sessions wait for the next batch. A failure halves that.', 'session_store{failed-operation}'],
    ['Sessions that wait for their first load from that database', count(storeLimits.waitingLoadsMax), 'A further handler runs without its values, and fails if it uses one.', 'session_store{loads-full}'],
    ['Sessions of that database in memory', `${count(storeLimits.loadedMax)}, or ${count(storeLimits.loadedCharactersMax)} characters`, `Unused ones leave memory before ${time(storeLimits.unloadMs)} have passed, and keep their values.`, 'session_store{unloaded-for-room}'],
    ['Age of the receipt that keeps `ended` from counting twice', time(storeLimits.receiptMs), 'A peer that returns from a longer partition with the dialog can repeat its writes.'],
    ['Unfinished listings of sessions at one peer', `${count(catalogLimits.listingsMax)}, each idle for ${time(catalogLimits.listingIdleMs)}`, 'The listing that has waited longest fails.', 'sessions{listing-dropped}'],
    ['One request of an import of sessions', `${count(catalogLimits.pageSessions)} sessions, ${bytes(catalogLimits.messageBytesMax)}`, 'The request gets 400 or 413. The command stays below this limit.', 'admin_requests{refused_413}'],
    ['Wait of a listing or a change of sessions', `${time(catalogLimits.moveMs)} for sessions that move, ${time(catalogLimits.replyMs)} for a peer`, 'It fails with 503.'],
    ['Values of one session, with or without `lifeMs`', count(sessionLimits.entriesMax), 'The new value is rejected.'],
    ['Size of one session', `${count(sessionLimits.sessionCharactersMax)} characters`, 'The write is rejected. A value counts with its name, its JSON and 2 more characters, and `lifeMs` adds the name again and 15 more. Alarms and calls count too.'],
    ['Name of a value or an alarm', `${count(sessionLimits.nameCharactersMax - 2)} characters`, 'The write is rejected.'],
    ['Routing key that becomes the name of a session', `${count(keyLimits.keyTextCharactersMax)} characters`, 'The session works, but has no name.', 'sessions{key-too-long}'],
    ['One session value', `${count(sessionLimits.textCharactersMax)} characters as JSON`, 'The value is rejected.'],
    ['`proxy-keep` values of one session', `${count(sessionLimits.fieldCharactersMax)} characters`, 'The new value is not stored.', 'sessions{field-full}'],
    ['Crashes of the primaries of one session', `${sessionLimits.crashesMax} in a row, each within ${time(sessionLimits.crashesMs)}, or one within ${time(sessionLimits.trialMs)} of a takeover`, 'Its alarms and `resumed` are [postponed](guarantees.md#a-session-that-crashes-its-peers).', 'sessions{postponed}'],
  ],
  audio: [
    ['Calls with audio on one host', 'Half the number of ports', 'A new call gets 503.', 'application.audio.ports module_events{audio-no-port}'],
    ['Session description', bytes(audioLimits.sdpBytesMax), 'The offer gets 488.', 'module_events{audio-offer-rejected}'],
    ['Re-INVITEs that move the audio of a call', `${count(audioLimits.offerAttemptsMax)}, with pauses of ${time(audioLimits.offerPauseMs)}`, 'The call is hung up.', 'module_events{audio-move-failed}'],
    ['Audio to an address from which nothing has come', `${time(audioLimits.unconfirmedMsMax)} for each call, from ${count(audioLimits.unconfirmedPerAddressMax)} calls at a time, and ${count(audioLimits.unconfirmedMax)} calls to all such addresses`, 'No more is sent until RTP or RTCP comes from there.', 'module_events{audio-unconfirmed-address}'],
    ['Audio in the jitter buffer', time(audioLimits.jitterMsMax), 'The oldest audio is dropped.', 'module_events{audio-jitter-full}'],
    ['Lateness of the audio thread', time(audioLimits.catchUpMsMax), 'The thread skips the time instead of sending a burst.', 'module_events{audio-thread-late}'],
    ['WAV file', `${count(audioLimits.sampleRateMin)} to ${count(audioLimits.sampleRateMax)} Hz, and ${bytes(audioLimits.wavHeaderBytesMax)} before the samples`, '`play` rejects.'],
    ['Steps of a dialogue', `${count(audioLimits.stepsCharactersMax)} characters as JSON, or about 200 short steps`, 'Further steps run again after a move.', 'module_events{audio-steps-full}'],
    ['Sounds between two steps', count(audioLimits.skippedMax), 'After a move, the later steps run again.'],
    ['Keys in one entry', count(audioLimits.keysMax), '`gather` returns.'],
    ['Audio that waits for the reader of `listen` or the destination of `record`', time(audioLimits.unreadMsMax), 'The operation rejects, after it has delivered that audio.', 'module_events{audio-unread}'],
    ['Streams of one call', count(audioLimits.streamsMax), '`stream` rejects.', 'module_events{audio-stream-limit}'],
    ['Handshake of a stream', time(audioLimits.streamConnectMs), '`stream` rejects.', 'module_events{audio-stream-failed}'],
    ['Message from a service', bytes(audioLimits.streamMessageBytesMax), '`stream` rejects.', 'module_events{audio-stream-failed}'],
    ['Audio that a service has sent in advance', `${time(audioLimits.streamQueueMsMax)}, and ${count(audioLimits.streamQueueItemsMax)} messages`, '`stream` rejects.', 'module_events{audio-stream-queue-full}'],
    ['Name of a mark', `${count(audioLimits.markCharactersMax)} characters`, 'The message is ignored.', 'module_events{audio-stream-bad-message}'],
    ['Silence of a service that answers no ping', time(audioLimits.streamSilenceMs), '`stream` resolves with the code 1006.', 'module_events{audio-stream-silent}'],
  ],
  cluster: [
    ['Names in `tls.acme`', count(acmeLimits.namesMax), 'The file is rejected.'],
    ['Equal automatic certificates', `${count(acmeLimits.duplicatesMax)} in ${days(acmeLimits.duplicatesMs)}, or in the lifetime of one`, 'The next order waits.', 'acme{duplicates}'],
    ['Waits after a failed order that new `acme` settings end', `${count(acmeLimits.shortenedMax)} in ${time(acmeLimits.shortenedMs)}`, 'The wait continues.', 'acme{failed}'],
    ['Attempts to finish one order', count(acmeLimits.resumesMax), 'A new order is placed.', 'acme{failed}'],
    ['Order of a certificate', `${time(acmeLimits.orderMs)}, and ${time(acmeLimits.requestMs)} and ${bytes(acmeLimits.responseBytesMax)} for each response`, 'The attempt fails.', 'acme{failed}'],
    ['Gossip members, including failed ones', count(gossipLimits.membersMax), 'Further members are ignored. Each worker process is a member.', 'gossip_drops{members-full}'],
    ['Worker processes of a peer', count(processLimits.max), 'The configuration is rejected.', 'processes'],
    ['Remote servers: listed, discovered and registered', count(serverLimits.serversMax), 'The last servers by name are omitted.', 'servers_left_out{full}'],
    ['Addresses and names that a peer announces', bytes(gossipLimits.metaBytesMax), '`check` warns if optional ones are omitted, and fails if required ones do not fit.', 'gossip_tags{omitted}'],
    ['Runtime overrides, including removed ones', count(clusterLimits.entriesMax), 'A new override is rejected.', 'cluster_state{entries-full}'],
    ['Concurrent HTTP requests relayed over one link', `${count(linkLimits.exchangesMax)}, or \`http.connections.max\` of the relaying peer if that is higher`, 'The link rejects further requests.', 'http.connections.max link_http_refusals{exchanges_max}'],
    ['Wait of an HTTP request for a link or a detour', time(linkWaitLimits.waitMs), 'The request of a session gets 503, and any other fails over.', 'http_slow_links{timeout}'],
    ['HTTP requests that wait for a link or a detour', count(linkWaitLimits.requestsMax), 'Further requests fail over.', 'http_slow_links{full}'],
    ['Unsent data on a link stream', bytes(linkLimits.laneQueueBytesMax), `SIP is dropped and HTTP is paused. Initial SIP requests are dropped from ${bytes(linkLimits.laneQueueInitialBytesMax)}.`, 'link_sip_drops{congested}'],
  ],
  files: [
    ['Client connections', `${descriptorLimits.clientShare * 100} % of the file descriptors`, `New connections are closed. The share applies after a reserve of up to ${count(descriptorLimits.reserveMax)}; raise \`ulimit -n\` or \`LimitNOFILE\`.`, 'descriptor_limit{client}'],
    ['Configuration file', `${bytes(configLimits.fileBytesMax)}, and ${count(configLimits.yamlTokensMax)} keys, values and punctuation marks`, 'The file is rejected.'],
    ['Trunks', `${count(trunkConfigLimits.trunksMax)}, with ${count(trunkConfigLimits.sourcesMax)} sources each, as far as they fit into the file`, 'The file is rejected.', 'reloads{refused}'],
    ['Env file of a module', bytes(configLimits.envFileBytesMax), 'The file is rejected.'],
    ['Rule file', bytes(dcrLimits.fileBytesMax), 'The file is rejected.'],
    ['Prefix table', `${bytes(dcrLimits.prefixFileBytesMax)}, and ${count(dcrLimits.prefixesMax)} prefixes`, 'The file is rejected.', 'reloads{refused}'],
    ['Removal of a stamp key', `${time(rotationLimits.idleClientMs)} after it has stopped signing, or after a start`, 'An earlier reload fails, unless it has `--force`.', 'reloads{refused}'],
    ['Request body at the admin server', bytes(adminLimits.bodyBytesMax), 'The request gets 413.', 'admin_requests{refused_413}'],
    ['Draft that the dashboard checks', `${bytes(trialLimits.draftBytesMax)}, and ${bytes(trialLimits.sampleBytesMax)} for each sample request`, 'The draft is not checked, but can be applied.', 'admin_requests{trial_size}'],
    ['Work for that check', `${time(trialLimits.cpuMsMax)} of CPU time, and ${count(trialLimits.keyCharactersMax)} characters in a routing key`, 'The check stops.', 'admin_requests{trial_work}'],
    ['Checks of drafts at one peer', `${trialLimits.timeShare * 100} % of the time, and ${count(trialLimits.queuedMax)} queued`, 'The request gets 429.', 'admin_requests{trial_queue}'],
    ["Wait for a peer's report to `status` and the dashboard", time(overviewLimits.reportTimeoutMs), "The overview lacks that peer's figures.", 'overview_reports{unanswered}'],
    ['Size of that report', bytes(overviewLimits.reportBytesMax), "The overview lacks that peer's figures.", 'overview_reports{unanswered}'],
    ['History of the overview', `${time(overviewLimits.historyMs)}, ${count(overviewLimits.sharedRowsMax)} rows at one peer, and ${count(overviewLimits.eventsMax)} events`, 'The oldest figures and events disappear.', 'shared_tables{traffic-history-full}'],
    ['Calls between servers whose credentials the status judges', `${count(hopLimits.hopsMax)} for each process, for ${time(hopLimits.hopsKeptMs)}`, 'The oldest call is forgotten, so a healthy server may be shown as failing too.', 'overview_hops{evicted}'],
    ['Ports of one peer that other hosts probe', count(pathLimits.portsMax), 'Only the first listeners of the configuration are probed.'],
    ['Moves of the floating addresses that a peer keeps', count(floatingLimits.floatingMovesMax), 'The oldest move disappears.'],
    ['Seeds whose last peer the cluster remembers', count(seedLimits.seedNamesMax), 'The status no longer warns if the peer of the oldest seed stops.', 'seed_names{evicted}'],
    ['Calls that are listed for a draining instance', count(overviewLimits.listedCallsMax), 'Only the oldest calls are listed. The count includes all calls.'],
    ['Calls that `sailring calls` lists', count(callQueryLimits.listedMax), 'Only the oldest calls are listed. All of them are counted, checked or forgotten.'],
    ["Peers that export the cluster's problems as metrics", count(overviewLimits.problemExportersMax), 'Only the first peers by name export them, so scrape all peers.'],
    ['Calls with a repeated 2xx whose ACK a process awaits', count(missingAckLimits.watchedMax), 'Further missing ACKs are not counted.', 'sip_missing_acks{not-watched}'],
    ['Reason phrase, Reason or Warning in the trace and the logs', `${count(reasonLimits.textBytesMax)} bytes each`, 'The text is cut, and ends in an ellipsis.'],
    ['Calls in the trace buffer', count(traceLimits.callsKept), 'The oldest call disappears from `sailring trace`.', 'trace'],
    ['Unfinished call records, or SIP lines of the access log, at one peer', count(recordLimits.entriesMax), 'The oldest is written early.', 'sip_log_events{evicted}'],
    ['Reports for those logs that wait for one peer', count(recordLimits.queuedReportsMax), 'Reports are dropped, and records are incomplete or missing.', 'sip_log_events{queue-full}'],
    ['Unsent HEP data', bytes(hepLimits.backlogBytesMax), 'Copies are dropped. SIP traffic is not affected.', 'hep_packets{slow}'],
  ],
};

export function limitTable(subject: string): string {
  const rows = limitRows[subject]!.map(([limit, value, effect, names]) => {
    const links =
      names
        ?.split(' ')
        .map((name) => `\`${name}\``)
        .join(', ') ?? '';
    return `| ${limit} | ${value} | ${effect} | ${links} |`;
  });
  return [
    '| limit | value | at the limit | key, metric |',
    '| --- | --- | --- | --- |',
    ...rows,
  ].join('\n');
}
