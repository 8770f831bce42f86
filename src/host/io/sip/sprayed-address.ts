import { instanceNameOf, type AnnouncedMember } from '../../../cluster/view/index.ts';
import { canonicalHost, isLoopback, parseHostPort } from '../../config/address.ts';
import { interfaceAddresses } from './local-sockets.ts';

/**
 * Whether a listener has the virtual address of a sprayer with direct server return: the public address of several
 * peers, on the loopback interface. A host that is routed to its own address on that interface does not share it.
 */
export function isSprayed(
  listenerAddress: string,
  publicAddress: string | undefined,
  members: readonly AnnouncedMember[],
): boolean {
  const address = canonicalHost(listenerAddress);
  if (isLoopback(address)) return false;
  if (address !== canonicalHost(parseHostPort(publicAddress ?? '')?.host ?? '')) return false;
  if (new Set(members.map(instanceNameOf)).size < 2) return false;
  return interfaceAddresses('loopback')?.includes(address) === true;
}
