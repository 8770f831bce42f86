import { PeerRequest } from '../../../cluster/messages/index.ts';
import { traceLimits } from './limits.ts';
import type { FoundCall, FoundHops, TraceResult, TraceQuery } from './trace-query.ts';
import type { Wanted } from './wanted.ts';

/** A trace query to one peer. `find` returns the matching calls, and `tell` then returns all records of those calls. */
export type PeerQuery = { readonly find: Wanted } | { readonly tell: TraceQuery };

/** The calls or hops that a peer found, or a text that explains why the peer has no result. */
export type PeerReply = readonly FoundCall[] | FoundHops | string;

export const traceRequest = new PeerRequest<PeerQuery, PeerReply>(
  'GET',
  '/trace',
  traceLimits.answerBytesMax,
);

/**
 * Answers a query from this peer's own trace buffers.
 *
 * @param traceBuffer Undefined if tracing is disabled.
 */
export function answerTo(query: PeerQuery, traceBuffer: TraceResult | undefined): PeerReply {
  if (traceBuffer === undefined) return 'its configuration says `trace: false`';
  return 'find' in query ? traceBuffer.calls(query.find) : traceBuffer.hops(query.tell);
}
