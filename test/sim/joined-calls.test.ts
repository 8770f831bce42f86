import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication, Dialog, Session } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import type { Call } from '../../src/testing/interface.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { hasAudio } from './site/simulated-engine.ts';
import { Site } from './site/site.ts';

const rules = `<user-centric-rules><sip-rules>
  <request-uri return="match"><match>sip:([^@]+)@</match></request-uri>
</sip-rules></user-centric-rules>`;
const room = 'sip:room@example.com';

function sdp(port: number, rest = ''): string {
  return `v=0\r\no=- 1 ${port} IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\nm=audio ${port} RTP/AVP 0\r\n${rest}`;
}

/** Joins the first two calls of a session after an INFO, and again after a takeover. */
const joining: CreateApplication = () => {
  async function join({ dialogs: [first, second] }: Session): Promise<void> {
    if (first?.get('isWanted') === true && second && !first.partner) await first.join(second);
  }
  return {
    sip(request) {
      const { method, session } = request;
      if (method === 'INVITE') return void request.accept({ body: sdp(1000) });
      if (method !== 'INFO') return;
      for (const dialog of session.dialogs) dialog.set('isWanted', true);
      request.respond({ status: 200 });
      setTimeout(() => void join(session), 100);
    },
    relaySdp: (text) => new Promise((resolve) => setTimeout(() => resolve(text), 10)),
    resumed: (session) => void setTimeout(() => void join(session), 6_000),
  };
};

function stepsOf(...calls: Call[]): string {
  return calls.map(({ requests }) => requests.map(({ method }) => method).join()).join(' | ');
}

describe('A join whose primary is killed', () => {
  for (const seed of [1, 2])
    it(`at each step leaves both calls up, and can be repeated, seed ${seed}`, async () => {
      const steps = new Set<string>();
      for (let delayMs = 0, isDone = false; !isDone; delayMs += seed === 1 ? 5 : 12) {
        const cluster = await simulate(joining, {
          seed,
          rules,
          timing: seed === 1 ? 'steady' : 'erratic',
        });
        const [ann, bob] = ['ann@192.0.2.1', 'bob@192.0.2.2'].map((it) =>
          cluster.phone(`sip:${it}`).call(room),
        ) as [Call, Call];
        await cluster.run(1_000);
        await ann.send({ method: 'INFO' });
        await cluster.run(90 + delayMs);
        const step = stepsOf(ann, bob);
        isDone = step === 'INVITE,ACK | INVITE,ACK';
        steps.add(step);
        cluster.kill(cluster.holderOf(ann));
        await cluster.run(40_000);
        const label = `killed at "${step}" after ${delayMs} ms, and then "${stepsOf(ann, bob)}"`;
        assert.deepEqual([ann.state, bob.state], ['established', 'established'], label);
        // Each 2xx with an offer has had an ACK with an answer.
        const offerless = [ann, bob].flatMap(({ requests }) =>
          requests
            .filter(({ method, body }) => method === 'INVITE' && body.length === 0)
            .map((invite) =>
              requests.find(
                (it) => it.header('CSeq') === invite.header('CSeq')!.replace('INVITE', 'ACK'),
              ),
            ),
        );
        assert.ok(
          offerless.every((ack) => ack !== undefined && ack.body.length > 0),
          label,
        );
        await ann.hangUp();
        await cluster.run(1_000);
        assert.equal(bob.state, 'ended', label);
        assert.deepEqual(
          cluster.logs.filter(({ level }) => level === 'error'),
          [],
        );
      }
      assert.ok(steps.size >= 4, [...steps].join('\n'));
    });
});

describe('A join of two anchored calls', () => {
  for (const transport of ['UDP', 'TCP', 'WS'] as const)
    it(`has audio through the engines, with a caller on ${transport}`, async () => {
      const addresses: unknown[] = [];
      const module: CreateApplication = (context) => ({
        async sip(request) {
          const caller = request.accept({ body: sdp(1000) });
          addresses.push(caller.remoteAddress);
          const { dialog } = await context.call({
            uri: 'sip:desk@192.0.2.60',
            session: caller.session,
          });
          await caller.join(dialog!);
        },
      });
      const site = new Site({
        ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', isEmbedded: true },
        ...{ publicSpread: 'random', serverSpread: 'random', engines: 2, config: moduleConfig() },
        host: (peer) => hostModule(module, () => undefined)(peer as SimulatedPeer<HostedModule>),
      });
      const time = new VirtualTime(site.cluster.clock);
      const phone = site.client('phone', transport, '192.0.2.50:5060');
      const desk = site.client('desk', 'UDP', '192.0.2.60:5060');
      desk.behaviour = () => ({ ringMs: 100 });
      await time.run(1_000);
      const call = phone.call(room);
      await time.run(2_000);
      const [caller, callee] = [[...call.dialogs.values()][0]!, desk.received[0]!];
      assert.ok(hasAudio(site.engines, caller, callee));
      assert.deepEqual(addresses, [transport === 'UDP' ? undefined : '192.0.2.50']);
      callee.hangUp();
      await time.run(2_000);
      assert.deepEqual([caller.state, site.engines.flatMap((it) => it.sessions)], ['ended', []]);
    });
});

