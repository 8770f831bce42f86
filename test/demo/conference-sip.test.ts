import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { demoLimits } from '../../src/demo/limits.ts';
import type { SipMessage } from '../../src/protocol/sip/index.ts';
import {
  envelope,
  sipRequest,
  statuses,
  type SipRequestParts,
} from '../sessions/module/embedded-bench.ts';
import { settled, words, type FarEnd } from '../sessions/module/far-end.ts';
import { call, callIds, conference } from './conference-bench.ts';

function media(answer: SipMessage | undefined): string[] {
  return answer!.body
    .toString()
    .split('\r\n')
    .filter((line) => /^[ma]=/.test(line));
}

describe('an INVITE to the conference', () => {
  it('is answered 180 and within 100 ms 200 with Contact, Record-Route and SDP', async () => {
    const end = await conference();
    const [ringing] = await end.send('INVITE', { user: 'room1' });
    const [answer] = await end.advance(100);
    assert.deepEqual(statuses([ringing!, answer!]), [180, 200]);
    for (const response of [ringing!, answer!]) {
      assert.equal(response.header('Contact'), '<sip:room1@cluster.example.com:5060>');
      assert.equal(response.headers('Record-Route').length, 1);
      assert.equal(response.header('X-Served-By'), 'a');
      assert.equal(response.toTag, ringing!.toTag);
    }
    assert.equal(answer!.header('Content-Type'), 'application/sdp');
    assert.ok(media(answer).includes('a=inactive'));
  });

  it('is refused when busy, of an unknown content type, or in want of an extension', async () => {
    const end = await conference();
    const [busy] = await end.send('INVITE', { user: 'busy' });
    assert.equal(busy!.status, 486);
    const headers = ['Content-Type: text/plain'];
    const [type] = await end.send('INVITE', { cseq: 2, body: 'x', headers });
    assert.equal(type!.status, 415);
    assert.equal(type!.header('Accept'), 'application/sdp');
    const [extension] = await end.send('INVITE', { cseq: 3, headers: ['Require: 100rel, timer'] });
    assert.equal(extension!.status, 420);
    assert.equal(extension!.header('Unsupported'), 'timer');
    const later = statuses(await end.advance(1_000));
    assert.ok(later.every((status) => status >= 300));
  });

  it('rings for 30 s at the user ring', async () => {
    const end = await conference();
    assert.deepEqual(statuses(await end.send('INVITE', { user: 'ring' })), [180]);
    assert.deepEqual(statuses(await end.advance(29_999)), []);
    assert.deepEqual(statuses(await end.advance(1)), [480]);
  });

  it('is ended by CANCEL with 487', async () => {
    const end = await conference();
    await end.send('INVITE', { user: 'ring', branch: 'z9hG4bKring' });
    const responses = await end.send('CANCEL', { user: 'ring', branch: 'z9hG4bKring' });
    assert.deepEqual(statuses(responses), [200, 487]);
    assert.ok(responses.every((response) => response.header('X-Served-By') === 'a'));
    await end.send('ACK', { user: 'ring', branch: 'z9hG4bKring', toTag: responses[1]!.toTag });
    assert.deepEqual(await end.advance(60_000), []);
  });

  it('is ended by a CANCEL, too, while the answer waits for copies', async () => {
    const end = await conference();
    end.bench.sessions.isSlow = true;
    await end.send('INVITE', { branch: 'z9hG4bKslow' });
    assert.deepEqual(await end.advance(100), []);
    assert.deepEqual(statuses(await end.send('CANCEL', { branch: 'z9hG4bKslow' })), [200, 487]);
    end.bench.sessions.isSlow = false;
    end.bench.sessions.keep();
    assert.deepEqual(await callIds(end), []);
    assert.deepEqual(end.requests(), []);
  });

  it('that is answered survives a late CANCEL', async () => {
    const end = await conference();
    await end.send('INVITE', { branch: 'z9hG4bKlate' });
    const toTag = (await end.advance(100))[0]!.toTag;
    assert.deepEqual(statuses(await end.send('CANCEL', { branch: 'z9hG4bKlate' })), [200]);
    await end.send('ACK', { toTag });
    assert.deepEqual(await callIds(end), ['call@client']);
  });
});

