import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { keyLimits } from '../../../src/base/limits.ts';
import type { Envelope } from '../../../src/cluster/routing/envelope.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { Rules } from '../../../src/protocol/dcr/index.ts';
import { digestInPool, isDigestOfCall } from '../../../src/protocol/ring/index.ts';
import { TransactionMemory, type Assignment } from '../../../src/protocol/sip/index.ts';
import type {
  ApplicationContext,
  CreateApplication,
} from '../../../src/sessions/module/interface.ts';
import { publicAddress } from '../../../src/testing/configs.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../../src/testing/module-host.ts';
import {
  SimulatedCluster,
  type SimulationOptions,
} from '../../../src/testing/simulated-cluster.ts';
import { Simulation } from '../simulation.ts';
import { tenantRules } from '../tenants.ts';
import { Clients, roomRules, type Jar, type SipText } from './site.ts';

const rooms = Array.from({ length: 12 }, (_, at) => `room${at}`);

/** Peers whose modules record the envelope of each request that they get. */
class Site {
  readonly cluster: SimulatedCluster<HostedModule>;
  readonly clients: Clients;
  readonly contexts: ApplicationContext[] = [];
  /** The envelopes that the modules have received, by the Call-ID and method or by the request target. */
  readonly #received = new Map<string, Envelope>();
  #sent = 0;

  constructor(options: Partial<SimulationOptions>) {
    const module: CreateApplication = (context) => {
      this.contexts.push(context);
      return {
        http({ session }) {
          session.set('seen', true);
          return { status: 200 };
        },
        sip(request) {
          if (request.method === 'ACK' || request.method === 'BYE') return;
          request.session.set('seen', true);
          const headers = request.headers('path').map((it): [string, string] => ['Path', it]);
          if (request.method === 'INVITE') request.accept();
          else request.respond({ status: 200, headers });
        },
      };
    };
    const host = hostModule(module, () => undefined);
    this.cluster = new SimulatedCluster<HostedModule>(
      {
        seed: 1,
        sprayer: 'per-packet',
        peers: 3,
        rules: roomRules,
        config: moduleConfig,
        hasDatabase: true,
        ...options,
      },
      (peer) => {
        const hosted = host(peer);
        return {
          ...hosted,
          http: (request, envelope, ...rest) => {
            this.#received.set(request.target, envelope);
            return hosted.http!(request, envelope, ...rest);
          },
        };
      },
    );
    this.cluster.trace.onHop = ({ leg, message, envelope }) => {
      if (leg === 'application' && envelope)
        this.#received.set(`${message!.callId} ${message!.method}`, envelope);
    };
    this.clients = new Clients(this.cluster);
  }

  static async start(options: Partial<SimulationOptions> = {}): Promise<Site> {
    const site = new Site(options);
    await Promise.all(site.cluster.running.map(({ application }) => application.started));
    return site;
  }

  envelopeOf(name: string): Envelope {
    return this.#received.get(name) ?? assert.fail(`no module has received ${name}`);
  }

  async sip(text: Partial<SipText>): Promise<Envelope> {
    const request = { method: 'MESSAGE', callId: `call-${this.#sent++}`, ...text };
    assert.equal((await this.clients.sip(request)).status, 200);
    return this.envelopeOf(`${request.callId} ${request.method}`);
  }

  async http(target: string, jar: Jar = new Map()): Promise<Envelope> {
    this.#received.delete(target);
    assert.equal((await this.clients.http(jar, target)).status, 200);
    return this.envelopeOf(target);
  }

  /** Sends a SIP and an HTTP request to each room, checks that both name it, and returns their envelopes. */
  async visitRooms(): Promise<{ sip: Envelope[]; http: Envelope[] }> {
    const seen = { sip: [] as Envelope[], http: [] as Envelope[] };
    for (const room of rooms) {
      seen.sip.push(assertNamed(await this.sip({ headers: [`Room: ${room}`] }), room));
      seen.http.push(assertNamed(await this.http(`/rooms/${room}`), room));
    }
    return seen;
  }

