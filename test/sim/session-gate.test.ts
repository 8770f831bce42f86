import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CreateApplication, Session } from '../../src/sessions/module/interface.ts';
import { sessionLimits } from '../../src/sessions/replication/limits.ts';
import { simulate } from '../../src/testing/index.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import type { Page } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';
import { lowerLimits } from '../support/lower-limits.ts';

/* Tests the edges of the rule that only the primary acts for a session. `test/chaos/embedded/` plays it under load. */

const listOf = (session: Session): string[] => (session.get('list') ?? []) as string[];

/** Waits for `wait` ms, appends `id` if there is one, and returns the list. */
const ledger: CreateApplication = ({ instance }) => ({
  async http({ target, session }) {
    const query = new URLSearchParams(target.split('?')[1]);
    if (query.has('wait')) await sleep(Number(query.get('wait')));
    if (query.has('other')) session.set('other', true);
    if (query.has('clear')) session.set('list', undefined);
    if (query.has('id')) session.set('list', [...listOf(session), query.get('id')]);
    return { status: 200, body: `${instance} ${listOf(session).join('')}` };
  },
});

/** Starts the peers and one session with the list `a`. Requests enter at a peer other than its first primary. */
async function site(firstQuery = 'id=a', { seed = 1, peers = 3 } = {}) {
  const config = () => ({ ...moduleConfig(), http: { affinityKeys: ['room'] } });
  const cluster = new SimulatedCluster<HostedModule>(
    { seed, sprayer: 'per-packet', peers, config },
    hostModule(ledger, () => undefined),
  );
  const time = new VirtualTime(cluster.clock);
  await time.run(100);
  let ingress = 'p1';
  const post = async (query = '', through = ingress) => {
    const peer = cluster.peer(through);
    const request = httpRequest(`/?room=1&${query}`, 'Content-Length: 1\r\n', 'POST');
    const pages: (Page | undefined)[] = [];
    const visit = { request, remote: httpClient, body: Buffer.from('x') };
    peer.run(() => peer.application.web.enter({ ...visit, answered: (it) => pages.push(it) }));
    await time.until(() => pages.length > 0, 40_000);
    const [instance = '', list] = String(pages[0]?.body).split(' ');
    return { status: pages[0]?.status, instance, list };
  };
  const { instance: first } = await post(firstQuery);
  ingress = first === 'p1' ? 'p2' : 'p1';
  return { cluster, time, post, first, counters: cluster.peer(first).counters };
}

describe('A planned move', () => {
  it('waits for a running handler, and holds later requests until the session has moved', async () => {
    const { cluster, time, post, first } = await site();
    const slow = post('id=b&wait=2000');
    await time.run(100);
    cluster.disable(first);
    const later = await post('id=c');
    assert.deepEqual(await slow, { status: 200, instance: first, list: 'ab' });
    assert.deepEqual([later.list, later.instance === first], ['abc', false]);
    await time.run(500);
    assert.equal(cluster.peer(first).status, 'disabled');
  });

  it('lets a handler finish at any length while no other request waits', async () => {
    const { cluster, time, post, first } = await site();
    void cluster.terminate(first, 600_000);
    await time.run(30_000);
    assert.deepEqual(await post('id=b&wait=20000'), { status: 200, instance: first, list: 'ab' });
    await time.run(5_000);
    assert.deepEqual([cluster.peer(first).isRunning, (await post()).list], [false, 'ab']);
  });

  it('overtakes slow handlers after handlersMs, which can then read but not write', async () => {
    const { cluster, time, post, first, counters } = await site();
    const reading = post(`wait=${sessionLimits.handlersMs + 3_000}`);
    const writing = post(`id=x&wait=${sessionLimits.handlersMs + 4_000}`);
    await time.run(100);
    cluster.disable(first);
    assert.equal((await post('id=b')).list, 'ab');
    assert.deepEqual([(await reading).list?.[0], (await writing).status], ['a', 503]);
    assert.deepEqual([(await post()).list, counters.get('sessions', 'set-late')], ['ab', 1]);
  });

  it('holds at most gatedRequestsMax requests', async (t) => {
    lowerLimits(t, sessionLimits, { gatedRequestsMax: 2 });
    const { cluster, time, post, first, counters } = await site();
    void post('wait=1000');
    await time.run(100);
    cluster.disable(first);
    const pages = await Promise.all(['b', 'c', 'd'].map((id) => post(`id=${id}`)));
    assert.deepEqual(
      pages.map(({ status }) => status),
      [200, 200, 503],
    );
    assert.equal(counters.get('sessions', 'gate-full'), 1);
    assert.equal((await post()).list, 'abc');
  });
});

