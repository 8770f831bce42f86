import { PeerRequest } from '../../../cluster/messages/index.ts';
import { traceLimits } from './limits.ts';
import type { FoundCall, FoundHops, TraceResult, TraceQuery } from './trace-query.ts';
import type { Wanted } from './wanted.ts';

/** A trace query to one peer. `find` returns the matching calls, and `tell` then returns all records of those calls. */
export type PeerQuery = { readonly find: Wanted } | { readonly tell: TraceQuery };

/** The reply to `find`. A peer that has applied `outcome` says so by the second form, because 1.0.0 ignores that filter. */
export type FoundCalls = readonly FoundCall[] | { readonly filtered: readonly FoundCall[] };

/** The calls or hops that a peer found, or a text that explains why the peer has no result. */
export type PeerReply = FoundCalls | FoundHops | string;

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
  if ('tell' in query) return traceBuffer.hops(query.tell);
  const calls = traceBuffer.calls(query.find);
  return query.find.outcome === undefined ? calls : { filtered: calls };
}