  /** The names of the sessions in the database. */
  get storedNames(): (string | undefined)[] {
    return this.cluster.database!.tables.list('', undefined, 100).map(({ name }) => name);
  }

  /** Registers a phone, and returns the Route by which a request follows its Path. */
  async pathOf(room: string): Promise<string> {
    const headers = [`Room: ${room}`, 'Supported: path'];
    const response = await this.clients.sip({ method: 'REGISTER', callId: 'register', headers });
    return `Route: ${response.headers('path').join(',')}`;
  }
}

function assertNamed(envelope: Envelope, key: string, pool = 'default'): Envelope {
  assert.deepEqual(
    [envelope.keyText, envelope.keyDigest],
    [key, digestInPool(digestOf(key), pool)],
  );
  return envelope;
}

function assertOfCall({ keyText, keyDigest, reason }: Envelope): void {
  assert.deepEqual([keyText, isDigestOfCall(keyDigest)], [undefined, true], reason);
}

/** Checks that SIP and HTTP have each taken the path that a test is about. */
function assertSome(seen: Record<string, Envelope[]>, isOnPath: (it: Envelope) => boolean): void {
  for (const [protocol, envelopes] of Object.entries(seen))
    assert.ok(envelopes.some(isOnPath), protocol);
}

/** A directory in which another peer has already assigned each transaction. */
function assigned(assignment: Assignment): () => TransactionMemory {
  return () => Object.assign(new TransactionMemory(), { get: () => assignment });
}

