import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { EmbeddedApplication } from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { AnsweredCalls, portOf, sdp, type Party } from './answered-calls.ts';
import { settled, words } from './far-end.ts';

const ports: Record<string, number> = { ann: 4000, bob: 5000, cat: 6000 };
/** The port of the peer's inactive answer. */
const inactive = 9;

async function start(application?: EmbeddedApplication) {
  const calls = await AnsweredCalls.with(application);
  const ann = await calls.establish('ann', ports.ann!);
  const bob = await calls.establish('bob', ports.bob!);
  const cat = await calls.establish('cat', ports.cat!);
  /** Plays the messages of a successful join. */
  async function exchange(caller: string, callee: string, before: string[] = [], after: string[] = []) {
    await calls.respond([...before, `INVITE ${callee}`], 200, ports[callee]);
    await calls.respond([`INVITE ${caller} ${ports[callee]}`], 200, ports[caller]);
    return calls.expect(`ACK ${caller}`, `ACK ${callee} ${ports[caller]}`, ...after);
  }
  async function join(caller: Party, callee: Party, keep?: 'caller' | 'callee') {
    const result = caller.dialog.join(callee.dialog, keep && { keep });
    await exchange(caller.dialog.callId, callee.dialog.callId);
    assert.equal((await result).status, 200);
  }
  return { calls, end: calls.end, ann, bob, cat, exchange, join };
}

describe('dialog.join', () => {
  it('bridges two calls, whose holds and hang-ups then cross', async () => {
    const { calls, ann, bob, join } = await start();
    await join(ann, bob);
    assert.deepEqual([ann.partners, bob.partners], [[bob.dialog], [ann.dialog]]);
    await bob.send('INVITE', { body: sdp(5002) });
    await calls.respond(['INVITE ann 5002'], 200, 4000);
    await bob.send('BYE');
    await calls.expect('ACK ann', 'BYE ann');
  });

  it('passes the offer and the answer through relaySdp', async () => {
    const seen: string[] = [];
    const { calls, ann, bob } = await start({
      relaySdp(text, { from, type, callId }) {
        seen.push(`${from} ${type} ${callId}`);
        return sdp(portOf(text)! + 1);
      },
    });
    void ann.dialog.join(bob.dialog);
    await calls.respond(['INVITE bob'], 200, 5002);
    await calls.respond(['INVITE ann 5003'], 200, 4002);
    await calls.expect('ACK ann', 'ACK bob 4003');
    assert.deepEqual(seen, ['callee offer ann', 'caller answer ann']);
    assert.deepEqual([portOf(ann.dialog.remoteSdp), portOf(bob.dialog.remoteSdp)], [4002, 5002]);
  });

  it('keeps the leg that `keep` names, and lets only a trusted party assert an identity', async () => {
    const { calls, ann, bob, exchange } = await start();
    void ann.dialog.join(bob.dialog, { keep: 'callee', trusted: 'caller' });
    await exchange('ann', 'bob');
    await ann.send('INFO', { headers: ['P-Asserted-Identity: <sip:1@x>'] });
    assert.ok((await calls.expect('INFO bob'))[0]!.header('P-Asserted-Identity'));
    await ann.send('BYE');
    await calls.expect();
    assert.deepEqual(bob.partners, [ann.dialog, undefined]);
  });

  it('hangs up the former partners, but not the other call', async () => {
    const { ann, bob, cat, join, exchange } = await start();
    await join(bob, cat);
    await join(cat, bob);
    void ann.dialog.join(bob.dialog);
    await exchange('ann', 'bob', [], ['BYE cat']);
  });

  it('rejects calls that cannot be joined', async () => {
    const { end, ann } = await start();
    const placed = end.context.call({ uri: 'sip:dan@d.example' });
    await settled();
    await end.answer(end.request('INVITE'), 200);
    for (const other of [ann.dialog, (await placed).dialog!, undefined!])
      await assert.rejects(ann.dialog.join(other), TypeError);
  });

  it('lets only one of two joins go on, and repeats its offers after 491', async () => {
    const { calls, end, ann, bob, cat } = await start();
    const first = ann.dialog.join(bob.dialog);
    assert.equal((await bob.dialog.join(ann.dialog)).status, 491);
    assert.equal((await cat.dialog.join(bob.dialog)).status, 491);
    await calls.respond(['INVITE bob'], 491);
    await end.advance(2_000);
    await calls.respond(['ACK bob', 'INVITE bob'], 200, 5000);
    assert.deepEqual(words(await bob.send('UPDATE', { body: sdp(1) })), ['491']);
    await calls.respond(['INVITE ann 5000'], 491);
    await end.advance(2_000);
    await calls.respond(['ACK ann', 'INVITE ann 5000'], 200, 4000);
    assert.equal((await first).status, 200);
  });

  it('delays a drain', async () => {
    const { end, ann, bob, exchange } = await start();
    const isBridging = (): boolean => [...end.bench.sessions.activity!.bridging()].length > 0;
    void ann.dialog.join(bob.dialog);
    assert.equal(isBridging(), true);
    await exchange('ann', 'bob');
    assert.equal(isBridging(), false);
  });
});

