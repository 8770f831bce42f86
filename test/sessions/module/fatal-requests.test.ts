import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Call, Phone } from '../../../src/testing/interface.ts';
import type { ModuleCluster } from '../../../src/testing/module-cluster.ts';
import { account, add, storedSite } from '../store/stored-site.ts';

interface Site {
  cluster: ModuleCluster;
  ann: Phone;
  calls: Call[];
}

const never = new Promise<never>(() => undefined);

describe('A request whose handler stops its peer', () => {
  for (const fault of ['crash', 'loop'])
    it(`gets 502 and reaches no second module after a ${fault}`, async () => {
      const { cluster, pathOf, act } = await storedSite(undefined, { peers: 3 });
      const statuses = new Set<number>();
      for (let at = 0; at < 3; at++) {
        const victims: string[] = [];
        await act((session) => add(session, 'n'), `acc${at}`);
        const path = pathOf((_, __, { instance }) => {
          victims.push(instance);
          if (fault === 'crash') cluster.kill(instance);
          else cluster.standStill(instance, 8_000);
          return never;
        }, `acc${at}`);
        // The connection of a client breaks if it has entered through the victim.
        const response = await cluster.fetch(path).catch(() => undefined);
        if (response !== undefined) statuses.add(response.status);
        await cluster.run(15_000);
        assert.equal(victims.length, 1);
        if (fault === 'crash') await cluster.start(victims[0]);
      }
      assert.ok(statuses.has(502));
    });

  it('does not keep a later request from failing over', async () => {
    const { cluster, act } = await storedSite();
    await act((session) => add(session, 'n'));
    cluster.kill(cluster.holderOf('acc'));
    await cluster.run(100);
    assert.equal(await act((session) => add(session, 'n')), 2);
  });
});

describe('A SIP request over UDP whose handler stops its peer', () => {
  const fatal = { headers: [['Subject', 'fatal']] } as const;
  /** Each sends the fatal request, and returns its final status. */
  const senders: Record<string, (site: Site) => Promise<number | undefined>> = {
    async INVITE({ cluster, ann }) {
      const call = ann.call(account, fatal);
      await cluster.run(32_000);
      return call.responses.at(-1)?.status;
    },
    MESSAGE: async ({ ann }) =>
      (await ann.send({ method: 'MESSAGE', uri: account, ...fatal })).status,
    'MESSAGE without a routing key': async ({ ann }) =>
      (await ann.send({ method: 'MESSAGE', uri: 'sip:other@sailring.test', ...fatal })).status,
    INFO: async ({ calls }) => (await calls[0]!.send({ method: 'INFO', ...fatal })).status,
  };

  for (const [fault, store, peers] of [
    ['crash', 'database', 3],
    ['crash', 'memory', 5],
    ['loop', 'memory', 2],
  ] as const)
    for (const [name, send] of Object.entries(senders))
      it(`stops one of ${peers} peers and no call: ${name}, ${fault}, ${store}`, async () => {
        const victims: string[] = [];
        const { cluster, count } = await storedSite(
          ({ instance }) => ({
            async sip(request) {
              if (request.header('Subject') !== 'fatal') return void request.accept();
              await sleep(5);
              victims.push(instance);
              if (fault === 'crash') cluster.kill(instance);
              else cluster.standStill(instance, 600_000);
              return never;
            },
            resumed: () => undefined,
          }),
          { peers, store, seed: peers },
        );
        const ann = cluster.phone('sip:ann@192.0.2.1');
        const calls = ['', 1, 2, 3, 4, 5].map((it) => ann.call(`sip:acc${it}@sailring.test`));
        await cluster.run(3_000);
        const status = await send({ cluster, ann, calls });
        await cluster.run(32_000);
        assert.deepEqual([victims.length, status], [1, 500]);
        assert.equal(count('interrupted', 'application_sip'), 1);
        for (const call of calls) assert.equal((await call.send({ method: 'BYE' })).status, 200);
      });

  it('stops one peer if that happens after a callee has rejected the call', async () => {
    const uri = 'sip:bob@192.0.2.2';
    const victims: string[] = [];
    const { cluster } = await storedSite(({ instance }) => ({
      async sip(request) {
        await request.connect({ uri });
        await sleep(30);
        victims.push(instance);
        cluster.kill(instance);
      },
    }));
    cluster.phone(uri).whenCalled = 486;
    cluster.phone('sip:ann@192.0.2.1').call(account);
    await cluster.run(40_000);
    assert.equal(victims.length, 1);
  });

  it('is run at the next instance after a 503 from a callback', async () => {
    const runs: string[] = [];
    const { cluster } = await storedSite(({ instance }) => ({
      sip(request) {
        if (runs.push(instance) > 1) request.accept();
        else setTimeout(() => request.respond({ status: 503 }), 1);
      },
    }));
    const call = cluster.phone('sip:ann@192.0.2.1').call('sip:other@sailring.test');
    await cluster.run(5_000);
    assert.equal(call.state, 'established');
  });
});

it('The requests of a new session keep their order just after a peer has joined', async () => {
  const seen: string[] = [];
  const { cluster, simulation } = await storedSite(() => ({
    sip(request) {
      seen.push(`${request.user} ${request.header('Subject')}`);
      request.respond({ status: 200 });
    },
  }));
  await cluster.start();
  const ann = cluster.phone('sip:ann@192.0.2.1');
  const users = Array.from({ length: 30 }, (_, at) => `acc${at}`);
  const send = (user: string, subject: string) =>
    ann.send({
      method: 'MESSAGE',
      uri: `sip:${user}@sailring.test`,
      headers: [['Subject', subject]],
    });
  for (const from of cluster.instances)
    for (const to of cluster.instances) simulation.congest(from, to, 2);
  for (const [at, user] of users.entries()) {
    void send(user, 'first');
    await cluster.run(8 + (at % 12));
    await send(user, 'second');
  }
  const swapped = users.filter((it) => seen.indexOf(`${it} first`) > seen.indexOf(`${it} second`));
  assert.deepEqual([seen.length, swapped], [60, []]);
});
