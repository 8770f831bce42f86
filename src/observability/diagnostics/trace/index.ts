export type { Hop, ShownHop, TracedPeer } from './hop.ts';
export type { HopFailure } from './hop-codes.ts';
export { HttpTraceBuffer } from './http-trace-buffer.ts';
export * from './trace-query.ts';
export { answerTo, traceRequest, type PeerQuery } from './peer-query.ts';
export type { OutcomeFilter } from './outcome-filter.ts';
export { SipTraceBuffer } from './sip-trace-buffer.ts';
export type { Wanted } from './wanted.ts';