describe('a reliable provisional answer', () => {
  const parts = { user: 'ring', headers: ['Require: 100rel'], branch: 'z9hG4bKrel' };

  it('is repeated until its PRACK', async () => {
    const end = await conference();
    const [ringing] = await end.send('INVITE', parts);
    assert.equal(ringing!.header('Require'), '100rel');
    const rseq = Number(ringing!.header('RSeq'));
    assert.ok(rseq > 0 && rseq < 2 ** 31);
    assert.deepEqual(statuses(await end.advance(1_500)), [180, 180]);
    const { toTag } = ringing!;
    const prack = async (rack: string): Promise<number[]> => {
      const headers = [`RAck: ${rack}`];
      return statuses(await end.send('PRACK', { user: 'ring', toTag, cseq: 2, headers }));
    };
    assert.deepEqual(await prack(`${rseq + 1} 1 INVITE`), [481]);
    assert.deepEqual(await prack(`${rseq} 2 INVITE`), [481]);
    assert.deepEqual(await prack(`${rseq} 1 UPDATE`), [481]);
    assert.deepEqual(await prack(`${rseq} 1 INVITE`), [200]);
    assert.deepEqual(await prack(`${rseq} 1 INVITE`), [481]);
    assert.deepEqual(statuses(await end.advance(20_000)), []);
  });

  it('comes before the final one, which waits for its PRACK', async () => {
    const end = await conference();
    const [ringing] = await end.send('INVITE', { ...parts, user: '42' });
    assert.deepEqual(statuses(await end.advance(100)), []);
    const headers = [`RAck: ${ringing!.header('RSeq')} 1 INVITE`];
    const { toTag } = ringing!;
    assert.deepEqual(statuses(await end.send('PRACK', { toTag, cseq: 2, headers })), [200, 200]);
    await end.send('ACK', { toTag });
    assert.deepEqual(await end.advance(10_000), []);
  });

  it('that is never acknowledged ends the call with 504', async () => {
    const end = await conference();
    await end.send('INVITE', { ...parts, user: '42' });
    assert.equal(statuses(await end.advance(32_000)).at(-1), 504);
  });

  it('is not made for a caller who only supports it', async () => {
    const end = await conference();
    const [ringing] = await end.send('INVITE', { headers: ['Supported: 100rel'] });
    assert.equal(ringing!.header('RSeq'), undefined);
  });
});

describe('a request while it rings', () => {
  it('BYE ends the INVITE, too', async () => {
    const end = await conference();
    const [ringing] = await end.send('INVITE', { user: 'ring' });
    const responses = await end.send('BYE', { user: 'ring', toTag: ringing!.toTag, cseq: 2 });
    assert.deepEqual(
      responses.map(({ status, cseqMethod }) => `${status} ${cseqMethod}`),
      ['487 INVITE', '200 BYE'],
    );
  });

  it('makes no second offer, and may else be any', async () => {
    const end = await conference();
    const [ringing] = await end.send('INVITE', { user: 'ring' });
    const inDialog = { toTag: ringing!.toTag, cseq: 2 };
    const offer = { ...inDialog, headers: ['Content-Type: application/sdp'], body: 'v=0\r\n' };
    for (const [method, parts, status] of [
      ['INVITE', inDialog, 500],
      ['UPDATE', offer, 500],
      ['UPDATE', inDialog, 200],
      ['INFO', inDialog, 200],
      ['MESSAGE', inDialog, 200],
      ['OPTIONS', inDialog, 200],
      ['PUBLISH', inDialog, 405],
    ] as const) {
      assert.deepEqual(statuses(await end.send(method, parts)), [status], method);
    }
  });
});

describe('a request within a call', () => {
  it('BYE ends it, and gets 200 again if it comes again', async () => {
    const end = await conference();
    const { toTag } = await call(end);
    assert.deepEqual(statuses(await end.send('BYE', { toTag, cseq: 2 })), [200]);
    assert.deepEqual(statuses(await end.send('BYE', { toTag, cseq: 3 })), [200]);
    await end.advance(40_000);
    assert.deepEqual(statuses(await end.send('BYE', { toTag, cseq: 4 })), [481]);
  });

  it('INVITE, UPDATE, INFO, MESSAGE and OPTIONS are answered 200', async () => {
    const end = await conference();
    const { toTag } = await call(end);
    for (const method of ['INVITE', 'UPDATE', 'INFO', 'MESSAGE', 'OPTIONS']) {
      const [answer] = await end.send(method, { toTag, cseq: 4 });
      assert.deepEqual([answer!.status, answer!.header('X-Served-By')], [200, 'a'], method);
    }
  });

  it('of an unknown dialog is answered 481', async () => {
    const end = await conference();
    const { toTag } = await call(end);
    const methods = ['BYE', 'INVITE', 'UPDATE', 'PRACK', 'INFO', 'MESSAGE', 'OPTIONS', 'SUBSCRIBE'];
    for (const method of methods) {
      const headers = ['Event: conference'];
      for (const other of [{ toTag: 'x' }, { toTag, callId: 'x' }, { toTag, fromTag: 'x' }]) {
        const refused = await end.send(method, { ...other, headers, cseq: 9 });
        assert.deepEqual(statuses(refused), [481], method);
      }
    }
    assert.deepEqual(await end.send('ACK', { toTag: 'x' }), []);
  });
});

