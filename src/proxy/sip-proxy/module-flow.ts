import type { KeyDigest } from '../../base/key-digest.ts';
import { viaParameter } from '../../protocol/sip/index.ts';
import type { Arrival } from './arrival.ts';
import type { SipRequest } from './request.ts';

/** The flow ID of the messages that an embedded module sends. */
export const moduleFlow = 'amodule';

/**
 * The Via parameter in which an embedded module puts the digest of its session's routing key. The parameter comes back
 * in each response, even after a failover.
 */
export const sessionParameter = 'sk';

/**
 * Builds the transport details ({@link Arrival}) for a request that an embedded module sends.
 * @param publicAddress the `host:port` to which the responses are sent
 */
export function moduleArrival(publicAddress: string): Arrival {
  const at = { advertised: publicAddress, own: publicAddress };
  const listener = { type: 'internal', transport: 'UDP', isV6: false, ...at } as const;
  // No SIP server uses port 0, so the module's request is never mistaken for a server's.
  return { transport: 'UDP', address: '127.0.0.1', port: 0, flow: moduleFlow, listener };
}

/** Returns the routing key digest that a module gave its request, or undefined if the sender is not a module. */
export function sessionKeyOf({
  message,
  arrival,
}: Pick<SipRequest, 'message'> & { arrival: Pick<Arrival, 'flow'> }): KeyDigest | undefined {
  if (arrival.flow !== moduleFlow) return undefined;
  return viaParameter(message.topVia?.parameters ?? '', sessionParameter) as KeyDigest | undefined;
}
