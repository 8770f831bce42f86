import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { inspect } from 'node:util';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';
import { farEndParameter } from '../../../src/proxy/sip-proxy/flows/far-end.ts';
import { dialogToken, pathToken } from '../../../src/proxy/sip-proxy/flows/flow-token.ts';
import { remoteAddressOf } from '../../../src/sessions/module/dialogs/remote-address.ts';
import type { DialogRecord } from '../../../src/sessions/module/dialogs/stored-dialog.ts';
import type { Dialog } from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { AnsweredCalls, ownPort, portOf, sdp, type Party } from './answered-calls.ts';
import { settled, words, type FarEnd } from './far-end.ts';

const uri = 'sip:bob@b.example';
const own = { body: sdp(ownPort) };

async function failedOver(end: FarEnd): Promise<[FarEnd, ...Dialog[]]> {
  const next = await end.failOver();
  return [next, ...next.resumed[0]!.dialogs];
}

/** Returns the result of a promise, or `pending`. */
async function stateOf<Value>(promise: Promise<Value>): Promise<Value | 'pending'> {
  return Promise.race([promise, settled().then(() => 'pending' as const)]);
}

/** Bridges a call to a new one, which has the port 5000 and whose INVITE is returned. */
async function connect({ end }: AnsweredCalls, { dialog }: Party) {
  const result = dialog.connect({ uri, keep: 'caller' });
  const invite = end.request('INVITE');
  await end.answer(invite, 200, { body: sdp(5000) });
  return { result, invite, reinvite: end.request('INVITE') };
}

describe('Who answers a hold', () => {
  async function answererOf(calls: AnsweredCalls, ann: Party): Promise<string> {
    const [response] = await ann.send('INVITE', { body: sdp(4002, 'a=sendonly\r\n') });
    if (response === undefined) calls.incoming.pop()!.accept(own);
    await ann.send('ACK');
    return response === undefined ? 'module' : 'peer';
  }

  for (const method of ['INVITE', 'UPDATE'])
    it(`is the module once its offer in ${method} has been accepted`, async () => {
      const calls = await AnsweredCalls.with();
      const ann = await calls.establish('ann', 4000, '');
      for (const [status, answerer] of [[488, 'peer'], [200, 'module']] as const) {
        void ann.dialog.send({ method, ...own });
        await calls.end.answer(calls.end.requests().at(-1)!, status, { body: sdp(4000) });
        assert.equal(await answererOf(calls, ann), answerer);
      }
    });

  it('is nobody while the offer of the module is open', async () => {
    const calls = await AnsweredCalls.with();
    const ann = await calls.establish('ann', 4000, '');
    void ann.dialog.send({ method: 'INVITE', ...own });
    assert.deepEqual(words(await ann.send('INVITE', { body: sdp(4002) })), ['491']);
  });

  it('stays the module after it has answered one re-INVITE without a body', async () => {
    const calls = await AnsweredCalls.with();
    const ann = await calls.establish('ann', 4000);
    await ann.send('INVITE', { body: sdp(4002) });
    calls.incoming.pop()!.accept();
    await ann.send('ACK');
    assert.equal(await answererOf(calls, ann), 'module');
  });

  it('is the peer after a partner has left, until the listener of onBridge has made an offer', async () => {
    const calls = await AnsweredCalls.with();
    const ann = await calls.establish('ann', 4000);
    const { result, invite, reinvite } = await connect(calls, ann);
    await calls.end.answer(reinvite, 200, { body: sdp(4000) });
    assert.deepEqual(ann.partners, [(await result).dialog]);
    ann.dialog.onBridge(() => assert.fail('a listener fails'));
    ann.dialog.onBridge(() => void ann.dialog.send({ method: 'INVITE', ...own }));
    calls.end.requests();
    await calls.end.sendBack(invite, 'BYE');
    await calls.respond([`INVITE ann ${ownPort}`], 200, 4000);
    assert.deepEqual(ann.partners.slice(1), [undefined]);
    assert.equal(calls.count('handler-error'), 1);
    assert.equal(await answererOf(calls, ann), 'module');
  });

  it('is the peer after a connect has replaced the SDP and then failed', async () => {
    const calls = await AnsweredCalls.with();
    const ann = await calls.establish('ann', 4000);
    const { result, invite, reinvite } = await connect(calls, ann);
    await calls.end.sendBack(invite, 'BYE');
    await calls.end.answer(reinvite, 200, { body: sdp(4000) });
    assert.deepEqual([(await result).status, ann.partners], [487, [undefined]]);
    assert.equal(await answererOf(calls, ann), 'peer');
  });

  it('is the new partner, whose media a waiting offer of the module does not replace', async () => {
    const calls = await AnsweredCalls.with({ relaySdp: (text) => text });
    const ann = await calls.establish('ann', 4000);
    const { reinvite } = await connect(calls, ann);
    const late = ann.dialog.send({ method: 'INVITE', ...own });
    await calls.end.answer(reinvite, 200, { body: sdp(4000) });
    assert.deepEqual(words(calls.end.requests()), ['ACK', 'ACK']);
    assert.equal((await late).status, 487);
  });
});