it('the handler of a paused primary undoes no write of its successor, and reports no success', async () => {
  const { cluster, time, post, first } = await site();
  const stale = post('id=x&wait=1000', first);
  await time.run(100);
  cluster.standStill(first, 8_000, 3_000);
  await time.run(6_000);
  assert.equal((await post('id=b')).list, 'ab');
  assert.equal((await stale).status, 503);
  await time.run(3_000);
  assert.equal((await post()).list, 'ab');
});

for (const [peers, seed, pauseMs] of [
  [2, 5, 3_001],
  [2, 19, 3_030],
  [3, 14, 3_030],
  [3, 17, 3_100],
])
  it(`no acknowledged write is lost if one of ${peers} peers is declared dead just after it has resumed, seed ${seed}`, async () => {
    const { cluster, time, post, first } = await site('id=a', { seed, peers });
    await time.run(15_000);
    // Gossip delays the report of the death, so it can reach a replica after the pause.
    cluster.standStill(first, pauseMs, 3_000);
    await time.run(pauseMs);
    const writes: Promise<{ id: string; status: number | undefined }>[] = [];
    for (let count = 0; count < 30; count++) {
      for (const through of [first, undefined]) {
        const id = `[${writes.length}]`;
        writes.push(post(`id=${id}`, through).then(({ status }) => ({ id, status })));
      }
      await time.run(10);
    }
    const acknowledged = (await Promise.all(writes)).filter(({ status }) => status === 200);
    await time.run(15_000);
    const { list } = await post();
    assert.deepEqual(
      acknowledged.filter(({ id }) => !list.includes(id)),
      [],
    );
    // Only the requests that are on the link when it closes can fail.
    assert.ok(acknowledged.length >= writes.length - 3, `${acknowledged.length} succeeded`);
  });

it('a request that only reads outlasts the pause of its primary', async () => {
  const { cluster, time, post, first } = await site();
  const reading = post('wait=9000', first);
  await time.run(100);
  cluster.standStill(first, 5_000, 3_000);
  assert.deepEqual(await reading, { status: 200, instance: first, list: 'a' });
});

it('a drain loses no write to a slow handler that begins its session', async () => {
  const { cluster, time, post, first } = await site('');
  const slow = post('id=x&wait=5000');
  await time.run(100);
  cluster.drain(first);
  await time.run(4_500);
  assert.deepEqual(
    [(await post('id=y')).list, (await slow).list, (await post()).list],
    ['y', 'yx', 'yx'],
  );
});

it('a session that is away from its place on the ring stays there while one link is down', async () => {
  const { cluster, time, post, first } = await site();
  cluster.disable(first);
  await time.run(3_000);
  const { instance: second } = await post('id=b');
  cluster.peer(first).core.life.order({ status: 'enabled' });
  // The lease of the routing key must end.
  await time.run(400_000);
  cluster.cut(first, second);
  await post('id=c', second);
  assert.deepEqual(await post('id=d', first), { status: 200, instance: second, list: 'abcd' });
});

it('a stand-in confirms a primary that has stalled earlier and lacks the link to its replica', async () => {
  const { cluster, time, post, first } = await site();
  const replica = [...cluster.peers.values()].find(
    ({ core }) => core.sessions.store.status.copies > 0,
  );
  cluster.standStill(first, 1_800, 3_000);
  await time.run(10_000);
  cluster.cut(first, replica.name);
  await time.run(5_000);
  const lists = [];
  void post('id=b', first).then(({ list }) => lists.push(list));
  await time.run(sessionLimits.mergeMs + 500);
  assert.deepEqual(lists, ['ab']);
});

it('a peer without a replica does not begin the session of a lost primary anew', async () => {
  const { cluster, time, post, first } = await site();
  await time.run(60_000);
  const [third, replica] = [...cluster.peers.values()]
    .filter(({ name }) => name !== first)
    .toSorted((a, b) => a.core.sessions.store.status.copies - b.core.sessions.store.status.copies);
  cluster.kill(first, 'process', 5_000);
  cluster.suspect(replica.name, 3_000, [third.name]);
  await time.run(500);
  assert.equal((await post('id=b', third.name)).list, 'ab');
});