describe('the participants of a conference', () => {
  it('are those whose requests have its key', async () => {
    const end = await conference();
    await call(end, { callId: 'one' });
    const keyDigest = 'B'.repeat(22);
    const request = sipRequest('INVITE', { callId: 'two', headers: ['Contact: <sip:b@h>'] });
    end.bench.host.deliverSip(request, { ...envelope, keyDigest });
    await end.advance(100);
    assert.deepEqual(await callIds(end), ['one']);
    assert.deepEqual(await callIds(end, keyDigest), ['two']);
  });

  it('come with the answer and leave with the BYE', async () => {
    const end = await conference();
    await end.send('INVITE');
    assert.deepEqual(await callIds(end), []);
    const { toTag } = (await end.advance(100))[0]!;
    assert.deepEqual(await callIds(end), ['call@client']);
    await end.send('BYE', { toTag, cseq: 2 });
    assert.deepEqual(await callIds(end), []);
  });

  it('are hung up when they never acknowledge, and after four hours', async () => {
    const end = await conference();
    await call(end, { callId: 'acknowledged' });
    await end.send('INVITE', { callId: 'silent' });
    await end.advance(100);
    await end.advance(31_000);
    assert.deepEqual(await callIds(end), ['acknowledged', 'silent']);
    await end.advance(3_000);
    assert.deepEqual(await callIds(end), ['acknowledged']);
    await end.answer(end.requests()[0]!, 200);
    await end.advanceAlive(demoLimits.callMsMax - 40_000);
    assert.deepEqual(end.requests(), []);
    await end.advanceAlive(30_000);
    const bye = end.requests()[0]!;
    assert.deepEqual([bye.method, bye.callId], ['BYE', 'acknowledged']);
    await end.answer(bye, 200);
    assert.deepEqual(await callIds(end), []);
    await end.advance(1_000_000);
    assert.equal(end.bench.time.pending, 0, 'nothing is swept when nothing is kept');
  });

  it('outlive their instance', async () => {
    const end = await conference();
    const { toTag } = await call(end);
    await end.advanceAlive(3_600_000);
    const failoverTarget = await conference();
    failoverTarget.bench.time.advance(3_600_000);
    failoverTarget.bench.sessions.resume(end.bench.sessions);
    await call(failoverTarget, { callId: 'later' });
    assert.deepEqual(await callIds(failoverTarget), ['call@client', 'later']);
    await failoverTarget.advanceAlive(demoLimits.callMsMax - 3_600_000);
    assert.deepEqual(await callIds(failoverTarget), ['later'], 'four hours count from the answer');
    assert.equal(failoverTarget.requests()[0]?.method, 'BYE');
    assert.deepEqual(statuses(await failoverTarget.send('BYE', { toTag, cseq: 2 })), [200]);
  });
});

