import { instanceNameOf, type AnnouncedMember } from '../../cluster/view/index.ts';

/**
 * Returns a function that names the peer to which a process belongs. Without a sidecar server, a worker process such as
 * `peer-1.2` announces itself as a peer of its own, although it shares the host and the files of `peer-1`.
 */
export function peerNames(
  members: readonly AnnouncedMember[],
): (member: Pick<AnnouncedMember, 'name' | 'address' | 'announced'>) => string {
  const addresses = new Map(members.map(({ name, address }) => [name, address]));
  return (member) => {
    const first = member.name.replace(/\.\d+$/u, '');
    return addresses.get(first) === member.address ? first : instanceNameOf(member);
  };
}
