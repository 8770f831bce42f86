/*
 * HTTP protocol core (RFC 9110, RFC 9112): HTTP/1.1 parsing and serialization, hop-by-hop and forwarding headers,
 * cookies and upgrades. The folder does no I/O and reads no clock.
 *
 * A "head" is a start line with its headers. `head-parser.ts` reads heads from a connection's bytes, and `body.ts`
 * reads the body that follows. Checked headers stay as their wire text in a `HeaderBlock`, because most are forwarded
 * unchanged. `exchange.ts` defines how one request and its response stream between components.
 *
 * To prevent request smuggling, the parser rejects any request that two implementations could frame differently, and
 * Content-Length and Transfer-Encoding are regenerated on every hop instead of being copied.
 *
 * Malformed input never throws. It yields an error value with the status to send (`fault.ts`), after which the
 * connection must be closed because its framing is lost.
 */

export * from './body.ts';
export { isAuthority, isBlank, isHeaderValue, isToken } from './characters.ts';
export type { BodySink } from './chunked.ts';
export * from './connection-login.ts';
export * from './cookies.ts';
export * from './end-to-end.ts';
export * from './exchange.ts';
export { causeOf, type HttpFault, type HttpFaultCode, httpFault, isFault } from './fault.ts';
export { elementNames, type Field, type HeaderList } from './field.ts';
export * from './forwarded.ts';
export {
  announcedFraming,
  chunkedBody,
  mayHaveBody,
  noBody,
  type ReceivedFraming,
  responseFraming,
} from './framing.ts';
export { GatheredOutput } from './gathered-output.ts';
export { addressedTo, expectationOf, type ReceivedRequest, type ReceivedResponse } from './head.ts';
export * from './grpc.ts';
export * from './head-parser.ts';
export * from './lenient-response-parser.ts';
export { fieldLines, HeaderBlock } from './header-block.ts';
export * from './header-changes.ts';
export * from './serialize.ts';
export { TextExchange } from './text-exchange.ts';
export { encodedTarget, isServed } from './start-line.ts';
export * from './upgrade.ts';
export { discardBody } from './discard-body.ts';
export { unreadableRequest, upgradedRequest } from './placeholder.ts';
