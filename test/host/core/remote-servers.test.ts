import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import type { Server } from '../../../src/base/server.ts';
import { ClusterState } from '../../../src/cluster/state/index.ts';
import { StateMap } from '../../../src/cluster/state/state-map.ts';
import { serverLimits } from '../../../src/cluster/state/limits.ts';
import { parseConfig } from '../../../src/host/config/index.ts';
import type { ClusterView } from '../../../src/cluster/view/index.ts';
import { RemoteServers } from '../../../src/host/core/remote-servers.ts';
import { Clock } from '../../../src/testing/clock.ts';
import type { AnnouncedMember, Announcement } from '../../../src/cluster/view/index.ts';

const fs1: Server = {
  name: 'fs-1',
  sip: { host: '127.0.0.1', port: 5081, transport: 'udp' },
  weight: 1,
  priority: 1,
};
const fs2: Server = { ...fs1, name: 'fs-2', sip: { ...fs1.sip!, port: 5082 } };

class Given {
  readonly state: ClusterState = new ClusterState('a');
  readonly lists: string[][] = [];
  readonly side: RemoteServers;
  members: readonly AnnouncedMember[] = [];
  readonly up = new Set<string>();
  readonly #clock = new Clock();

  constructor(t: TestContext) {
    const list = [{ name: 'fs-1', sip: '127.0.0.1:5081' }];
    const file = { sip: { listeners: [{ transport: 'udp' }] }, instances: { list } };
    const parsed = parseConfig(JSON.stringify(file), 'peer.yaml');
    assert.ok(parsed.ok);
    const { state } = this;
    const ignore = (): void => undefined;
    this.side = new RemoteServers({
      unlisted: { compare: () => undefined, of: () => [] },
      config: parsed.config,
      clock: this.#clock,
      log: { info: ignore },
      counters: new Counters(),
      state: {
        servers: () => state.servers(),
        server: (name) => state.server(name),
        instances: () => state.instances(),

        setServer: (name, server) => {
          state.setServer(name, server);
          this.side.stateChanged();
          return Promise.resolve({ ok: true, stored: 'memory' });
        },
      },
      members: () => this.members,
      view: () =>
        ({ instances: new Map([...this.up].map((name) => [name, {}])) }) as unknown as ClusterView,
      hasJoined: () => true,
      onChange: () => this.lists.push(this.side.servers.map(({ name }) => name)),
    });
    t.after(() => {
      this.side.stop();
    });
  }

  pass(ms: number): void {
    this.#clock.run(ms);
  }
}

function announcing(name: string, application: string, address = '127.0.0.1'): AnnouncedMember {
  const announced = { status: 'ready', applications: [application] } as unknown as Announcement;
  return { name, address, state: 'alive', announced } as unknown as AnnouncedMember;
}