describe('a subscription to a conference', () => {
  const headers = ['o: conference;id=1', 'Expires: 600'];

  /** The one NOTIFY since the last call, answered: who it names, and its version. */
  async function told(end: FarEnd): Promise<{ users: string[]; version: number }> {
    await end.advance(100);
    const notify = end.request('NOTIFY');
    assert.equal(notify.header('Event'), 'conference;id=1');
    assert.equal(notify.header('Content-Type'), 'application/conference-info+xml');
    assert.match(notify.header('Subscription-State') ?? '', /^active;expires=\d+$/);
    await end.answer(notify, 200);
    const text = notify.body.toString();
    assert.match(text, / entity="sip:42@cluster\.example\.com:5060" state="full"/);
    const users = [...text.matchAll(/<user entity="([^"]*)"/g)].map(([, user]) => user!);
    assert.match(text, new RegExp(`<user-count>${users.length}</user-count>`));
    return { users, version: Number(/ version="(\d+)"/.exec(text)?.[1]) };
  }

  it('is told who is there at once, and with each change', async () => {
    const end = await conference();
    const [granted] = await end.send('SUBSCRIBE', { callId: 'watch', headers });
    assert.deepEqual([granted!.status, granted!.header('Expires')], [200, '600']);
    assert.deepEqual(await told(end), { users: [], version: 1 });
    const { toTag } = await call(end);
    assert.deepEqual(await told(end), { users: ['sip:ann@example.com'], version: 2 });
    const again = { callId: 'watch', toTag: granted!.toTag, cseq: 2, headers };
    assert.deepEqual(statuses(await end.send('SUBSCRIBE', again)), [200]);
    assert.equal((await told(end)).version, 3);
    await end.send('BYE', { toTag, cseq: 2 });
    assert.deepEqual(await told(end), { users: [], version: 4 });
    await end.send('SUBSCRIBE', {
      ...again,
      cseq: 3,
      headers: ['Event: conference', 'Expires: 0'],
    });
    await end.answer(end.request('NOTIFY'), 200);
    await call(end, { callId: 'unseen' });
    assert.deepEqual(end.requests(), []);
  });

  it('goes on at another instance', async () => {
    const end = await conference();
    await end.send('SUBSCRIBE', { callId: 'watch', headers });
    await told(end);
    const failoverTarget = await conference();
    failoverTarget.bench.sessions.resume(end.bench.sessions);
    await call(failoverTarget);
    assert.equal((await told(failoverTarget)).version, 2);
  });

  it('is told of two phones of one user as of one user, and nothing of a caller is markup', async () => {
    const end = await conference();
    await call(end, { callId: 'one' });
    await call(end, { callId: 'two' });
    const from = `From: <sip:"'&@h>;tag=odd`;
    const odd = sipRequest('INVITE', { callId: 'odd', headers: ['Contact: <sip:a@h>'] });
    end.bench.deliver(Buffer.from(odd.toString().replace(/^From: .*$/m, from)));
    await end.advance(100);
    await end.send('SUBSCRIBE', { callId: 'watch', headers });
    await end.advance(100);
    const text = end.request('NOTIFY').body.toString();
    assert.deepEqual(text.match(/<user entity="[^"]*"/g), [
      '<user entity="sip:ann@example.com"',
      '<user entity="sip:&#34;&#39;&#38;@h"',
    ]);
    assert.equal(text.match(/<endpoint /g)?.length, 3);
  });

  it('is told of as many as a datagram holds', async () => {
    const end = await conference();
    const count = 40;
    for (let at = 0; at < count; at++) {
      const request = sipRequest('INVITE', { callId: `${at}`, headers: ['Contact: <sip:a@h>'] });
      const from = `From: <sip:${at}${"'".repeat(500)}@h>;tag=caller`;
      end.bench.deliver(Buffer.from(request.toString().replace(/^From: .*$/m, from)));
    }
    await end.advance(100);
    assert.equal((await callIds(end)).length, count);
    await end.send('SUBSCRIBE', { callId: 'watch', headers });
    await end.advance(100);
    const text = end.request('NOTIFY').body.toString();
    assert.match(text, new RegExp(`<user-count>${count}</user-count>`));
    const told = text.match(/<user /g)?.length ?? 0;
    assert.ok(told > 0 && told < count && text.length < demoLimits.noticeBytesMax + 1_000);
  });

  it('for another event, none, or within a call is answered 489', async () => {
    const end = await conference();
    const [refused] = await end.send('SUBSCRIBE', { headers: ['Event: presence'] });
    assert.equal(refused!.status, 489);
    assert.equal(refused!.header('Allow-Events'), 'conference');
    assert.deepEqual(statuses(await end.send('SUBSCRIBE', { cseq: 2 })), [489]);
    const { toTag } = await call(end, { callId: 'call' });
    const within = { callId: 'call', toTag, cseq: 2, headers };
    assert.deepEqual(statuses(await end.send('SUBSCRIBE', within)), [489]);
  });
});

