import {
  announcedMember,
  announcementTags,
  ownLevel,
  type AnnouncedMember,
  type Announcement,
} from '../../src/cluster/view/index.ts';

/** A peer with an embedded application, as gossip shows it. */
export function moduleMember(
  name: string,
  more: Partial<Announcement> = {},
  state: AnnouncedMember['state'] = 'alive',
): AnnouncedMember {
  return announcedMember({
    ...{ name, address: '127.0.0.1', port: 7946, incarnation: 0, state },
    tags: announcementTags({
      ...{ level: ownLevel, epoch: 1, status: 'ready', weight: 1, link: '127.0.0.1:1' },
      ...{ sipInternal: '127.0.0.1:2', sipTransport: 'UDP', applications: [] },
      ...more,
    }),
  });
}

/** The detours of a cluster in which no third peer passes requests on. */
export const noDetours = {
  viaForHttp: () => undefined,
  isSearching: () => false,
  mayBeAlive: () => true,
  sendRequest: () => false,
};
