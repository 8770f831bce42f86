import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication, Dialog, Session } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import type { Call } from '../../src/testing/interface.ts';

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
  for (const seed of [1, 2, 3])
    it(`at each step leaves both calls up, and can be repeated, seed ${seed}`, async () => {
      const steps = new Set<string>();
      for (let delayMs = 0, isDone = false; !isDone; delayMs += seed === 1 ? 3 : 12) {
        const cluster = await simulate(joining, { seed, rules, timing: seed === 1 ? 'steady' : 'erratic' });
        const [ann, bob] = ['ann@192.0.2.1', 'bob@192.0.2.2'].map((it) => cluster.phone(`sip:${it}`).call(room)) as [Call, Call];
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
            .map((invite) => requests.find((it) => it.header('CSeq') === invite.header('CSeq')!.replace('INVITE', 'ACK'))),
        );
        assert.ok(offerless.every((ack) => ack !== undefined && ack.body.length > 0), label);
        await ann.hangUp();
        await cluster.run(1_000);
        assert.equal(bob.state, 'ended', label);
        assert.deepEqual(cluster.logs.filter(({ level }) => level === 'error'), []);
      }
      assert.ok(steps.size >= 4, [...steps].join('\n'));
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
    const cluster = await simulate(module, { store });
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
        assert.deepEqual([dialogs.at(-1)!.get('invites'), dialogs.at(-1)!.remoteSdp], [invites, sdp(4000)]);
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