describe('dialog.remoteSdp', () => {
  it('follows the accepted offers of the phone, and survives a failover', async () => {
    const calls = await AnsweredCalls.with();
    const { dialog, send } = await calls.establish('ann', 4000);
    const ports = [portOf(dialog.remoteSdp)];
    for (const [method, status, port] of [['INVITE', 488, 1], ['UPDATE', 200, 4002]] as const) {
      await send(method, { body: sdp(port) });
      calls.incoming.pop()!.respond({ status, ...own });
      ports.push(portOf(dialog.remoteSdp));
    }
    await send('INVITE', { body: sdp(4004) });
    calls.incoming.pop()!.accept(own);
    ports.push(portOf(dialog.remoteSdp), portOf((await failedOver(calls.end))[1]!.remoteSdp));
    assert.deepEqual(ports, [4000, 4000, 4002, 4004, 4004]);
  });

  it('is the answer in an ACK, also at a new primary, but not in a repeated ACK', async () => {
    const calls = await AnsweredCalls.with();
    const { send } = await calls.accept('ann', {});
    const [next, dialog] = await failedOver(calls.end);
    const port = dialog!.acknowledged().then((isOk) => isOk && portOf(dialog!.remoteSdp));
    assert.equal(await stateOf(port), 'pending');
    await send('ACK', { body: sdp(4000) }, next);
    await send('ACK', { body: sdp(4002) }, next);
    assert.deepEqual([await port, portOf(dialog!.remoteSdp)], [4000, 4000]);
  });

  for (const isEarly of [true, false])
    it(`is the answer in a PRACK ${isEarly ? 'before' : 'after'} accept`, async () => {
      const { end, incoming } = await AnsweredCalls.with();
      await end.send('INVITE', { headers: ['Require: 100rel'] });
      const invite = incoming.pop()!;
      invite.respond({ status: 183, ...own });
      const [ringing] = end.bench.responses();
      const accepted = isEarly ? undefined : invite.accept(own);
      const headers = [`RAck: ${ringing!.header('RSeq')} 1 INVITE`];
      await end.send('PRACK', { toTag: ringing!.toTag, cseq: 2, headers, body: sdp(4000) });
      incoming.pop()?.respond({ status: 200 });
      assert.equal(portOf((accepted ?? invite.accept(own)).remoteSdp), 4000);
    });

  it('is the answer to an offer of the module, even if only a provisional response has it', async () => {
    const { end } = await AnsweredCalls.with();
    const placed = end.context.call({ uri, ...own });
    await settled();
    const invite = end.request('INVITE');
    await end.answer(invite, 183, { body: sdp(5000) });
    await end.answer(invite, 183, { body: sdp(1), toTag: 'fork' });
    await end.answer(invite, 200);
    const dialog = (await placed).dialog!;
    const ports = [portOf(dialog.remoteSdp)];
    for (const [method, status, port] of [['INVITE', 200, 5002], ['UPDATE', 200, 5004], ['INVITE', 488, 1]] as const) {
      const sent = dialog.send({ method, ...own }).then(() => ports.push(portOf(dialog.remoteSdp)));
      await end.answer(end.requests().at(-1)!, status, { body: sdp(port) });
      await sent;
    }
    assert.deepEqual(ports, [5000, 5002, 5004, 5004]);
  });

  it('is kept for both legs of a bridge', async () => {
    const { end, incoming } = await AnsweredCalls.with();
    await end.send('INVITE');
    const result = incoming.pop()!.connect({ uri });
    const invite = end.request('INVITE');
    await end.answer(invite, 200, { body: sdp(5000) });
    await end.send('ACK', { toTag: end.bench.responses()[0]!.toTag, body: sdp(4000) });
    const callee = (await result).dialog!;
    const ports = (): unknown[] => [callee.partner!, callee].map((leg) => portOf(leg.remoteSdp));
    assert.deepEqual(ports(), [4000, 5000]);
    await end.sendBack(invite, 'INVITE', { body: sdp(5002) });
    await end.answer(end.requests().at(-1)!, 200, { body: sdp(4002) });
    assert.deepEqual(ports(), [4002, 5002]);
  });

  it('is only the SDP of a multipart body, and is not printed', async () => {
    const calls = await AnsweredCalls.with();
    const secret = sdp(4000, 'a=crypto:SECRET\r\n');
    const body = `--b\r\nContent-Type: application/sdp\r\n\r\n${secret}\r\n--b\r\n\r\nISUP\r\n--b--`;
    const { dialog, send } = await calls.accept('ann', { body });
    await send('UPDATE', { body });
    assert.equal(dialog.remoteSdp, secret);
    assert.doesNotMatch(inspect(dialog, { depth: 9 }) + JSON.stringify(dialog), /SECRET/);
  });

  it('is not replicated beyond the limit of its session', async () => {
    const calls = await AnsweredCalls.with();
    const body = sdp(4000, `a=x:${'x'.repeat(12_000)}\r\n`);
    const fitting = Math.floor(applicationLimits.replicatedSdpCharactersMax / body.length);
    for (let index = 0; index <= fitting; index++)
      assert.equal((await calls.accept(`call${index}`, { body })).dialog.remoteSdp, body);
    const [, ...dialogs] = await failedOver(calls.end);
    const lengths = dialogs.map(({ remoteSdp }) => remoteSdp?.length);
    assert.deepEqual(lengths, [...Array<number>(fitting).fill(body.length), undefined]);
    assert.ok(calls.count('sdp-not-replicated') > 0);
  });
});

