import { BoundedCache } from '../../../base/bounded-cache.ts';
import { hash64, type SipMessage } from '../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { returnedFlowPrefix, type FlowId } from '../flows/flow-id.ts';
import type { FlowToken } from '../flows/flow-token.ts';
import { pipelineLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { detached, type SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';

/** A request that has been relayed to the peer that holds its connection. */
export interface Returnable {
  readonly request: SipRequest;
  readonly token: FlowToken;
  /** The closed connections that the request has tried before. */
  readonly tried: readonly FlowToken[];
}

/** Returns the flow name under which a peer returns the requests for a connection that has closed. */
export function returnedFlowOf(peer: string, flow: FlowId): FlowId {
  return returnedFlowPrefix + hash64(peer, ' ', flow);
}

/**
 * Stores the servers' latest in-dialog requests for connections at other peers. If a connection has closed, its peer
 * returns the request, because only the ingress peer can write it for another transport. The transaction table cannot
 * serve for this, because it has no ACKs.
 */
export class ReturnableRequests {
  // The cache has two generations of this size.
  readonly #stored = new BoundedCache<Returnable & { readonly atMs: number }>(
    pipelineLimits.returnableRequestsMax / 2,
  );
  readonly #now: PipelineOptions['now'];

  constructor(now: PipelineOptions['now']) {
    this.#now = now;
  }

  keep({ request, token, tried }: Returnable): void {
    const { message } = request;
    const name = returnedFlowOf(token.peer, token.flow) + branchOf(message) + message.method;
    this.#stored.set(name, { request: detached(request), token, tried, atMs: this.#now() });
  }

  /**
   * Finds the original of a returned request. It stays stored, because its retransmissions may be returned too.
   * @returns `stale` if its transaction has timed out
   */
  originalOf({ topVia, method }: SipMessage, flow: FlowId): Returnable | 'stale' | undefined {
    const [branch = ''] = (topVia?.branch ?? '').split('.');
    const stored = this.#stored.peek(flow + branch + method);
    return stored && this.#now() - stored.atMs >= transactionLimits.timeoutMs ? 'stale' : stored;
  }
}
