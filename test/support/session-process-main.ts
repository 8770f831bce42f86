/** An instance with sessions and links in a process of its own, which can be killed. Its parent tells it what to do. */
import { Counters } from '../../src/base/counters.ts';
import { GrpcLinks } from '../../src/host/io/link/index.ts';
import { SessionRouter } from '../../src/sessions/replication/session-router.ts';
import { peerClock } from '../../src/host/peer/clock.ts';
import { KeyOverrides } from '../../src/cluster/affinity/key-overrides.ts';
import type { AnnouncedMember, ClusterView } from '../../src/cluster/view/index.ts';
import { viewOf } from '../../src/cluster/view/build-view.ts';
import { moduleMember, noDetours } from './module-members.ts';
import type { SessionOrder, SessionReport } from './session-process.ts';
import { silentLog } from './silent-log.ts';
import { createMessenger } from '../../src/cluster/messages/index.ts';
import { replicationRequest } from '../../src/sessions/replication/index.ts';

const [name = ''] = process.argv.slice(2);
const counters = new Counters();
const nothing = (): void => undefined;
let members: readonly AnnouncedMember[] = [];
let view: ClusterView = viewOf(name, members, 0);

function report(what: SessionReport): void {
  process.send?.(what);
}

const links: GrpcLinks = new GrpcLinks({
  self: { name, epoch: 1 },
  cluster: 'sessions',
  listen: { address: '127.0.0.1', port: 0 },
  handler: {
    ...{ sipRequest: nothing, sipResponse: nothing, toApplication: nothing, toFlow: nothing },
    ...{ note: nothing, clientGone: nothing },
    ask: () => undefined,
    http: (head, _envelope, response) =>
      replicationRequest.serve(head, response, (message) => side.store.receive(message)),
  },
  counters,
  log: { info: nothing, warn: nothing, error: (_, text) => report({ error: text }) },
  onPeerUp: (up) => report({ up }),
  onPeerFailed: (down) => report({ down }),
});
const cluster = {
  get view(): ClusterView {
    return view;
  },
  members: () => members,
};
const side: SessionRouter = new SessionRouter({
  isUpstream: false,
  detours: noDetours,
  log: silentLog,
  clock: peerClock,
  ...{ epoch: 1, counters, cluster, keyOverrides: new KeyOverrides(), links: () => links },
  messenger: createMessenger(
    () => links,
    () => view.level,
  ),
  dialogs: { has: () => false, isRinging: () => false },
});

function obey(order: SessionOrder): void {
  const { store } = side;
  if ('peers' in order) {
    members = order.peers.map((peer) => moduleMember(peer.name));
    view = viewOf(name, members, performance.now(), view);
    links.setPeers(order.peers.filter((peer) => peer.name !== name));
    side.viewChanged();
  } else if ('set' in order) {
    const session = store.open(order.key)!;
    for (const [entry, text] of order.set) session.set(entry, text);
    store.whenReplicated(session, () => report({ status: store.status }));
  } else if ('key' in order) {
    const session = store.find(order.key);
    report({ entries: [...(session?.names() ?? [])].map((each) => [each, session!.get(each)!]) });
  } else report({ status: store.status });
}

process.on('message', obey);
await links.start();
report({ port: links.port });
