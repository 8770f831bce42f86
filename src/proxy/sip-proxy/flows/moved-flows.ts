import { dialogLimits } from '../../../cluster/calls/limits.ts';
import { globalShard, type SharedTable } from '../../../cluster/tables/index.ts';
import {
  hash64,
  readRouteUri,
  type RouteUri,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { addressOf } from '../addressed.ts';
import { farEndOf } from '../outgoing/dialog-targets.ts';
import { destinationOf, hostPortOf, nextHopOf } from '../outgoing/next-hop.ts';
import { isFlowOf } from '../outgoing/to-flow.ts';
import type { PipelineOptions } from '../ports.ts';
import { hasDialogStamp } from '../recognise.ts';
import type { SipRequest } from '../request.ts';
import { staysInside } from '../sender.ts';
import { flowOf, isFirstHop, usableVia } from './client-address.ts';
import { dialogToken, readFlowToken, type FlowToken } from './flow-token.ts';
import { scopeOf } from './hidden-client.ts';
import { mergeLatest, type SharedFlowsParts } from './shared-flows.ts';

/** The token of a client that is on the flow that the dialog's route set names. */
const asRouted = '';
/** The party that marks a call as ended, so that its entry stays only for the retransmissions of its BYE. */
const ended = 'bye';

/** `party` is the hash of a tag and, in a call without a flow token, of the address in the party's Contact. */
type Move = readonly [party: string, atUnixMs: number, token: string];

/**
 * Tracks clients that change their flow during a call, by reconnecting or through a new NAT port. A dialog's route set
 * never changes (RFC 3261 section 12.2), so it still names the old flow. The peer that gets the client's next in-dialog
 * request publishes the new flow to all peers, because any of them may get the application's requests.
 */
export class MovedFlows {
  readonly #clock: SharedFlowsParts['clock'];
  /**
   * The moved parties by the hash of their Call-ID. A flow token is valid with any tag, so a client could fill a table
   * of parties with the token of one call.
   */
  readonly #calls: SharedTable<readonly Move[]>;

  constructor({ tables, clock, counters }: SharedFlowsParts) {
    this.#clock = clock;
    this.#calls = tables.define<readonly Move[]>({
      name: 'moved-flows',
      entriesMax: dialogLimits.movedFlowsMax,
      onEvicted: () => counters.count('shared_tables', 'flows-full'),
      lifeMs: (moves) =>
        moves[0]?.[0] === ended ? transactionLimits.timeoutMs : dialogLimits.confirmedMs,
      merge: (known, other) => mergeLatest(known, other, dialogLimits.movedPartiesMax),
    });
  }

  /** Learns the current flow from a client's request, or applies the learned flow to an application's request. */
  follow(request: SipRequest, options: PipelineOptions): SipRequest {
    const { message, recognised, sender } = request;
    const { flow: routed, isFlowOnward } = recognised;
    if (message.toTag === undefined || routed?.isPath === true) return request;
    this.#noteEnd(request);
    if (sender !== undefined) {
      const flow = this.#latestFlow(request, options);
      return flow === undefined ? request : { ...request, recognised: { ...recognised, flow } };
    }
    if (request.isStandIn || isFlowOnward) return request;
    if (routed === undefined) {
      const contact = contactBehindNat(request, options);
      if (contact !== undefined) this.learn(message, tokenOf(request, options), contact);
      return request;
    }
    const movedTo = isFlowOf(routed, request, options) ? undefined : tokenOf(request, options);
    this.learn(message, movedTo);
    return movedTo === undefined ? request : { ...request, movedTo };
  }

  /**
   * Records the flow of a client's in-dialog request.
   *
   * @param token the token of the flow on which the request arrived, if its Route names a different one
   */
  learn(request: SipMessage, token: string = asRouted, contact = ''): void {
    if (token === asRouted && this.#calls.sizeOf(globalShard) === 0) return;
    const { callId, fromTag, toTag, method } = request;
    if (toTag === undefined || fromTag === undefined || method === 'BYE') return;
    const party = hash64(fromTag, ' ', contact);
    const [, knownAtMs = 0, known = asRouted] = this.#moveOf(callId, party) ?? [];
    if (token === known) return;
    // The move must win even if the known one comes from a peer whose clock is ahead.
    const atUnixMs = Math.max(Math.round(this.#clock.unixMs()), knownAtMs + 1);
    this.#calls.merge(globalShard, hash64(callId), [[party, atUnixMs, token]]);
  }

  /** Returns the token of the flow to which a party has moved, or an empty string if it has not moved. */
  tokenFor(callId: string, tag: string, contact = ''): string {
    const [, , token = asRouted] = this.#moveOf(callId, hash64(tag, ' ', contact)) ?? [];
    return token;
  }

  #noteEnd({ message, recognised, isStandIn }: SipRequest): void {
    if (message.method !== 'BYE' || isStandIn || recognised.stamp === undefined) return;
    const call = message.callIdName;
    const [party = ended, atUnixMs = 0] = this.#calls.get(globalShard, call)?.[0] ?? [];
    if (party !== ended) this.#calls.merge(globalShard, call, [[ended, atUnixMs + 1, asRouted]]);
  }

  #moveOf(callId: string, party: string): Move | undefined {
    return this.#calls.get(globalShard, hash64(callId))?.find(([name]) => name === party);
  }

  /** Without a flow token in the route set, a move counts only once the server has made the new Contact its target. */
  #latestFlow(request: SipRequest, { stamper }: PipelineOptions): FlowToken | undefined {
    if (this.#calls.sizeOf(globalShard) === 0) return undefined;
    const { callId, toTag = '' } = request.message;
    const contact = request.recognised.flow ? '' : privateUdpAddress(nextHopOf(request));
    if (contact === undefined) return undefined;
    const token = readFlowToken(this.tokenFor(callId, toTag, contact), callId, stamper);
    if (typeof token !== 'object') return undefined;
    // A callee that is still at the source of its response has not moved.
    const source = farEndOf(request, stamper)?.source;
    return source && token.target && hostPortOf(source) === hostPortOf(token.target)
      ? undefined
      : token;
  }
}

function tokenOf({ message, arrival }: SipRequest, { names, stamper }: PipelineOptions): string {
  const flow = flowOf(usableVia(message), arrival);
  return dialogToken(names.self, flow, message.callId, stamper);
}

/** Returns the private address with which a UDP client at a public source refreshes the target of a proven dialog. */
function contactBehindNat(
  { message, arrival, recognised, trunk }: SipRequest,
  { names, view, stamper }: PipelineOptions,
): string | undefined {
  if (message.method !== 'INVITE' && message.method !== 'UPDATE') return undefined;
  const contact = readRouteUri(message.header('contact') ?? '');
  if (contact === undefined || trunk !== undefined || arrival.transport !== 'UDP') return undefined;
  const isClient =
    scopeOf(arrival.address) === 'public' &&
    isFirstHop(message, usableVia(message)) &&
    !staysInside(contact, names, view()) &&
    recognised.removed.some(({ text }) =>
      hasDialogStamp(readRouteUri(text), message.callId, stamper),
    );
  return isClient ? privateUdpAddress(contact) : undefined;
}

function privateUdpAddress(uri: RouteUri | undefined): string | undefined {
  const { scheme, transport = 'UDP', host = '' } = destinationOf(uri, false) ?? {};
  const isPrivate = scheme === 'sip' && transport === 'UDP' && scopeOf(host) === 'private';
  return uri && isPrivate ? addressOf(uri) : undefined;
}
