import { ruleKeyOf } from '../../cluster/affinity/keys-in-use.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { ClientRequests, type UnsentRequest } from '../module/client-requests.ts';
import { stampParameters } from '../../cluster/routing/stamp.ts';
import { sdpOf } from '../../proxy/media/sdp-body.ts';
import { readFarEnd } from '../../proxy/sip-proxy/flows/far-end.ts';
import { anchorParameterIn } from '../../proxy/sip-proxy/media/anchor.ts';
import { moduleFlow, sessionKeyOf } from '../../proxy/sip-proxy/module-flow.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import { recoveredHeader, trunkHeader } from '../../proxy/sip-proxy/rewrite/trusted-headers.ts';
import type { Trunk } from '../../proxy/sip-proxy/trunks/trunks.ts';
import {
  Edits,
  HeaderId,
  messageOf,
  readRouteUri,
  requestIn,
  tagOf,
  type DialogState,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { recoveryLimits } from './limits.ts';
import {
  contactOf,
  lossReason,
  otherSide,
  setTag,
  standInHosts,
  standInOf,
  uriIn,
  withFlow,
  withTag,
} from './messages.ts';
import { withDtlsRole } from './new-leg.ts';
import type { RecoveryParts } from './parts.ts';
import { isPoint, nextDigestOf, resumePointOf } from './resume-points.ts';
import { isOutgoing, type Call, type Field, type Side } from './saved-calls.ts';

/** A CSeq number above those of any user agent, which leaves room for the repetitions of a BYE. */
const highSequence = 2 ** 31 - 2 ** 12;

/** Each further BYE needs a higher number (RFC 3261 section 12.2.1.1). The gaps are for the answers to a trunk's challenges. */
const sequenceStep = 4;

/**
 * Receives the final response, or undefined after a timeout. The SDP of a 2xx is its sender's own.
 *
 * @param sequence the CSeq number of the request as it was last sent
 * @param relayedSdp the SDP of the response to an INVITE as a media engine has rewritten it
 */
export type Responded = (
  response: SipMessage | undefined,
  sequence: number,
  relayedSdp?: string,
) => void;

interface Offer {
  readonly sequence: number;
  /** Whether this peer still repairs the call. Otherwise another one may have found it a server already. */
  readonly isWanted: () => boolean;
}

interface UnsentInvite {
  readonly key: KeyDigest;
  readonly parts: UnsentRequest;
  readonly further?: readonly Field[];
  readonly isWanted: () => boolean;
}

interface OpenInvite {
  /** The To tag that the media engine knows. */
  readonly knownTag: string;
  /** An outgoing call must not occupy an incoming channel of its trunk. */
  readonly isOutgoing: boolean;
  readonly isWanted: () => boolean;
  relayedSdp?: string | undefined;
}

/** Sends requests in the name of a server or of its party, through the SIP pipeline of this peer. */
export class StandIn {
  readonly #parts: RecoveryParts;
  readonly #pipeline: Pipeline;
  /** The requests by the side in whose name they are sent. */
  readonly #requests: Readonly<Record<Side, ClientRequests>>;
  /** The INVITEs by their branch. One that is no longer wanted is not repeated, and no engine gets its answer. */
  readonly #openInvites = new Map<string, OpenInvite>();

  constructor(parts: RecoveryParts, pipeline: Pipeline, newToken: () => string) {
    const { clock, counters } = parts;
    const requestsOf = (name: Side): ClientRequests =>
      new ClientRequests({
        ...{ sentBy: standInHosts[name], now: clock.now, schedule: clock.schedule, newToken },
        send: (bytes) => this.#inject(messageOf(bytes), name),
        credentialsOf: () => undefined,
        unknown: (response) => this.#endStray(response),
        count: (cause) => {
          if (cause !== 'response-unknown') counters.count('recovery_limits', 'requests');
        },
      });
    this.#parts = parts;
    this.#pipeline = pipeline;
    this.#requests = { server: requestsOf('server'), party: requestsOf('party') };
  }

  stop(): void {
    for (const requests of Object.values(this.#requests)) requests.stop();
  }

  /** Offers a call at its resume point, or else repeats its first INVITE. The callback may end the new dialog at once. */
  offerAgain(call: Call, { sequence, isWanted }: Offer, responded: Responded): void {
    const { instance, answer } = call;
    const [key, point] = [nextDigestOf(call), resumePointOf(call)];
    const { uri, headers } = isPoint(point)
      ? this.#offerAt(point.destination, call)
      : call.invite!.offer!;
    const ageMs = this.#parts.clock.unixMs() - (answer.firstUnixMs ?? answer.unixMs);
    const resume = isPoint(point) ? `;resume${point.value && '='}${point.value}` : '';
    const mark: Field = [
      recoveredHeader,
      `${instance};age=${Math.max(0, Math.floor(ageMs / 1_000))}${resume}`,
    ];
    const parts = {
      ...{ method: 'INVITE', uri, callId: answer.callId, sequence },
      ...{ from: answer.remote, to: withTag(answer.local) },
      routes: [this.#ownRoute(anchorParameterIn(answer.routes[0]!))],
    };
    const invite = { key, parts, further: [...headers, mark], isWanted };
    this.#invite(withDtlsRole(call), 'party', invite, responded);
  }

  /** Returns the trunk with which the cluster has set up a call, in either direction. */
  trunkOf({ answer }: Call): string | undefined {
    const callId = Buffer.from(answer.callId).toString('latin1');
    const farEnds = [tagOf(answer.remote) ?? '', ''].flatMap((tag) =>
      answer.routes.map((it) => readFarEnd(it, { callId, tag }, this.#pipeline.options.stamper)),
    );
    return farEnds.find((it) => it !== undefined)?.trunk;
  }

  /** Returns the token of the connection on which a call's party has registered since its own was opened. */
  newFlowOf({ answer, flow }: Call): string | undefined {
    const token = flow ?? readRouteUri(answer.routes[0]!)?.user ?? '';
    return this.#pipeline.registeredFlows.successorOf(token, answer.callId);
  }

  /** Sends the CANCEL or the rejection of a call that was ringing. It is repeated, because no transaction shows its arrival. */
  endUnanswered(instance: string, ending: string): void {
    const { clock } = this.#parts;
    const bytes = Buffer.from(ending, 'latin1');
    for (const afterMs of recoveryLimits.endingsMs)
      clock.schedule(clock.now() + afterMs, () => this.#pipeline.receiveAs(instance, bytes));
  }

  /** Sends a re-INVITE in the name of one side, with that side's latest SDP. */
  reinvite(call: Call, name: Side, { sequence, isWanted }: Offer, responded: Responded): void {
    const { parts } = requestIn(this.#dialogOf(call, name, sequence), 'INVITE');
    this.#invite(call, name, { key: digestOf(call), parts, isWanted }, responded);
  }

  /** Sends the server a re-INVITE with an SDP that no media engine sees. */
  reinviteWith(sdp: string, call: Call, { sequence, isWanted }: Offer, responded: Responded): void {
    const routes = [this.#routeTo(call.instance, digestOf(call), call.answer)];
    const { parts } = requestIn({ ...this.#dialogOf(call, 'party', sequence), routes }, 'INVITE');
    this.#invite(
      { ...call, partySdp: sdp },
      'party',
      { key: digestOf(call), parts, isWanted },
      responded,
    );
  }

  acknowledge(call: Call, name: Side, sequence: number): void {
    const { parts } = requestIn(this.#dialogOf(call, name, sequence + 1), 'ACK');
    this.#requests[name].sendOnce(parts, digestOf(call));
  }

  /** Sends a BYE in the name of one side. Only that of the server releases the media session. */
  hangUp(call: Call, name: Side, responded: Responded, reason: Field = lossReason): void {
    const first = Math.max(highSequence, (call[`${name}Sequence`] ?? 0) + 1);
    const sequence = Math.min(first + (call.byeCount ?? 0) * sequenceStep, 2 ** 31 - sequenceStep);
    const { parts } = requestIn(this.#dialogOf(call, name, sequence), 'BYE');
    const stamped = this.#routeTo(call.instance, digestOf(call), parts);
    // Our Record-Route in a request that a proxy has passed on may have no stamp, which names the sender.
    const isBare = readRouteUri(call.answer.routes[0]!)?.beroute === undefined;
    const routes = [stamped, ...(name === 'party' ? (call.innerRoutes ?? []) : routesOf(call))];
    this.#requests[name].send({
      key: digestOf(call),
      parts: { ...parts, headers: [reason], ...((name === 'party' || isBare) && { routes }) },
      answered: (response) => responded(response, sequence),
    });
  }

  /** Ends the dialog that a new server has accepted in vain. The ACK must have been sent (RFC 3261 section 15). */
  endUnwanted(answer: SipMessage): void {
    this.#sendAfter(answer, 'BYE', answer.cseqNumber + 1);
  }

  /** Takes a verified response that still has our Via. A media engine gets its SDP first. */
  receive(response: SipMessage): void {
    const { options, transactions } = this.#pipeline;
    const via = response.secondVia!;
    const edits = new Edits(response);
    const line = response.line(HeaderId.via);
    if (via.start < response.valueEnd(line)) edits.remove(response.topVia!.start, via.start);
    else edits.remove(response.lineStart(line), response.lineEnd(line));
    const deliver = (): void => {
      transactions.responseSent(via, response);
      options.events.responded(response, via, moduleFlow, false);
      this.take(edits.toBuffer());
    };
    const open = this.#openInvites.get(via.branch ?? '');
    if (options.media === undefined || open?.isWanted() !== true) return deliver();
    const known = new Edits(response);
    setTag(known, response, HeaderId.to, open.knownTag);
    const relayed = (message: SipMessage): void => {
      open.relayedSdp = sdpOf(message);
      deliver();
    };
    options.media.response(messageOf(known.toBuffer()), relayed, true);
  }

  /** Takes a response without our Via if it belongs to one of these requests, and returns whether it does. */
  take(bytes: Buffer): boolean {
    const response = bytes.includes('.recovery.invalid') ? messageOf(bytes) : undefined;
    const name = standInOf(response?.topVia);
    if (response !== undefined && name !== undefined) this.#requests[name].receive(response);
    return name !== undefined;
  }

  #offerAt(destination: string, call: Call): { uri: string; headers: readonly Field[] } {
    const trunk = this.trunkOf(call);
    return {
      uri: `sip:${destination}@${this.#pipeline.options.names.publicAddress}`,
      headers: trunk === undefined ? [] : [[trunkHeader, trunk]],
    };
  }

  #invite(call: Call, name: Side, invite: UnsentInvite, responded: Responded): void {
    const { key, parts: start, further = [], isWanted } = invite;
    const { clock } = this.#parts;
    const [sdp, ownContact] = [call[`${name}Sdp`], call[`${name}Contact`]];
    const headers: Field[] = [
      ...(name === 'party' ? routesOf(call).map((it): Field => ['Record-Route', it]) : []),
      ...(ownContact === undefined ? [] : [['Contact', ownContact] as const]),
      ...further,
      ...timerFields(call, name),
      ...(sdp === undefined ? [] : [['Content-Type', 'application/sdp'] as const]),
    ];
    let branch = '';
    const knownTag = tagOf(call.answer[name === 'party' ? 'local' : 'remote']) ?? '';
    const acknowledge = (answer: SipMessage): void => {
      const { cseqNumber } = answer;
      if (tagOf(start.to) === undefined) return this.#sendAfter(answer, 'ACK', cseqNumber);
      const contact = contactOf(answer);
      const refreshed =
        contact === undefined ? call : { ...call, [`${otherSide[name]}Contact`]: contact };
      this.acknowledge(refreshed, name, cseqNumber);
    };
    const cancelAtMs = clock.now() + recoveryLimits.answerMs;
    let isAbandoned = false;
    // The response to a cancelled INVITE may never come, so the repair goes on without it.
    const check = (): void => {
      isAbandoned = !isWanted() || clock.now() >= cancelAtMs + recoveryLimits.checkMs;
      if (isAbandoned || clock.now() >= cancelAtMs) cancel();
      if (isAbandoned) responded(undefined, start.sequence);
      else stopTimer = clock.schedule(clock.now() + recoveryLimits.checkMs, check);
    };
    let stopTimer = clock.schedule(clock.now() + recoveryLimits.checkMs, check);
    const cancel = this.#requests[name].send({
      key,
      parts: { ...start, headers, body: Buffer.from(sdp ?? '', 'latin1') },
      sending: (bytes) => {
        this.#openInvites.delete(branch);
        branch = messageOf(bytes).topVia?.branch ?? '';
        this.#openInvites.set(branch, {
          knownTag,
          isOutgoing: isOutgoing(call),
          isWanted: () => !isAbandoned && isWanted(),
        });
      },
      further: acknowledge,
      answered: (response, { sequence }) => {
        stopTimer();
        const { relayedSdp } = this.#openInvites.get(branch) ?? {};
        this.#openInvites.delete(branch);
        const isAnswered = response !== undefined && response.status < 300;
        if (isAnswered) acknowledge(response);
        if (!isAbandoned) responded(response, sequence, relayedSdp);
        else if (isAnswered && tagOf(start.to) === undefined) this.endUnwanted(response);
      },
    });
  }

  /** Ends the call that a new server has accepted from a peer which has died since, because the next owner offers it again. */
  #endStray(answer: SipMessage): void {
    // Only the INVITE that offers a call again has such a low number.
    if (answer.cseqNumber >= recoveryLimits.sequenceGap) return;
    this.#sendAfter(answer, 'ACK', answer.cseqNumber);
    const translation = this.#parts.translations.of(answer, answer.fromTag);
    if (translation?.serverTag !== answer.toTag) this.endUnwanted(answer);
  }

  /** Sends a request of the party in the dialog of a server's 2xx. */
  #sendAfter(answer: SipMessage, method: 'ACK' | 'BYE', sequence: number): void {
    const { beroute, bekey = noDigest } = readRouteUri(answer.header('record-route') ?? '') ?? {};
    const uri = uriIn(contactOf(answer) ?? '');
    if (beroute === undefined || uri === '') return;
    const [from = '', to = '', callId = ''] = ['from', 'to', 'call-id'].map((it) =>
      answer.header(it),
    );
    const routes = [this.#routeTo(beroute, bekey, { callId })];
    const parts = { method, uri, from, to, callId, sequence, routes };
    if (method === 'ACK') this.#requests.party.sendOnce(parts, bekey);
    else this.#requests.party.send({ key: bekey, parts, answered: () => undefined });
  }

  /** Returns the dialog in which one side would send its next request with the given number. */
  #dialogOf(call: Call, name: Side, next: number): DialogState {
    const { instance, answer, partyContact, serverContact } = call;
    const { callId, local, remote, serverTag } = answer;
    const unused = { localTag: '', remoteTag: '', remoteSequence: -1 };
    const common = { ...unused, callId, sequence: next - 1 };
    if (name === 'server')
      return {
        ...common,
        local,
        remote,
        target: uriIn(partyContact ?? remote),
        routes: routesOf(call),
      };
    const [address = 'sailring.invalid'] =
      this.#parts.view().instances.get(instance)?.applications ?? [];
    const anchor = anchorParameterIn(answer.routes[0]!);
    return {
      ...{ ...common, local: remote, remote: withTag(local, serverTag) },
      target: uriIn(serverContact ?? `<sip:${address}>`),
      routes: [this.#routeTo(instance, digestOf(call), answer, anchor)],
    };
  }

  #routeTo(beroute: string, bekey: KeyDigest, { callId }: { callId: string }, anchor = ''): string {
    const stamp = { bekey, beroute };
    const raw = Buffer.from(callId).toString('latin1');
    const signature = this.#pipeline.options.stamper.signDialog(stamp, raw);
    return this.#ownRoute(stampParameters(stamp, signature) + anchor);
  }

  #ownRoute(parameters: string): string {
    return `<sip:${this.#pipeline.options.names.publicAddress};lr${parameters}>`;
  }

  #callingTrunkOf(request: SipMessage): Trunk | undefined {
    if (this.#openInvites.get(request.topVia?.branch ?? '')?.isOutgoing === true) return undefined;
    return this.#pipeline.options.trunks?.named(request.header(trunkHeader));
  }

  #isUnwanted({ method, topVia }: SipMessage): boolean {
    return method === 'INVITE' && this.#openInvites.get(topVia?.branch ?? '')?.isWanted() === false;
  }

  /** Everything that the pipeline must know is in the request, because its retransmissions, CANCEL and ACK come this way too. */
  #inject(message: SipMessage, name: Side): void {
    const pipeline = this.#pipeline;
    if (this.#isUnwanted(message)) return;
    if (name === 'server') {
      const own = [message.header('route') ?? '', `<${message.requestUri}>`].map(readRouteUri);
      const stamped = own.find((uri) => uri?.beroute !== undefined)?.beroute;
      const sender = stamped && this.#parts.opaqueNames.reveal(stamped);
      return pipeline.standIn(message, { sender: sender ?? pipeline.options.view().instance });
    }
    const keyDigest = sessionKeyOf({ message, arrival: { flow: moduleFlow } }) ?? noDigest;
    const isOfRule = ruleKeyOf({ keyDigest, reason: 'stamp' }, message) !== noDigest;
    pipeline.standIn(message, {
      sender: undefined,
      trunk: this.#callingTrunkOf(message),
      routingKey: { kind: 'key', digest: keyDigest, reason: isOfRule ? 'rule' : 'fallback' },
    });
  }
}

function digestOf({ answer }: Call): KeyDigest {
  return readRouteUri(answer.routes[0]!)?.bekey ?? noDigest;
}

/** Returns the server's route set, with the latest flow of a party that has reconnected. */
function routesOf({ answer: { routes }, flow }: Call): readonly string[] {
  return routes.map((route) => withFlow(route, routes[0]!, flow));
}

/** A re-INVITE without these headers would turn the session timer off at its receiver only (RFC 4028 section 7.2). */
function timerFields({ timer }: Call, sender: Side): Field[] {
  if (!timer) return [];
  const refresher = timer.refresher === sender ? 'uac' : 'uas';
  return [
    ['Supported', 'timer'],
    ['Session-Expires', `${timer.seconds};refresher=${refresher}`],
  ];
}