for (const pauseMs of [600, 900, 1_200, 1_400, 2_000])
  it(`a session that begins elsewhere during a pause of ${pauseMs} ms keeps its acknowledged write`, async () => {
    const { cluster, time, post, first } = await site('');
    await time.run(60_000);
    // The stand-in has just had a pause of its own.
    for (const { name } of cluster.running)
      if (name !== first) cluster.standStill(name, 700, 3_000);
    await time.run(1_000);
    const slow = post('id=a&wait=300');
    await time.run(20);
    cluster.standStill(first, pauseMs, 3_000);
    cluster.suspect(first, pauseMs + 300);
    await time.run(400);
    const quick = await post('id=b');
    assert.deepEqual([quick.status, quick.instance === first], [200, false]);
    const { status } = await slow;
    await time.run(5_000);
    assert.equal((await post()).list, status === 200 ? 'ba' : 'b');
  });

it('a session that has ended begins again just after a short pause', async () => {
  const { cluster, time, post, first } = await site();
  await post('clear');
  await time.run(60_000);
  cluster.standStill(first, 700, 3_000);
  await time.run(800);
  assert.equal((await post('id=b')).status, 200);
  assert.equal((await post()).list, 'b');
});

it('a write just after a stall outlasts the tombstone of a session that ended meanwhile', async () => {
  const { cluster, time, post, first } = await site('');
  await time.run(60_000);
  cluster.standStill(first, 8_000, 3_000);
  await time.run(7_600);
  await post('id=a');
  await post('clear');
  await time.run(2_000);
  await post('other', first);
  assert.equal((await post('id=b', first)).status, 200);
  cluster.disable(first);
  await time.run(5_000);
  assert.equal((await post()).list, 'b');
});

it("a resumed peer does not judge its write by the stand-in's oldest update", async () => {
  const { cluster, time, post, first } = await site('');
  await time.run(60_000);
  cluster.standStill(first, 1_000, 3_000);
  await time.run(100);
  const waiting = post('id=a');
  await time.run(400);
  cluster.suspect(first, 600);
  await time.run(250);
  void post('other');
  await time.run(150);
  assert.equal((await post('id=b')).status, 200);
  const { status } = await waiting;
  await time.run(5_000);
  assert.match((await post()).list, status === 200 ? /^(?:ab|ba)$/u : /^b$/u);
});