describe('a module gets the text of a routing key', () => {
  it('from a rule, at the ingress peer and over a link', async () => {
    const site = await Site.start();
    const seen = await site.visitRooms();
    assert.deepEqual(new Set(site.storedNames), new Set(rooms));
    assertSome(seen, ({ hop, reason }) => hop === 0 && reason === 'rule');
    assertSome(seen, ({ hop }) => hop === 1);
  });

  it('from a plug-in, unchanged', async () => {
    const key = ' Zoë\0\ud800 ';
    const site = await Site.start({
      rules: { kind: 'plugin', sipKey: () => key, httpKey: () => key },
    });
    assertNamed(await site.sip({}), key);
    assertNamed(await site.http('/'), key);
    assert.deepEqual(site.storedNames, [key]);
  });

  it('from an affinity parameter and from context.fetch, as the rules have normalized it', async () => {
    const rules: Rules = {
      kind: 'rule',
      sipKey: () => null,
      httpKey: () => null,
      normalizedKey: (it) => it.toLowerCase(),
    };
    const config = () => ({ ...moduleConfig(), http: { affinityKeys: ['room'] } });
    const site = await Site.start({ rules, config });
    assertNamed(await site.http('/?room=Big%20Hall'), 'big hall');
    const response = site.contexts[0]!.fetch('Annex', '/internal');
    await site.clients.time.run(500);
    assert.equal((await response).status, 200);
    assertNamed(site.envelopeOf('/internal'), 'annex');
  });

  it('after a failover', async () => {
    const site = await Site.start();
    const before = await site.visitRooms();
    site.cluster.kill('p1', 'process', 60_000);
    await site.clients.time.run(3_000);
    await site.visitRooms();
    assertSome(before, ({ instance }) => instance === 'p1');
  });

  it('if a replica forwards the request to the primary', async () => {
    // Without a database, idle sessions stay at their primaries after their leases have ended.
    const site = await Site.start({ hasDatabase: false });
    await site.visitRooms();
    site.cluster.join();
    await site.clients.time.run(600_000);
    assertSome(await site.visitRooms(), ({ reason }) => reason === 'memory');
  });

  it('if a lease holds the key at another instance', async () => {
    const site = await Site.start({ peers: 1 });
    for (const room of rooms) await site.clients.call(room, [`Room: ${room}`]);
    site.cluster.join();
    await site.clients.time.run(5_000);
    assertSome(await site.visitRooms(), ({ reason }) => reason === 'claim');
  });

  it('through a third peer', async () => {
    const site = await Site.start({ peers: 1 });
    for (const room of rooms) await site.clients.call(room, [`Room: ${room}`]);
    site.cluster.join();
    site.cluster.join();
    await site.clients.time.run(5_000);
    site.cluster.cut('p1', 'p2');
    await site.clients.time.run(3_000);
    const phone = site.cluster.phone();
    const seen = { sip: [] as Envelope[], http: [] as Envelope[] };
    for (const room of rooms) {
      // This phone retransmits its INVITE while the peer looks for a third one.
      const call = phone.call({ uri: 'sip:service@example.com', headers: [`Room: ${room}`] });
      call.start();
      await site.clients.time.run(2_000);
      seen.sip.push(assertNamed(site.envelopeOf(`${call.callId} INVITE`), room));
      seen.http.push(assertNamed(await site.http(`/rooms/${room}`), room));
    }
    assertSome(seen, ({ ingressPeer, instance }) => ingressPeer === 'p2' && instance === 'p1');
  });

  it('if the directory knows only the digest, unless that belongs to another key', async () => {
    const site = await Site.start({
      createMemory: assigned({ instance: 'p2', keyDigest: digestOf('lobby') }),
    });
    assert.equal(
      assertNamed(await site.sip({ headers: ['Room: lobby'] }), 'lobby').reason,
      'memory',
    );
    const { keyText, keyDigest } = await site.sip({ headers: ['Room: annex'] });
    assert.deepEqual([keyText, keyDigest], [undefined, digestOf('lobby')]);
  });

  it("of the request itself, if the stamp of another key's Path or cookie selects the instance", async () => {
    const http = {
      contextRoots: [{ path: '/', kind: 'converged', prefer: 'cookie' }],
      cookies: { issue: 'always' },
    };
    const site = await Site.start({ config: () => ({ ...moduleConfig(), http }) });
    const jar: Jar = new Map();
    await site.http('/rooms/lobby', jar);
    assert.equal(assertNamed(await site.http('/rooms/annex', jar), 'annex').reason, 'stamp');
    const headers = [await site.pathOf('lobby'), 'Room: annex'];
    assert.equal(assertNamed(await site.sip({ headers }), 'annex').reason, 'stamp');
  });

  it('in a pool', async () => {
    const config = (name: string) => ({ ...moduleConfig(), pool: name === 'p1' ? 'a' : 'b' });
    const site = await Site.start({ rules: tenantRules, config });
    assertNamed(await site.sip({ headers: ['Room: lobby', 'Tenant: b'] }), 'lobby', 'b');
  });

  it('up to the limit on its length', async () => {
    const site = await Site.start();
    const longest = 'x'.repeat(keyLimits.keyTextCharactersMax);
    assertNamed(await site.sip({ headers: [`Room: ${longest}`] }), longest);
    assertNamed(await site.http(`/rooms/${longest}`), longest);
    const tooLong = [
      await site.sip({ headers: [`Room: ${longest}y`] }),
      await site.http(`/rooms/${longest}y`),
    ];
    for (const { keyText, keyDigest } of tooLong)
      assert.deepEqual([keyText, keyDigest], [undefined, digestOf(`${longest}y`)]);
    const counts = site.cluster.running.map(({ counters }) =>
      counters.get('sessions', 'key-too-long'),
    );
    assert.equal(
      counts.reduce((sum, it) => sum + it),
      2,
    );
  });
});