describe('other requests to the demo', () => {
  it('MESSAGE is answered 200 outside a dialog, INFO 481', async () => {
    const end = await conference();
    assert.deepEqual(statuses(await end.send('MESSAGE')), [200]);
    assert.deepEqual(statuses(await end.send('INFO')), [481]);
  });

  it('OPTIONS tells what the demo can do', async () => {
    const end = await conference();
    const [options] = await end.send('OPTIONS');
    assert.equal(options!.status, 200);
    assert.ok(options!.headers('Allow').includes('PRACK'));
    assert.deepEqual(options!.headers('Supported'), ['100rel', 'path']);
    assert.equal(options!.header('Accept'), 'application/sdp');
  });

  it('an unknown method is answered 405 with Allow', async () => {
    const end = await conference();
    const [refused] = await end.send('PUBLISH');
    assert.equal(refused!.status, 405);
    assert.ok(refused!.headers('Allow').includes('INVITE'));
    assert.equal(refused!.header('X-Served-By'), 'a');
  });
});

describe('REGISTER', () => {
  const contacts = (response: SipMessage | undefined): string[] => response!.headers('Contact');
  let cseq = 0;
  /** Each registration of a client has a CSeq of its own (RFC 3261 section 10.2). */
  const send = (end: FarEnd, parts: SipRequestParts = {}): SipMessage[] =>
    end.bench.send('REGISTER', { cseq: ++cseq, ...parts });

  it('echoes bindings with their time left, Contact parameters and Path', async () => {
    const end = await conference();
    const [first] = send(end, {
      headers: [
        'Contact: "A" <sip:a@h;x=1>;expires=60;q=0.5, sip:b@h;+sip.instance="<u>"',
        'Expires: 7200',
        'Path: <sip:edge;lr>, <sip:cluster;lr;bekey=k>',
      ],
    });
    assert.equal(first!.status, 200);
    assert.deepEqual(contacts(first), [
      '<sip:a@h;x=1>;q=0.5;expires=60',
      '<sip:b@h>;+sip.instance="<u>";expires=300',
    ]);
    assert.deepEqual(first!.headers('Path'), ['<sip:edge;lr>', '<sip:cluster;lr;bekey=k>']);
    end.bench.advance(50_000);
    assert.deepEqual(contacts(send(end)[0]), [
      '<sip:a@h;x=1>;q=0.5;expires=10',
      '<sip:b@h>;+sip.instance="<u>";expires=250',
    ]);
    end.bench.advance(10_000);
    assert.equal(contacts(send(end)[0]).length, 1);
    end.bench.advance(600_000);
    assert.deepEqual(contacts(send(end)[0]), []);
    end.bench.advance(60_000);
    assert.equal(end.bench.time.pending, 0);
  });

  it('replaces a binding, removes it by expires=0, and all by *', async () => {
    const end = await conference();
    const register = (...headers: string[]): SipMessage => send(end, { headers })[0]!;
    register('Contact: <sip:a@h>, <sip:b@h>, <sip:c@h>');
    assert.deepEqual(contacts(register('Contact: <sip:a@h>;expires=30')), [
      '<sip:b@h>;expires=300',
      '<sip:c@h>;expires=300',
      '<sip:a@h>;expires=30',
    ]);
    assert.equal(contacts(register('Contact: <sip:b@h>;expires=0')).length, 2);
    assert.equal(register('Contact: *').status, 400);
    assert.equal(register('Contact: *, <sip:a@h>', 'Expires: 0').status, 400);
    assert.deepEqual(contacts(register('Contact: *', 'Expires: 0')), []);
  });

  it('refuses too many bindings and a Contact that cannot be read', async () => {
    const end = await conference();
    const many = Array.from({ length: 11 }, (_, index) => `Contact: <sip:${index}@h>`);
    assert.deepEqual(statuses(send(end, { headers: many })), [403]);
    assert.deepEqual(statuses(send(end, { headers: ['Contact: <sip:a@h'] })), [400]);
  });

  it('keeps users apart', async () => {
    const end = await conference();
    send(end, { user: 'ann', headers: ['Contact: <sip:a@h>'] });
    assert.deepEqual(contacts(send(end, { user: 'bob' })[0]), []);
    assert.equal(contacts(send(end, { user: 'ann' })[0]).length, 1);
  });
});

describe('a stop of the demo', () => {
  it('ends all timers', async () => {
    const end = await conference();
    await end.send('INVITE', { user: 'ring' });
    await call(end, { callId: 'other' });
    await end.bench.host.stop();
    await settled();
    assert.equal(end.bench.time.pending, 0);
    assert.deepEqual(words(await end.advance(60_000)), []);
  });
});
