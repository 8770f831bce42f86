import type { ReceivedRequest } from './head.ts';
import { HeaderBlock } from './header-block.ts';
import { tunnelBody } from './upgrade.ts';

/** Stands in for a request that could not be parsed, so that its error response can be written. */
export const unreadableRequest: ReceivedRequest = {
  kind: 'request',
  method: 'GET',
  target: '/',
  version: '1.1',
  headers: HeaderBlock.empty,
  framing: { kind: 'none' },
  host: '',
  isPersistent: false,
  expectation: 'none',
  connectionOptions: [],
  acceptsTrailers: false,
};

/**
 * Replaces an upgrade request once its tunnel is open. A tunnel can last for days, and any string of the real request
 * would keep the text of all its headers in memory.
 */
export const upgradedRequest: ReceivedRequest = { ...unreadableRequest, framing: tunnelBody };