function beat(port: number, more = ''): Buffer {
  const body = `ip=127.0.0.1\nudpPort=${port}${more}`;
  return Buffer.from(
    `OPTIONS sip:a SIP/2.0\r\nVia: SIP/2.0/UDP 127.0.0.1;branch=z9hG4bK1\r\nFrom: <sip:a>;tag=1\r\nTo: <sip:a>\r\n` +
      `Call-ID: 1\r\nCSeq: 1 OPTIONS\r\nRestcomm-Heartbeat: 1\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
}

describe('the servers without a peer', () => {
  it('are those that are configured and those that register, told when they change', async (t) => {
    const given = new Given(t);
    given.side.stateChanged();
    assert.deepEqual(given.side.servers, [fs1]);
    await given.side.register(fs2);
    assert.deepEqual(given.side.servers, [fs1, fs2]);
    given.side.membersChanged();
    await given.side.forget('fs-2');
    assert.equal(given.side.forget('fs-2'), undefined);
    assert.deepEqual(given.lists, [['fs-1'], ['fs-1', 'fs-2'], ['fs-1']]);
  });

  it('cost nothing while they say the same again, and are forgotten a day after that', async (t) => {
    const given = new Given(t);
    given.side.stateChanged();
    await given.side.register(fs2);
    const { clock } = given.state;
    for (let hour = 0; hour < 11; hour++) {
      given.pass(3_600_000);
      assert.equal(await given.side.register({ ...fs2 }), 'known');
    }
    assert.equal(given.state.clock, clock);
    given.pass(3_600_000);
    assert.notEqual(await given.side.register(fs2), 'known');
    given.pass(serverLimits.forgottenMs / 2);
    given.pass(serverLimits.forgottenMs / 2 - 1);
    assert.deepEqual(given.side.servers, [fs1, fs2]);
    given.pass(1);
    assert.deepEqual(given.side.servers, [fs1]);
  });

  it('are remembered as long as they answer, though they say nothing again', async (t) => {
    const given = new Given(t);
    given.side.stateChanged();
    await given.side.register(fs2);
    given.up.add('fs-2');
    for (let day = 0; day < 3; day++) given.pass(serverLimits.forgottenMs);
    assert.deepEqual(given.side.servers, [fs1, fs2]);
    given.up.delete('fs-2');
    for (let day = 0; day < 3; day++) given.pass(serverLimits.forgottenMs);
    assert.deepEqual(given.side.servers, [fs1]);
  });

  it('are no applications beside a peer, and no peers', async (t) => {
    const given = new Given(t);
    given.side.stateChanged();
    await given.side.register(fs2);
    given.members = [announcing('peer-1', '127.0.0.1:5082')];
    given.side.membersChanged();
    assert.deepEqual(given.side.servers, [fs1]);
    given.members = [announcing('fs-1', '127.0.0.1:5089')];
    given.side.membersChanged();
    assert.deepEqual(given.side.servers, [fs2]);
  });

  it('must be able to answer', (t) => {
    const { side } = new Given(t);
    assert.equal(side.objection(fs1), undefined);
    assert.equal(
      side.objection({ name: 'web', http: { host: '10.0.0.1', port: 1 }, weight: 1 }),
      undefined,
    );
    const away = { ...fs1, sip: { ...fs1.sip!, host: '10.0.0.1' } };
    assert.match(
      side.objection(away) ?? '',
      /^10.0.0.1 cannot send responses to the loopback address 127.0.0.1; set /,
    );
  });

  it('must not be at loopback where peers are on several machines', (t) => {
    const given = new Given(t);
    given.members = [announcing('peer-1', '10.0.0.1:5080', '10.0.0.1')];
    assert.equal(given.side.objection(fs1), undefined);
    given.members = [...given.members, announcing('peer-2', '10.0.0.2:5080', '10.0.0.2')];
    assert.match(
      given.side.objection(fs1) ?? '',
      /^127.0.0.1 is a loopback address, which means a different host at each peer; /,
    );
  });

  it('register by SIP, unless they are known or may not', async (t) => {
    const given = new Given(t);
    const { side } = given;
    side.stateChanged();
    await side.register(fs2);
    const take = (port: number, address = '127.0.0.1', isKnown = false): string[] => {
      assert.match(String(side.heartbeat(beat(port), address, isKnown)), /^SIP\/2.0 200 /);
      return side.servers.map(({ name }) => name);
    };
    assert.deepEqual(take(5081), ['fs-1', 'fs-2']);
    assert.deepEqual(take(5082), ['fs-1', 'fs-2']);
    assert.deepEqual(take(5083), ['127.0.0.1_5083', 'fs-1', 'fs-2']);
    assert.deepEqual(take(5084, '10.0.0.9', true), ['127.0.0.1_5083', 'fs-1', 'fs-2']);
    given.members = [announcing('peer-1', '127.0.0.1:5085')];
    assert.deepEqual(take(5085), ['127.0.0.1_5083', 'fs-1', 'fs-2']);
    assert.equal(side.heartbeat(beat(5086), '10.0.0.9', false), undefined);
  });
});

describe('a heartbeat without a pool', () => {
  const poolsOf = ({ side }: Given): unknown[] =>
    side.servers.filter(({ sip }) => sip?.port === 5082).map(({ pool }) => pool);

  it('leaves a registered server in its pool', (t) => {
    const given = new Given(t);
    given.side.heartbeat(beat(5082, '\npool=a'), '127.0.0.1', false);
    given.side.heartbeat(beat(5082), '127.0.0.1', false);
    assert.deepEqual(poolsOf(given), ['a']);
  });

  it('leaves a server in the pool of its DNS name', (t) => {
    const given = new Given(t);
    given.side.heartbeat(beat(5082), '127.0.0.1', false);
    given.side.discovered([{ ...fs2, pool: 'a' }]);
    assert.deepEqual(poolsOf(given), ['a']);
  });
});

describe('a server that has registered with TLS', () => {
  const secure: Server = { name: 'tls-1', sip: { ...fs2.sip!, transport: 'tls' }, weight: 1 };
  const liveKeys = ({ state }: Given): string[] =>
    state.entries().flatMap(({ key, value }) => (value === undefined ? [] : key));

  it('is stored under pooled/, and is in no pool', async (t) => {
    const given = new Given(t);
    await given.side.register(secure);
    assert.deepEqual(liveKeys(given), ['pooled/tls-1']);
    assert.partialDeepStrictEqual(given.state.entries()[0]!.value, { pool: 'default' });
    assert.deepEqual(given.side.servers[1], secure);
    assert.equal(await given.side.register(secure), 'known');
    await given.side.register({ ...secure, sip: fs2.sip });
    assert.deepEqual(liveKeys(given), ['server/tls-1']);
  });

  it('is also read from a stored entry under server/', (t) => {
    const given = new Given(t);
    const stored = new StateMap();
    stored.set('server/tls-1', { sip: { ...secure.sip }, weight: 1, renewal: 7 }, 'b');
    given.state.receive(stored.bytes);
    given.side.stateChanged();

    assert.deepEqual(given.state.servers(), [{ server: secure, renewal: 7 }]);
  });
});
