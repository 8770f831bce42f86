export * from './acceptor.ts';
export type { Handshake, Source } from './handshake.ts';
export { ConnectionLimit, SourceConnectionLimit } from './connection-limits.ts';
export type { TlsCredentials } from './tls-credentials.ts';
