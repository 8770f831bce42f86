import { dialogLimits } from '../../calls/limits.ts';
import { hash64, type SipMessage } from '../../sip/index.ts';
import { flowOf } from './client-address.ts';
import { isFlowOf } from '../outgoing/to-flow.ts';
import { dialogToken, readFlowToken, type FlowToken } from './flow-token.ts';
import { BoundedCache } from '../../base/bounded-cache.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import type { Stamper } from '../../routing/stamp.ts';

/**
 * The token of a client that has not reconnected: it is still on the flow that the dialog's route set
 * names.
 */
const asRouted = '';

interface MovedParty {
  /** The hash of the party's tag. */
  readonly tag: string;
  readonly token: string;
}

/**
 * Tracks clients that change their flow during a call, by reconnecting or through a new NAT port. A dialog's route set
 * never changes (RFC 3261 section 12.2), so it still names the old flow. The application's peer learns the new flow
 * from the client's next in-dialog request, and sends the application's requests there.
 */
export class MovedFlows {
  readonly #stamper: Stamper;
  /**
   * The moved parties by the hash of their Call-ID. A flow token is valid with any tag, so a client could fill a table
   * of parties with the token of one call.
   */
  readonly #calls: BoundedCache<readonly MovedParty[]>;
  #isEmpty = true;

  /** @param callsMax the number of most recent calls that are guaranteed to be remembered */
  constructor(stamper: Stamper, callsMax: number = dialogLimits.movedFlowsMax) {
    this.#stamper = stamper;
    this.#calls = new BoundedCache(callsMax);
  }

  /** Learns the current flow from a client's request, or applies the learned flow to an application's request. */
  follow(request: SipRequest, options: PipelineOptions): SipRequest {
    const { message, recognised, sender } = request;
    if (sender === undefined) {
      if (request.isStandIn) return request;
      const token = movedTo(request, options);
      this.learn(message, token);
      return token === undefined ? request : { ...request, movedTo: token };
    }
    const flow = recognised.flow?.isPath === false ? this.of(message) : undefined;
    return flow === undefined ? request : { ...request, recognised: { ...recognised, flow } };
  }

  /**
   * Records the flow of a client's in-dialog request.
   *
   * @param token the token of the flow on which the request arrived, if its Route names a different one
   */
  learn(request: SipMessage, token: string = asRouted): void {
    if (token === asRouted && this.#isEmpty) return;
    const { callId, fromTag, toTag } = request;
    if (toTag === undefined || fromTag === undefined) return;
    const call = hash64(callId);
    const known = this.#calls.peek(call);
    if (token === asRouted && known === undefined) return;
    const tag = hash64(fromTag);
    const others = known?.filter((party) => party.tag !== tag) ?? [];
    const parties = token === asRouted ? others : [...others, { tag, token }];
    this.#calls.set(call, parties.slice(-dialogLimits.movedPartiesMax));
    this.#isEmpty = false;
  }

  /**
   * Returns the new flow of the client that an application's request is for, or undefined if the client has not moved.
   */
  of({ callId, toTag }: SipMessage): FlowToken | undefined {
    if (this.#isEmpty || toTag === undefined) return undefined;
    const party = this.#calls.get(hash64(callId))?.find(({ tag }) => tag === hash64(toTag));
    const token = readFlowToken(party?.token ?? asRouted, callId, this.#stamper);
    return token === 'forged' ? undefined : token;
  }
}

/** Returns the token of the flow on which a client's request arrived, if its Route names a different flow. */
function movedTo(request: SipRequest, options: PipelineOptions): string | undefined {
  const { message, arrival, recognised, sender } = request;
  const { flow, isFlowOnward } = recognised;
  const { callId, topVia, toTag } = message;
  if (flow === undefined || toTag === undefined || topVia === undefined) return undefined;
  const isOwn = sender === undefined && !flow.isPath && !isFlowOnward;
  if (!isOwn || isFlowOf(flow, request, options)) return undefined;
  return dialogToken(
    options.names.self,
    flowOf(topVia, arrival, options.view().level),
    callId,
    options.stamper,
  );
}