describe('A dialog in a cluster', () => {
  async function start(store: 'database' | 'memory') {
    const dialogs: Dialog[] = [];
    const module: CreateApplication = () => ({
      sip(request) {
        if (request.method !== 'INVITE') return;
        const dialog = request.accept({ body: sdp(1000) });
        dialog.set('invites', (dialog.get<number>('invites') ?? 0) + 1);
        dialogs.push(dialog);
      },
      resumed: (session) => void dialogs.push(...session.dialogs),
    });
    const cluster = await simulate(module, { store, ...(store === 'memory' && { rules }) });
    return { cluster, dialogs, phone: cluster.phone('sip:ann@192.0.2.1') };
  }

  for (const store of ['database', 'memory'] as const)
    for (const invites of [1, 2])
      it(`has replicated the value of INVITE ${invites} before its 2xx, with the store ${store}`, async () => {
        const { cluster, dialogs, phone } = await start(store);
        if (store === 'database') cluster.stopDatabase();
        const call = phone.call(room, { body: sdp(4000) });
        while (call.status === undefined) await cluster.run(0.1);
        if (invites > 1) await call.send({ method: 'INVITE', body: sdp(4000) });
        cluster.kill(cluster.holderOf(call));
        await cluster.run(10_000);
        assert.equal(dialogs.length, invites + 1);
        assert.deepEqual(
          [dialogs.at(-1)!.get('invites'), dialogs.at(-1)!.remoteSdp],
          [invites, sdp(4000)],
        );
      });

  it('shows the source of a caller behind NAT, and no address that a caller claims', async () => {
    const { cluster, dialogs, phone } = await start('memory');
    const forged = ['Record-Route', '<sip:fl~a~u0!203.0.113.9!5060~k.x@192.0.2.1;lr>'] as const;
    for (const header of [['Contact', '<sip:ann@10.9.9.9>'] as const, forged]) {
      phone.call(room, { headers: [header] });
      await cluster.run(1_000);
    }
    const [behindNat, forging] = dialogs.map(({ remoteAddress }) => remoteAddress);
    assert.match(behindNat!, /^\d+\.\d+\.\d+\.\d+$/);
    assert.notEqual(behindNat, '10.9.9.9');
    assert.ok(dialogs.length === 2 && [undefined, behindNat].includes(forging));
  });

  it('takes the room of replicated SDP in a full session', async () => {
    const { cluster, dialogs, phone } = await start('memory');
    phone.call(room, { body: sdp(4000, 'a=x:y\r\n'.repeat(1_000)) });
    await cluster.run(1_000);
    const { session } = dialogs[0]!;
    for (const length of [16_000, 300])
      assert.throws(() => {
        for (let index = 0; ; index++) session.set(`${length}-${index}`, 'x'.repeat(length));
      }, RangeError);
    const call = phone.call(room);
    await cluster.run(1_000);
    assert.deepEqual([call.status, session.dialogs.length], [200, 2]);
  });

  it('keeps its SDP if the 2xx to a re-INVITE fails at the output gate', async () => {
    const seen: unknown[] = [];
    let dialog: Dialog | undefined;
    const module: CreateApplication = () => ({
      sip(request) {
        if (request.method !== 'INVITE') return;
        request.session.set('cseq', request.header('CSeq'));
        dialog = request.accept({ body: sdp(1000) });
        seen.push(dialog.remoteSdp);
      },
    });
    const cluster = await simulate(module, { rules });
    const call = cluster.phone('sip:ann@192.0.2.1').call(room, { body: sdp(4000) });
    await cluster.run(1_000);
    cluster.stopDatabase();
    const { status } = await call.send({ method: 'INVITE', body: sdp(4002) });
    assert.deepEqual([status, ...seen, dialog!.remoteSdp], [500, sdp(4000), sdp(4002), sdp(4000)]);
    assert.equal(await dialog!.acknowledged(), true);
  });

  it('survives a drain with an SDP that is too long for its record, and aborts its signal', async () => {
    const { cluster, dialogs, phone } = await start('memory');
    const body = sdp(4000, 'a=x:y\r\n'.repeat(2_000));
    const call = phone.call(room, { body });
    await cluster.run(1_000);
    const { signal, remoteSdp } = dialogs[0]!;
    cluster.drain(cluster.holderOf(call));
    await cluster.run(40_000);
    assert.deepEqual([remoteSdp, signal.aborted, dialogs[1]!.signal.aborted], [body, true, false]);
    assert.equal(await call.hangUp(), 200);
  });
});