describe('A join that fails', () => {
  for (const [status, expected] of [[403, 403], [200, 488]] as const)
    it(`changes nothing if the other call responds with ${status} and no offer`, async () => {
      const { calls, ann, bob } = await start();
      const result = ann.dialog.join(bob.dialog);
      await calls.respond(['INVITE bob'], status);
      await calls.expect('ACK bob');
      assert.deepEqual([(await result).status, ann.partners, bob.partners], [expected, [], []]);
    });

  it('answers a rejected offer with inactive media, and tells the module', async () => {
    const { calls, ann, bob } = await start();
    const result = ann.dialog.join(bob.dialog);
    await calls.respond(['INVITE bob'], 200, 5000);
    await calls.respond(['INVITE ann 5000'], 488);
    await calls.expect('ACK ann', `ACK bob ${inactive}`);
    assert.deepEqual([(await result).status, ann.partners, bob.partners], [488, [], [undefined]]);
  });

  it('gives a former bridge its media and its `keep` back', async () => {
    const { calls, ann, bob, cat, join, exchange } = await start();
    await join(cat, bob, 'callee');
    const result = ann.dialog.join(bob.dialog);
    await calls.respond(['INVITE bob'], 200, 5000);
    await calls.respond(['INVITE ann 5000'], 488);
    await exchange('cat', 'bob', ['ACK ann', `ACK bob ${inactive}`]);
    assert.deepEqual([(await result).status, bob.dialog.partner], [488, cat.dialog]);
    await cat.send('BYE');
    await calls.expect();
  });

  it('acknowledges the offer in time if this call is slow, and handles its late answer', async () => {
    const { calls, end, ann, bob } = await start();
    const result = ann.dialog.join(bob.dialog);
    await calls.respond(['INVITE bob'], 200, 5000);
    const [reinvite] = await calls.expect('INVITE ann 5000');
    await end.answer(reinvite!, 100);
    await end.advance(applicationLimits.joinAnswerMs);
    await calls.expect(`ACK bob ${inactive}`);
    assert.deepEqual([(await result).status, calls.count('join-timeout')], [408, 1]);
    await end.answer(reinvite!, 200, { body: sdp(4000) });
    assert.deepEqual([ann.partners, bob.partners], [[undefined], [undefined]]);
  });

  for (const leaver of ['ann', 'bob'] as const)
    for (const step of [0, 1, 2, 3])
      it(`leaves the other call up if ${leaver} hangs up at step ${step}`, async () => {
        const waiting: (() => void)[] = [];
        const { end, ann, bob } = await start({
          relaySdp: (text) => new Promise((resolve) => waiting.push(() => resolve(text))),
        });
        const [gone, other] = leaver === 'ann' ? [ann, bob] : [bob, ann];
        const result = ann.dialog.join(bob.dialog);
        const sent = [];
        for (let at = 0; at < 5; at++) {
          if (at === step) await gone.send('BYE');
          waiting.pop()?.();
          const requests = end.requests();
          sent.push(...requests);
          for (const invite of requests.filter(({ method }) => method === 'INVITE'))
            await end.answer(invite, 200, { body: sdp(ports[invite.callId]!) });
          await settled();
        }
        assert.equal((await result).status, 487);
        assert.deepEqual(ann.dialog.session.dialogs.includes(other.dialog), true);
        const toOther = words(sent.filter(({ callId }) => callId === other.dialog.callId));
        assert.deepEqual(toOther, other.partners.length > 0 ? ['INVITE', 'ACK'] : []);
        assert.equal(other.dialog.partner, undefined);
      });

  it('is cleaned up by a new primary, which restores a former bridge', async () => {
    const { calls, end, ann, bob, cat, join, exchange } = await start();
    await join(cat, bob);
    void ann.dialog.join(bob.dialog);
    const [invite] = await calls.expect('INVITE bob');
    calls.end = await end.failOver();
    await calls.end.answer(invite!, 200, { body: sdp(5000) });
    await calls.expect(`ACK bob ${inactive}`);
    await calls.end.advance(applicationLimits.joinRecoveryMs);
    await exchange('cat', 'bob');
  });
});
