import type { ListenerNames } from '../arrival.ts';
import type { SipTarget } from '../sip-target.ts';

/**
 * Returns the listener that a target names, or undefined if that listener cannot reach the target. If the listener has
 * another transport, for example because a large request has moved from UDP to TCP, the listener with the target's
 * transport on the same address replaces it.
 */
export function namedListener(
  { transport, address, listener }: Pick<SipTarget, 'transport' | 'address' | 'listener'>,
  listeners: readonly ListenerNames[],
): ListenerNames | undefined {
  if (listener === undefined) return undefined;
  const named = listeners.find(({ flow }) => flow === listener);
  if (named?.isV6 !== address.includes(':')) return undefined;
  if (named.transport === transport) return named;
  return listeners.find((each) => each.transport === transport && hostOf(each) === hostOf(named));
}

function hostOf({ own }: ListenerNames): string {
  return own.replace(/:\d+$/, '');
}
