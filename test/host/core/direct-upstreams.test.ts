import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ownLevel } from '../../../src/cluster/features.ts';
import type { Health } from '../../../src/base/health.ts';
import type { SipServers } from '../../../src/host/core/world.ts';
import type { SipServer } from '../../../src/host/io/upstream-sip/server.ts';
import { DirectUpstreams } from '../../../src/host/core/direct-upstreams.ts';
import {
  announcementTags,
  announcedMember,
  type AnnouncedMember,
} from '../../../src/cluster/view/index.ts';

type State = AnnouncedMember['state'];
type Status = NonNullable<AnnouncedMember['announced']>['status'];

/** A peer with a SIP server beside it that all reach. */
function peer(name: string, status: Status, state: State = 'alive'): AnnouncedMember {
  const tags = announcementTags({
    ...{
      level: ownLevel,
      epoch: 1,
      status,
      weight: 1,
      link: '10.0.0.1:7950',
      sipInternal: '10.0.0.1:5070',
    },
    ...{ sipTransport: 'UDP', applications: [`10.0.0.9:${name === 'a' ? 5081 : 5082}`] },
  });
  return announcedMember({ name, address: '10.0.0.1', port: 7946, state, incarnation: 1, tags });
}

/** What peer `a` does about the server of peer `b`. */
class Given {
  readonly health = new Map<string, Health>();
  isLinked = true;
  hasEnded = false;
  opened: string[] = [];
  accepts: (sentBy: string) => boolean = () => true;
  readonly upstreams = new DirectUpstreams({
    longWaitMsOf: () => 32_000,
    self: 'a',
    now: () => 0,
    onCutOff: () => undefined,
    instance: 'a',
    sip: () =>
      ({
        setServers: (servers: readonly SipServer[]) => {
          this.opened = servers.map(({ instance }) => instance);
        },
        healthOf: (instance: string) => this.health.get(instance),
        closedPortOf: () => undefined,
        acceptsSentBy: (_instance: string, sentBy: string) => this.accepts(sentBy),
        localAddress: '10.0.0.1:5070',
      }) as Partial<SipServers> as SipServers,
    isLinked: () => this.isLinked,
    hasEnded: () => this.hasEnded,
    overrideOf: () => undefined,
    healthOf: () => 'up',
  });

  /** Returns the peer that delivers requests to the instance of `b`, or undefined if no peer does. */
  deliveringPeer(b: AnnouncedMember): string | undefined {
    const seen = this.upstreams
      .withInstances([peer('a', 'ready'), b])
      .find(({ name }) => name === 'b');
    if (seen?.isServer === true) return 'a';
    return seen?.state === 'alive' && seen.announced?.status !== 'disabled' ? 'b' : undefined;
  }
}

describe('the server of another peer', () => {
  it('is asked how it is before its peer goes, so that it is served without a gap', () => {
    const given = new Given();
    assert.equal(given.deliveringPeer(peer('b', 'ready')), 'b');
    assert.deepEqual(given.opened, []);
    assert.equal(given.deliveringPeer(peer('b', 'draining')), 'b');
    assert.deepEqual(given.opened, ['b']);
    given.health.set('b', 'up');
    assert.equal(given.deliveringPeer(peer('b', 'draining')), 'b', 'its peer serves it still');
    assert.equal(given.deliveringPeer(peer('b', 'disabled')), 'a');
  });

  it('is served from here when its draining peer says goodbye before gossip tells', () => {
    const given = new Given();
    given.deliveringPeer(peer('b', 'draining'));
    given.health.set('b', 'up');
    given.isLinked = false;
    assert.equal(given.deliveringPeer(peer('b', 'draining')), 'a');
  });

  it('is asked when its peer is suspected, and left alone when that was wrong', () => {
    const given = new Given();
    assert.equal(given.deliveringPeer(peer('b', 'ready', 'suspect')), undefined);
    assert.deepEqual(given.opened, ['b']);
    given.deliveringPeer(peer('b', 'ready'));
    assert.deepEqual(given.opened, []);
  });

  it('is expected while its peer is gone and gossip does not know it', () => {
    const given = new Given();
    given.deliveringPeer(peer('b', 'ready'));
    assert.ok(!given.upstreams.isExpected('b'), 'its peer is there');
    given.isLinked = false;
    assert.ok(given.upstreams.isExpected('b'));
    assert.ok(!given.upstreams.isExpected('c'), 'nobody');
    given.deliveringPeer(peer('b', 'ready', 'dead'));
    assert.ok(!given.upstreams.isExpected('b'), 'it did not answer');
  });

  it('is served from here as soon as its peer has ended and it answers, before gossip tells', () => {
    const given = new Given();
    given.isLinked = false;
    given.hasEnded = true;
    given.health.set('b', 'gone');
    assert.equal(given.deliveringPeer(peer('b', 'ready')), 'b');
    assert.deepEqual(given.opened, ['b']);
    assert.ok(given.upstreams.isExpected('b'));
    given.health.set('b', 'up');
    assert.equal(given.deliveringPeer(peer('b', 'ready')), 'a');
  });

  it('serves nothing that does not answer', () => {
    const given = new Given();
    given.health.set('b', 'gone');
    assert.equal(given.deliveringPeer(peer('b', 'disabled')), undefined);
  });
});

describe('the sent-by address for a server without a peer', () => {
  function at(name: string, sipInternal: string, state: State = 'alive'): AnnouncedMember {
    const member = peer(name, 'ready', state);
    return { ...member, announced: { ...member.announced!, sipInternal } };
  }
  const [a, b, c] = [at('a', '10.0.0.1:6000'), at('b', '10.0.0.2:6000'), at('c', '10.0.0.3:6001')];

  function sentByOf(members: AnnouncedMember[], transport: 'udp' | 'tcp', given = new Given()) {
    given.upstreams.serversChanged([
      { name: 's', weight: 1, sip: { host: '10.0.0.8', port: 5080, transport } },
    ]);
    return given.upstreams.withInstances(members).find(({ name }) => name === 's')?.sentBy;
  }

  it('does not depend on the members or their ports over UDP', () => {
    for (const members of [[a], [a, b], [a, c]])
      assert.equal(sentByOf(members, 'udp'), '127.0.0.2:5070');
  });

  it('has the real port for a server that ignores rport, and is not shared if no response arrives', () => {
    const given = new Given();
    given.accepts = (sentBy) => sentBy.endsWith(':6000');
    assert.equal(sentByOf([a, b], 'udp', given), '127.0.0.2:6000');
    given.accepts = () => false;
    assert.equal(sentByOf([a, b], 'udp', given), undefined);
  });

  it('has the common port of the peers over TCP, and does not change when a peer dies', () => {
    assert.equal(sentByOf([a, b], 'tcp'), '127.0.0.2:6000');
    assert.equal(sentByOf([a, c], 'tcp'), '127.0.0.2:5070');
    assert.equal(sentByOf([a, { ...c, state: 'dead' }], 'tcp'), '127.0.0.2:5070');
  });

  it('stays that of the sidecar peer for an adopted upstream', () => {
    const given = new Given();
    given.health.set('b', 'up');
    const members = given.upstreams.withInstances([a, { ...b, state: 'dead' }]);
    assert.equal(members.find(({ name }) => name === 'b')?.sentBy, '10.0.0.2:6000');
  });
});