describe('dialog.acknowledged', () => {
  it('waits for the ACK of a re-INVITE, and not for an earlier one', async () => {
    const calls = await AnsweredCalls.with();
    const { dialog, send } = await calls.establish('ann', 4000);
    assert.equal(await dialog.acknowledged(), true);
    await send('INVITE');
    const acknowledged = calls.incoming.pop()!.accept(own).acknowledged();
    await send('ACK', { cseq: 1 });
    assert.equal(await stateOf(acknowledged), 'pending');
    await send('ACK', { body: sdp(4002) });
    assert.deepEqual([await acknowledged, portOf(dialog.remoteSdp)], [true, 4002]);
  });

  it('yields false if the ACK never comes', async () => {
    const calls = await AnsweredCalls.with();
    const { dialog } = await calls.accept('ann', { body: sdp(4000) });
    const acknowledged = dialog.acknowledged();
    await calls.end.advance(32_000);
    assert.deepEqual([await acknowledged, await dialog.acknowledged()], [false, false]);
  });
});

describe('dialog.signal', () => {
  const ends: Record<string, (calls: AnsweredCalls, party: Party) => unknown> = {
    'the phone hangs up': (_, { send }) => send('BYE'),
    'the BYE of the module leaves': (_, { dialog }) => void dialog.end(),
    'the peer stops': ({ end }) => end.bench.host.stop(),
  };
  for (const [name, end] of Object.entries(ends))
    for (const isReadEarly of [true, false])
      it(`aborts when ${name}, and is first read ${isReadEarly ? 'before' : 'after'} that`, async () => {
        const calls = await AnsweredCalls.with();
        const ann = await calls.establish('ann', 4000);
        const early = isReadEarly ? ann.dialog.signal : undefined;
        assert.notEqual(early?.aborted, true);
        await end(calls, ann);
        assert.equal(((early ?? ann.dialog.signal).reason as Error).name, 'AbortError');
        ann.dialog.set('step', 1);
        assert.equal(ann.dialog.get('step'), undefined);
      });
});

describe('The values of a dialog', () => {
  it('are copies, and survive a failover', async () => {
    const calls = await AnsweredCalls.with();
    const { dialog } = await calls.establish('ann', 4000);
    const keys = ['1'];
    for (const name of ['keys', '__proto__', 'gone']) dialog.set(name, keys);
    dialog.set('gone', undefined);
    keys.push('2');
    dialog.get<string[]>('keys')!.push('3');
    for (const each of [dialog, (await failedOver(calls.end))[1]!])
      assert.deepEqual(
        ['keys', '__proto__', 'gone', 'toString'].map((name) => each.get(name)),
        [['1'], ['1'], undefined, undefined],
      );
  });

  it('are limited together, and must be JSON', async () => {
    const calls = await AnsweredCalls.with();
    const { dialog } = await calls.establish('ann', 4000);
    const half = 'x'.repeat(applicationLimits.dialogValueCharactersMax / 2);
    dialog.set('a', half);
    assert.throws(() => dialog.set('b', half), RangeError);
    assert.throws(() => dialog.set('b', () => 1), TypeError);
    assert.deepEqual([dialog.get('b'), calls.count('dialog-value-limit')], [undefined, 1]);
  });
});

describe('The address of a callee', () => {
  const stamper = new Stamper([{ id: 'k1', secret: Buffer.alloc(16) }]);
  const flow = 'u0!198.51.100.7!5070';
  const source = { transport: 'UDP', address: '198.51.100.7', port: 5070 } as const;
  const farEnd = (tag: string): string => farEndParameter({ source }, { callId: 'c', tag }, stamper);
  const token = dialogToken('a', flow, 'c', stamper);
  const cases: Record<string, [route: string, isTrusted: boolean]> = {
    'the token of its call': [`${token}@x;lr`, true],
    'the signed source of its response': [`x;lr${farEnd('phone')}`, true],
    'a changed token': [`${token.replace('100.7', '100.8')}@x;lr`, false],
    'the token of another call': [`${dialogToken('a', flow, 'd', stamper)}@x;lr`, false],
    'the token of a Path': [`${pathToken('a', flow, stamper)}@x;lr`, false],
    'the source of another fork': [`x;lr${farEnd('fork')}`, false],
  };
  for (const [name, [route, isTrusted]] of Object.entries(cases))
    it(`${isTrusted ? 'comes' : 'does not come'} from ${name}`, () => {
      const state = { callId: 'c', remoteTag: 'phone', routes: [`<sip:${route}>`] };
      const address = remoteAddressOf({ state, isCaller: false } as DialogRecord, stamper);
      assert.equal(address, isTrusted ? source.address : undefined);
    });
});