describe('no key text is sent', () => {
  it('for a request without a routing key, with or without the session cookie', async () => {
    const site = await Site.start();
    const jar: Jar = new Map();
    await site.http('/rooms/lobby', jar);
    assert.equal((await site.http('/me', jar)).keyText, undefined);
    assert.ok(jar.has('SAILRING'));
    assert.equal((await site.http('/me', jar)).keyText, undefined);
  });

  it('if a rule reads the secret of that cookie', async () => {
    const keyOf = (target: string, cookie = ''): string =>
      target === '/whole' ? cookie : cookie.slice(-32).toUpperCase();
    const rules: Rules = {
      kind: 'plugin',
      sipKey: () => null,
      httpKey: (it) => keyOf(it.target, it.header('cookie')),
    };
    const site = await Site.start({ rules });
    const secret = 'ab'.repeat(16);
    for (const target of ['/whole', '/part'])
      assert.equal((await site.http(target, new Map([['SAILRING', secret]]))).keyText, undefined);
    assertNamed(await site.http('/whole', new Map([['LOGIN', secret]])), `LOGIN=${secret}`);
  });

  it("with the digest of a dialog's session", async () => {
    const site = await Site.start({ peers: 1 });
    const { dialog } = await site.clients.call('call', ['Room: lobby']);
    for (const routes of [dialog.headers, []]) {
      const { keyText, keyDigest } = await site.sip({
        ...dialog,
        method: 'INFO',
        headers: [...routes, 'Room: annex'],
      });
      assert.deepEqual([keyText, keyDigest], [undefined, digestOf('lobby')]);
    }
  });

  it('to a server', () => {
    const simulation = new Simulation({
      seed: 1,
      sprayer: 'per-packet',
      peers: 3,
      rules: roomRules,
    });
    const phone = simulation.phone();
    for (const room of rooms)
      phone.call({ uri: 'sip:service@example.com', headers: [`Room: ${room}`] }).start();
    simulation.clock.run(1_000);
    const envelopes = simulation.trace.hops.flatMap(({ envelope }) => envelope ?? []);
    assert.ok(envelopes.some(({ reason, hop }) => reason === 'rule' && hop === 1));
    assert.ok(envelopes.every((it) => !('keyText' in it)));
  });
});

describe('a session that has only a Call-ID has a marked digest', () => {
  for (const algorithm of ['consistent-hash', 'round-robin', 'least-calls'] as const)
    for (const pool of ['default', 'b'])
      it(`with ${algorithm} in the pool ${pool}, also after a failover`, async () => {
        const site = await Site.start({
          algorithm,
          rules: tenantRules,
          config: () => ({ ...moduleConfig(), pool }),
        });
        const headers = [`Tenant: ${pool}`];
        const path = await site.clients.sip({
          method: 'REGISTER',
          callId: 'register',
          headers: [...headers, 'Room: lobby', 'Supported: path'],
        });
        const { instance } = site.envelopeOf('register REGISTER');
        const variants = [
          [],
          [`Route: ${path.headers('path').join(',')}`],
          ['Replaces: other;to-tag=1;from-tag=2'],
        ];
        for (const isKilled of [false, true]) {
          if (isKilled) await site.clients.crash(instance);
          for (const method of ['INVITE', 'REGISTER', 'MESSAGE', 'SUBSCRIBE'])
            for (const more of variants.slice(0, method === 'MESSAGE' ? 3 : 2))
              assertOfCall(await site.sip({ method, headers: [...headers, ...more] }));
        }
        assert.deepEqual(site.storedNames, ['lobby']);
      });

  it('if a peer with another view has assigned its transaction', async () => {
    const site = await Site.start({
      createMemory: assigned({ instance: 'p2', keyDigest: digestOf('call') }),
    });
    assertOfCall(await site.sip({ callId: 'call' }));
  });

  it('unless a rule returns the Call-ID as the routing key', async () => {
    const site = await Site.start({
      createMemory: assigned({ instance: 'p2', keyDigest: digestOf('call') }),
    });
    assertNamed(await site.sip({ callId: 'call', headers: ['Room: call'] }), 'call');
  });

  it('if it follows a Path whose instance has left the default pool', async () => {
    let pool = 'default';
    const site = await Site.start({
      peers: 1,
      rules: tenantRules,
      config: () => ({ ...moduleConfig(), pool }),
    });
    const route = await site.pathOf('lobby');
    pool = 'b';
    await site.clients.crash('p1');
    site.cluster.join('p1');
    await site.clients.time.run(20_000);
    assertOfCall(await site.sip({ headers: [route] }));
  });

  it('if a module places a call without a session', async () => {
    const site = await Site.start();
    const answer = site.contexts[0]!.call({ uri: `sip:service@${publicAddress}` });
    await site.clients.time.run(1_000);
    assert.equal((await answer).status, 200);
    const held = site.cluster.running.flatMap(({ application }) => [
      ...application.sessions.held(),
    ]);
    assert.deepEqual(
      held.map(({ key }) => isDigestOfCall(key)),
      [true, true],
    );
  });
});