describe('A module with calls', () => {
  const rules = `<user-centric-rules>
    <sip-rules><header name="To" return="request.to.uri.user"><exist/></header></sip-rules>
  </user-centric-rules>`;
  const [room, uri] = ['sip:42@example.com', 'sip:bob@192.0.2.2'];

  it('places no call from the timer of a former primary', async () => {
    const results: unknown[] = [];
    const module: CreateApplication = (context) => {
      const arm = async (session: Session): Promise<void> => {
        await sleep(Number(session.get('atMs')) - Date.now());
        const isKnown = session.get('atMs') !== undefined;
        results.push([isKnown, (await context.call({ uri, session })).status]);
      };
      return {
        sip(request) {
          request.session.set('atMs', Date.now() + 100_000);
          void arm(request.accept().session);
        },
        resumed: (session) => void arm(session),
      };
    };
    const cluster = await simulate(module, { rules });
    const [call, bob] = [cluster.phone('sip:ann@192.0.2.1').call(room), cluster.phone(uri)];
    await cluster.run(500);
    cluster.drain(cluster.holderOf(call));
    await cluster.run(101_000);
    assert.deepEqual(
      [results, bob.calls.length],
      [
        [
          [false, 503],
          [true, 200],
        ],
        1,
      ],
    );
  });

  it('does not answer a ringing call whose write was discarded', async () => {
    const module: CreateApplication = () => ({
      async sip(request) {
        request.session.set('state', 'ringing');
        request.respond({ status: 180 });
        await sleep(7_000);
        request.session.set('state', 'answered');
        request.accept();
      },
    });
    const cluster = await simulate(module, { store: 'memory', rules });
    const call = cluster.phone('sip:ann@192.0.2.1').call(room);
    await cluster.run(500);
    cluster.standStill(cluster.holderOf(call), 5_000);
    await cluster.run(8_000);
    assert.equal(call.status, 500);
  });

  it('answers a call that writes after a drain has left it behind, and keeps the write', async () => {
    const lists: string[] = [];
    const module: CreateApplication = () => ({
      async sip(request) {
        request.respond({ status: 180 });
        await sleep(listOf(request.session).length === 0 ? 1_500 : 70_000);
        request.session.set('list', [...listOf(request.session), 'a']);
        request.accept();
      },
      resumed: (session) => void lists.push(listOf(session).join('')),
    });
    const cluster = await simulate(module, { store: 'memory', rules });
    const ann = cluster.phone('sip:ann@192.0.2.1');
    const first = ann.call(room);
    await cluster.run(1_400);
    ann.call(room);
    await cluster.run(200);
    cluster.drain(cluster.holderOf(first));
    await cluster.run(1_260);
    const late = ann.call(room);
    await cluster.run(75_000);
    assert.deepEqual([late.status, lists], [200, ['aa', 'aa', 'aaa']]);
  });

  it('keeps the write of every answered call while calls ring at two instances', async (t) => {
    lowerLimits(t, sessionLimits, { handoverPatienceMs: 1_000, ringingPatienceMs: 3_000 });
    let list: string[] = [];
    const module: CreateApplication = () => ({
      async sip(request) {
        const { method, session } = request;
        list = listOf(session);
        if (method === 'MESSAGE') request.respond({ status: 200 });
        if (method !== 'INVITE') return;
        const id = request.header('Subject');
        request.respond({ status: 180 });
        await sleep((Number(id) * 677) % 2_000);
        session.set('list', [...listOf(session), id]);
        request.accept();
      },
      resumed: () => undefined,
    });
    const cluster = await simulate(module, { rules, timing: 'erratic' });
    const ann = cluster.phone('sip:ann@192.0.2.1');
    const place = (id: number) => ann.call(room, { headers: [['Subject', `${id}`]] });
    const calls = [place(0)];
    await cluster.run(500);
    cluster.drain(cluster.holderOf(calls[0]!));
    while (calls.push(place(calls.length)) < 200) await cluster.run(40);
    await cluster.run(5_000);
    await ann.send({ method: 'MESSAGE', uri: room });
    const answered = calls.flatMap(({ status }, id) => (status === 200 ? `${id}` : []));
    assert.deepEqual(
      answered.filter((id) => !list.includes(id)),
      [],
    );
    // Two calls can conflict only until those that were left behind have been answered.
    assert.deepEqual(new Set(calls.slice(150).map(({ status }) => status)), new Set([200]));
  });

  it('fails no call or request at two instances unless they write the same name', async (t) => {
    lowerLimits(t, sessionLimits, { handoverPatienceMs: 1_000, ringingPatienceMs: 3_000 });
    const ids = [...Array(200).keys()];
    let kept: number[] = [];
    const module: CreateApplication = () => ({
      async sip(request) {
        const { method, session } = request;
        const id = Number(request.header('Subject'));
        if (method === 'INVITE') request.respond({ status: 180 });
        await sleep((id * 677) % (method === 'INVITE' ? 2_000 : 200));
        session.set(`${id}`, true);
        kept = ids.filter((it) => session.get(`${it}`));
        if (method === 'INVITE') request.accept();
        else request.respond({ status: 200 });
      },
      resumed: () => undefined,
    });
    const cluster = await simulate(module, { store: 'memory', rules, timing: 'erratic' });
    const ann = cluster.phone('sip:ann@192.0.2.1');
    const send = (id: number) => {
      const headers = [['Subject', `${id}`]];
      return id % 2
        ? ann.send({ method: 'MESSAGE', uri: room, headers })
        : ann.call(room, { headers });
    };
    const sent = [send(0)];
    await cluster.run(500);
    cluster.drain(cluster.holderOf(sent[0]));
    while (sent.push(send(sent.length)) < ids.length) await cluster.run(40);
    await cluster.run(5_000);
    await send(1);
    for (const each of sent) assert.equal((await each).status, 200);
    assert.deepEqual(kept, ids);
  });

  it('answers a call itself after the callee has not answered', async () => {
    const module: CreateApplication = () => ({
      async sip(request) {
        await request.connect({ uri, ringMs: 1_000 });
        request.accept();
      },
    });
    const cluster = await simulate(module);
    cluster.phone(uri).whenCalled = 'ring';
    const call = cluster.phone('sip:ann@192.0.2.1').call(room);
    await cluster.run(2_000);
    assert.equal(call.status, 200);
  });

  it('calls both parties for which it has used one object', async () => {
    const other = 'sip:cy@192.0.2.3';
    const module: CreateApplication = (context) => ({
      sip(request) {
        const options = { uri, session: request.accept().session };
        for (options.uri of [uri, other]) void context.call(options);
      },
    });
    const cluster = await simulate(module);
    const phones = [cluster.phone(uri), cluster.phone(other)];
    cluster.phone('sip:ann@192.0.2.1').call(room);
    await cluster.run(500);
    assert.deepEqual(
      phones.map(({ calls }) => calls.length),
      [1, 1],
    );
  });

  it('sends a 2xx as it was given, and before its next request', async () => {
    const module: CreateApplication = (context) => ({
      sip(request) {
        const headers = [['Expires', 60]] as unknown as [string, string][];
        request.session.set('state', 'on');
        request.respond({ status: 200, headers });
        headers.length = 0;
        void context.send({ method: 'NOTIFY', uri });
      },
    });
    const cluster = new SimulatedCluster(
      { seed: 1, sprayer: 'per-packet', peers: 2, config: moduleConfig },
      hostModule(module, () => undefined),
    );
    const time = new VirtualTime(cluster.clock);
    await time.run(100);
    cluster.phone().single('MESSAGE', []);
    await time.run(100);
    const [response, next] = cluster.trace.hops.filter(({ from }) => from.endsWith('-app'));
    assert.deepEqual(
      [response?.message?.header('Expires'), next?.message?.method],
      ['60', 'NOTIFY'],
    );
  });

  /** Drains a session in which a call always rings, for `handoverPatienceMs`. */
  async function busyRoom(isAccepted: boolean) {
    const module: CreateApplication = () => ({
      async sip(request) {
        const { method, session } = request;
        if (method === 'INVITE') await (isAccepted ? request.accept() : request).connect({ uri });
        if (method !== 'MESSAGE') return;
        await sleep(1_000);
        session.set('list', [...listOf(session), 'a']);
        request.respond({ status: 200 });
      },
      resumed: () => undefined,
    });
    const cluster = await simulate(module, { rules });
    const [ann, bob] = [cluster.phone('sip:ann@192.0.2.1'), cluster.phone(uri)];
    const call = ann.call(room);
    await cluster.run(500);
    bob.whenCalled = 'ring';
    const [first, early] = [cluster.holderOf(call), ann.call(room)];
    cluster.drain(first);
    await cluster.run(2_000);
    const ringing = ann.call(room);
    await cluster.run(500);
    await early.hangUp();
    await cluster.run(sessionLimits.handoverPatienceMs);
    return { cluster, ann, bob, ringing, hasMoved: () => cluster.holderOf(call) !== first };
  }

  it('fails no request when a call is answered at the former primary', async () => {
    const { cluster, ann, bob, ringing, hasMoved } = await busyRoom(false);
    await cluster.run(sessionLimits.ringingPatienceMs);
    assert.ok(hasMoved());
    const message = ann.send({ method: 'MESSAGE', uri: room });
    await cluster.run(100);
    bob.calls.at(-1)!.answer();
    await cluster.run(3_000);
    assert.deepEqual([(await message).status, ringing.status, hasMoved()], [200, 200, true]);
  });

  it('keeps a session with a ringing dialog.connect for ringingPatienceMs', async () => {
    const { cluster, bob, hasMoved } = await busyRoom(true);
    assert.deepEqual([hasMoved(), bob.calls.at(-1)!.state], [false, 'ringing']);
    await cluster.run(sessionLimits.ringingPatienceMs);
    cluster.phone('sip:cy@192.0.2.3').call(room);
    await cluster.run(sessionLimits.handlersMs + 1_000);
    assert.ok(hasMoved());
  });
});

it('a response follows its request around a broken link, although the accepted connection still seems open', async () => {
  const cluster = new SimulatedCluster<HostedModule>(
    { seed: 1, sprayer: 'per-packet', peers: 3, config: moduleConfig },
    hostModule(
      () => ({ sip: (request) => void request.accept() }),
      () => undefined,
    ),
  );
  const time = new VirtualTime(cluster.clock);
  await time.run(100);
  const calls = Array.from({ length: 30 }, () =>
    cluster.phone().call({ uri: 'sip:42@example.com' }),
  );
  for (const call of calls) call.start();
  await time.run(500);
  cluster.cut('p1', 'p2');
  const { links } = cluster.peer('p1').core.world;
  const send = links.sendSipResponse.bind(links);
  let lost = 0;
  links.sendSipResponse = (peer, message) => (peer === 'p2' ? ++lost > 0 : send(peer, message));
  for (const call of calls) call.bye();
  await time.run(2_000);
  assert.ok(cluster.peer('p2').counters.get('sip_slow_links', 'detour') > 0);
  assert.equal(lost, 0);
});
