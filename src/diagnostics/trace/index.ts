export type { Hop, HopFailure, ShownHop } from './hop.ts';
export { failures, kinds, reasons, transports } from './hop-codes.ts';
export { HttpTraceBuffer } from './http-trace-buffer.ts';
export * from './trace-query.ts';
export { answerTo, traceRequest, type PeerQuery } from './peer-query.ts';
export { SipTraceBuffer } from './sip-trace-buffer.ts';
export type { Wanted } from './wanted.ts';
