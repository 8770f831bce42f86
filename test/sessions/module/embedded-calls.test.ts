import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { OwnRegistrations } from '../../../src/sessions/module/own-registrations.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import type { CallAnswer, Dialog } from '../../../src/sessions/module/interface.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { envelope, latestBranch } from './embedded-bench.ts';
import { FarEnd, settled, words } from './far-end.ts';

const offer = 'v=0\r\no=a 1 1 IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\nm=audio 4000 RTP/AVP 8\r\n';
const answer = offer.replace('4000', '5000');
const sdp = ['Content-Type', 'application/sdp'] as const;

function bodyOf(message: SipMessage | undefined): string {
  return Buffer.from(message?.body ?? '').toString();
}

/** A call of the module that was taken. */
async function called(end: FarEnd): Promise<{ dialog: Dialog; invite: SipMessage }> {
  const call = end.context.call({ uri: 'sip:bob@phones.example.com' });
  await settled();
  const invite = end.request('INVITE');
  await end.answer(invite, 200);
  const { dialog } = await call;
  assert.ok(dialog);
  end.request('ACK');
  return { dialog, invite };
}

describe('a module that calls', () => {
  it('offers silence, acknowledges and has a dialog', async () => {
    const end = await FarEnd.with();
    const call = end.context.call({
      uri: 'sip:bob@phones.example.com',
      from: '"Ann" <sip:ann@a.example>',
    });
    await settled();
    const invite = end.request('INVITE');
    assert.equal(invite.requestUri, 'sip:bob@phones.example.com');
    assert.match(invite.header('From') ?? '', /^"Ann" <sip:ann@a\.example>;tag=host/);
    assert.equal(invite.header('To'), '<sip:bob@phones.example.com>');
    assert.equal(invite.header('Contact'), '<sip:ann@cluster.example.com:5060>');
    assert.equal(invite.header('Content-Type'), 'application/sdp');
    assert.match(bodyOf(invite), /a=inactive/);
    await end.answer(invite, 180);
    await end.answer(invite, 200, { body: answer, headers: [sdp] });
    const { status, dialog, body } = await call;
    assert.equal(status, 200);
    assert.equal(Buffer.from(body).toString(), answer);
    const ack = end.request('ACK');
    assert.equal(ack.requestUri, 'sip:phone@192.0.2.9');
    assert.equal(ack.cseqNumber, invite.cseqNumber);
    assert.equal(dialog?.remoteUri, 'sip:bob@phones.example.com');
    assert.deepEqual([dialog.method, dialog.isCaller], ['INVITE', false]);
    assert.deepEqual(
      dialog.session.dialogs.map(({ id }) => id),
      [dialog.id],
    );
  });

  it('acknowledges each copy of a 2xx alike, and hangs up on a second phone', async () => {
    const end = await FarEnd.with();
    const { invite } = await called(end);
    await end.answer(invite, 200);
    const first = end.request('ACK');
    await end.answer(invite, 200);
    assert.deepEqual(end.request('ACK').bytes, first.bytes);
    await end.answer(invite, 200, { toTag: 'other', contact: '<sip:other@192.0.2.10>' });
    const [ack, bye] = end.requests();
    assert.deepEqual(words([ack!, bye!]), ['ACK', 'BYE']);
    assert.equal(bye?.requestUri, 'sip:other@192.0.2.10');
  });

  it('hears a refusal as an answer', async () => {
    const end = await FarEnd.with();
    const call = end.context.call({ uri: 'sip:bob@phones.example.com' });
    await settled();
    await end.answer(end.request('INVITE'), 486, { headers: [['Retry-After', '9']] });
    const refusal = await call;
    assert.equal(refusal.status, 486);
    assert.equal(refusal.header('Retry-After'), '9');
    assert.equal(refusal.dialog, undefined);
    end.request('ACK');
  });

  for (const [why, status, giveUp] of [
    [
      'it rings too long',
      408,
      (end: FarEnd) => {
        end.bench.time.advance(20_000);
      },
    ],
    [
      'the module wants no more',
      487,
      (_: FarEnd, abort: AbortController) => {
        abort.abort();
      },
    ],
  ] as const) {
    it(`cancels when ${why}, and ends a call that was taken meanwhile`, async () => {
      const end = await FarEnd.with();
      const abort = new AbortController();
      const { signal } = abort;
      const call = end.context.call({ uri: 'sip:bob@b.example', ringMs: 20_000, signal });
      await settled();
      const invite = end.request('INVITE');
      await end.answer(invite, 180);
      giveUp(end, abort);
      assert.equal((await call).status, status);
      end.request('CANCEL');
      await end.answer(invite, 200);
      assert.deepEqual(words(end.requests()), ['ACK', 'BYE']);
      assert.equal(end.bench.sessions.sessions.size, 0);
    });
  }

  it('calls nobody for a signal that was aborted before', async () => {
    const end = await FarEnd.with();
    const call = end.context.call({ uri: 'sip:bob@b.example', signal: AbortSignal.abort() });
    assert.equal((await call).status, 487);
    assert.deepEqual(end.requests(), []);
  });

  it('answers a challenge, and repeats its credentials in the ACK', async () => {
    const asked: string[] = [];
    const end = await FarEnd.with({
      credentials: (realm, uri) => {
        asked.push(realm, uri);
        return { user: 'ann', password: 'secret' };
      },
    });
    const call = end.context.call({ uri: 'sip:bob@b.example' });
    await settled();
    const first = end.request('INVITE');
    const challenge = ['Proxy-Authenticate', 'Digest realm="b.example", nonce="n1"'] as const;
    await end.answer(first, 407, { headers: [challenge] });
    const [, second] = end.requests();
    assert.ok(second);
    assert.deepEqual([second.callId, second.cseqNumber], [first.callId, first.cseqNumber + 1]);
    assert.match(
      second.header('Proxy-Authorization') ?? '',
      /username="ann".*response="[0-9a-f]{32}"/,
    );
    await end.answer(second, 200);
    assert.equal((await call).status, 200);
    const ack = end.request('ACK');
    assert.equal(ack.cseqNumber, second.cseqNumber);
    assert.equal(ack.header('Proxy-Authorization'), second.header('Proxy-Authorization'));
    assert.deepEqual(asked, ['b.example', 'sip:bob@b.example']);
    // Another phone takes the same call, and is hung up.
    await end.answer(second, 200, { toTag: 'other' });
    const [other, bye] = end.requests();
    assert.deepEqual(words([other!, bye!]), ['ACK', 'BYE']);
    assert.equal(other?.header('Proxy-Authorization'), second.header('Proxy-Authorization'));
  });

  it('registers by itself, with To and From of the binding', async () => {
    const end = await FarEnd.with();
    const sent = end.context.send({
      method: 'REGISTER',
      uri: 'sip:carrier.example',
      from: 'sip:trunk@carrier.example',
      headers: [['Contact', '<sip:trunk@cluster.example.com>']],
    });
    await settled();
    const register = end.request('REGISTER');
    assert.equal(register.header('To'), '<sip:trunk@carrier.example>');
    await end.answer(register, 200, { headers: [['Expires', '60']] });
    assert.equal((await sent).header('Expires'), '60');
  });

  const registration = {
    method: 'REGISTER',
    uri: 'sip:carrier.example',
    from: 'sip:trunk@carrier.example',
    headers: [['Contact', '<sip:trunk@cluster.example.com>']],
    credentials: { user: 'trunk', password: 'secret' },
  } as const;
  const register = (end: FarEnd, changes: object = {}): SipMessage => {
    void end.context.send({ ...registration, ...changes });
    return end.requests()[0];
  };

  it('refreshes and removes a binding with its Call-ID and the next CSeq', async () => {
    const end = await FarEnd.with();
    const first = register(end);
    await end.answer(first, 401, {
      headers: [['WWW-Authenticate', 'Digest realm="r", nonce="n"']],
    });
    const authorized = end.request('REGISTER');
    await end.answer(authorized, 200);
    const refresh = register(end);
    await end.answer(refresh, 200);
    const removal = register(end, {
      from: '"Trunk" <sip:trunk@carrier.example>',
      headers: [['m', '<sip:trunk@cluster.example.com>;expires=0']],
    });
    assert.deepEqual(
      [first, authorized, refresh, removal].map(({ callId, cseqNumber }) => [callId, cseqNumber]),
      [1, 2, 3, 4].map((sequence) => [first.callId, sequence]),
    );
  });

  it('gives other bindings and other methods a Call-ID of their own', async () => {
    const end = await FarEnd.with();
    const sent = [
      {},
      { uri: 'sip:other.example' },
      { from: 'sip:other@carrier.example' },
      { headers: [['Contact', '<sip:other@cluster.example.com>']] },
      { headers: [...registration.headers, ['Route', '<sip:edge.example;lr>']] },
      { method: 'MESSAGE' },
      { method: 'MESSAGE' },
    ].map((changes) => register(end, changes));
    assert.equal(new Set(sent.map(({ callId }) => callId)).size, sent.length);
    assert.ok(sent.every(({ cseqNumber }) => cseqNumber === 1));
  });

  it('forgets the least recently refreshed binding at the limit', (t) => {
    lowerLimits(t, applicationLimits, { ownRegistrationsMax: 100 });
    const counted: string[] = [];
    const registrations = new OwnRegistrations((reason) => counted.push(reason));
    const next = (user: number): number => {
      const address = `<sip:${user}@carrier.example>`;
      const parts = {
        ...registration,
        routes: [],
        from: address,
        to: address,
        callId: 'new',
        sequence: 1,
      };
      return registrations.continued(parts).parts.sequence;
    };
    const { ownRegistrationsMax } = applicationLimits;
    for (let user = 0; user < ownRegistrationsMax; user++) next(user);
    assert.deepEqual([next(0), counted], [2, []]);
    assert.deepEqual([next(ownRegistrationsMax), counted], [1, ['registration-limit']]);
    assert.deepEqual([next(0), next(1)], [3, 1]);
  });

  it('is told 408 when nobody answers', async () => {
    const end = await FarEnd.with();
    const sent = end.context.send({ method: 'OPTIONS', uri: 'sip:b.example' });
    await end.advance(32_000);
    assert.equal((await sent).status, 408);
    assert.ok(end.requests().length > 5);
  });

  it('goes by the Route that it gives', async () => {
    const end = await FarEnd.with();
    const headers = [['Route', '<sip:proxy.example;lr>']] as const;
    void end.context.send({ method: 'MESSAGE', uri: 'sip:b.example', headers, body: 'hi' });
    await settled();
    const message = end.request('MESSAGE');
    assert.deepEqual(message.headers('Route'), ['<sip:proxy.example;lr>']);
    assert.equal(message.header('Content-Type'), 'text/plain;charset=UTF-8');
  });

  for (const [what, request] of [
    ['a URI that is none', { method: 'OPTIONS', uri: 'bob' }],
    ['a URI with a line break', { method: 'OPTIONS', uri: 'sip:b\r\nX: 1@b.example' }],
    ['a From that is none', { method: 'OPTIONS', uri: 'sip:b.example', from: 'bob' }],
    ['an INVITE', { method: 'INVITE', uri: 'sip:b.example' }],
    ['a header of the peer', { method: 'OPTIONS', uri: 'sip:b.example', headers: [['Via', 'x']] }],
    ['a line break', { method: 'OPTIONS', uri: 'sip:b.example', headers: [['A', 'b\r\nC: d']] }],
  ] as const) {
    it(`may not send ${what}`, async () => {
      const end = await FarEnd.with();
      await assert.rejects(end.context.send(request), TypeError);
      assert.deepEqual(end.requests(), []);
    });
  }
});

describe('a dialog of a module', () => {
  it('is hung up', async () => {
    const end = await FarEnd.with();
    const { dialog } = await called(end);
    const over = dialog.end();
    await settled();
    await end.answer(end.request('BYE'), 200);
    await over;
    assert.deepEqual(end.ended, [dialog]);
    assert.deepEqual(dialog.session.dialogs, []);
    await end.advance(40_000);
    assert.equal(end.bench.sessions.sessions.size, 0);
  });

  it('ends with the BYE of the far end, which gets 200 again if it comes again', async () => {
    const end = await FarEnd.with();
    const { dialog, invite } = await called(end);
    assert.deepEqual(words(await end.sendBack(invite, 'BYE')), ['200']);
    assert.deepEqual(end.ended, [dialog]);
    assert.deepEqual(words(await end.sendBack(invite, 'BYE')), ['200']);
    assert.deepEqual(words(await end.sendBack(invite, 'INFO')), ['481']);
    assert.deepEqual(end.ended, [dialog]);
  });

  it('sends requests with rising numbers, and ends when the far end does not know it', async () => {
    const end = await FarEnd.with();
    const { dialog, invite } = await called(end);
    const first = dialog.send({ method: 'INFO', body: 'x' });
    await settled();
    const info = end.request('INFO');
    assert.equal(info.cseqNumber, invite.cseqNumber + 1);
    await end.answer(info, 200);
    assert.equal((await first).status, 200);
    const second = dialog.send({ method: 'INFO' });
    await settled();
    await end.answer(end.request('INFO'), 481);
    assert.equal((await second).status, 481);
    assert.deepEqual(end.ended, [dialog]);
    assert.equal((await dialog.send({ method: 'INFO' })).status, 481);
    assert.deepEqual(end.requests(), []);
  });

  it('shows its module what the peer does not answer', async () => {
    const seen: (string | undefined)[] = [];
    const end = await FarEnd.with({
      sip: (request) => {
        seen.push(request.method, request.dialog?.id);
        request.respond({ status: 200 });
      },
    });
    const { dialog, invite } = await called(end);
    assert.deepEqual(words(await end.sendBack(invite, 'INFO')), ['200']);
    assert.deepEqual(seen, ['INFO', dialog.id]);
  });

  it('answers a refreshed session itself, with silence', async () => {
    const end = await FarEnd.with();
    const { invite } = await called(end);
    const [response] = await end.sendBack(invite, 'INVITE', {
      body: offer,
      headers: ['Content-Type: application/sdp'],
    });
    assert.equal(response?.status, 200);
    assert.match(bodyOf(response), /m=audio 9 RTP\/AVP 8\r\na=inactive/);
    assert.match(response.header('Contact') ?? '', /@cluster\.example\.com:5060>$/);
  });

  for (const isBridged of [false, true])
    it(`${isBridged ? 'keeps' : 'hangs up'} a callee that a former primary has stored ${isBridged ? 'and bridges just afterwards' : 'but not bridged'}`, async () => {
      const former = await FarEnd.with();
      const { dialog } = await called(former);
      const successor = await FarEnd.with();
      successor.bench.sessions.resume(former.bench.sessions);
      void dialog.connect({ uri: 'sip:carol@c.example' });
      await settled();
      const invite = former.request('INVITE');
      await former.answer(invite, 200, { toTag: 'carol', body: offer, headers: [sdp] });
      successor.bench.sessions.merge(former.bench.sessions);
      if (isBridged) {
        await former.answer(former.request('INVITE'), 200, { body: answer, headers: [sdp] });
        successor.bench.sessions.merge(former.bench.sessions);
      }
      await successor.advance(applicationLimits.mergedLegMs);
      const sent = successor.requests().map(({ method, callId }) => [method, callId]);
      assert.deepEqual(sent, isBridged ? [] : [['BYE', invite.callId]]);
    });

  it('is connected with another call, whose offer it answers', async () => {
    const end = await FarEnd.with();
    const { dialog } = await called(end);
    const joined = dialog.connect({ uri: 'sip:carol@c.example' });
    await settled();
    const invite = end.request('INVITE');
    assert.equal(invite.body.length, 0);
    assert.match(invite.header('From') ?? '', /^<sip:bob@phones\.example\.com>;tag=/);
    await end.answer(invite, 200, { toTag: 'carol', body: offer, headers: [sdp] });
    const reinvite = end.request('INVITE');
    assert.match(bodyOf(reinvite), /^o=sailring [^]*^m=audio 4000 /m);
    assert.equal(reinvite.callId, callIdOf(end, dialog));
    await end.answer(reinvite, 200, { body: answer, headers: [sdp] });
    assert.equal((await joined).status, 200);
    const acks = end.requests();
    assert.deepEqual(words(acks), ['ACK', 'ACK']);
    assert.deepEqual(acks.map(bodyOf), ['', answer]);
    // Each of them may hang up now.
    assert.deepEqual(
      words(
        await end.send('BYE', { callId: invite.callId, fromTag: 'carol', toTag: invite.fromTag }),
      ),
      ['200'],
    );
    await end.answer(end.request('BYE'), 200);
    assert.equal(end.ended.length, 2);
  });

  it('is not connected with who refuses its media', async () => {
    const end = await FarEnd.with();
    const { dialog } = await called(end);
    const joined = dialog.connect({ uri: 'sip:carol@c.example' });
    await settled();
    await end.answer(end.request('INVITE'), 200, { toTag: 'carol', body: offer, headers: [sdp] });
    await end.answer(end.request('INVITE'), 488);
    assert.equal((await joined).status, 488);
    const [, ack, bye] = end.requests();
    assert.match(bodyOf(ack), /m=audio 0 /);
    assert.equal(bye?.method, 'BYE');
    assert.equal(end.ended.length, 0);
    await end.answer(bye, 200);
    assert.deepEqual(dialog.session.dialogs, [dialog]);
  });

  it('gives the second call up when it ends', async () => {
    const end = await FarEnd.with();
    const { dialog, invite: first } = await called(end);
    const joined = dialog.connect({ uri: 'sip:carol@c.example' });
    await settled();
    const invite = end.request('INVITE');
    await end.answer(invite, 180);
    await end.sendBack(first, 'BYE');
    end.request('CANCEL');
    assert.equal((await joined).status, 487);
  });
});

/** Call-ID of a dialog, from what its session has. */
function callIdOf(end: FarEnd, dialog: Dialog): string {
  const text = end.bench.sessions.find(dialog.session.key)?.get(`d:${dialog.id}`);
  return (JSON.parse(text ?? '{}') as { state: { callId: string } }).state.callId;
}

describe('an INVITE that a module connects', () => {
  /** A caller whom the module connects with `bob`, perhaps without an offer. */
  async function connecting(body = offer): Promise<{
    end: FarEnd;
    invite: SipMessage;
    answered: Promise<CallAnswer>;
    responses: SipMessage[];
  }> {
    const { promise: answered, resolve } = Promise.withResolvers<CallAnswer>();
    const end = await FarEnd.with({
      async sip(request) {
        resolve(await request.connect({ uri: 'sip:bob@phones.example.com' }));
      },
    });
    const headers = ['Content-Type: application/sdp', 'Supported: 100rel, timer', 'X-Shop: 7'];
    const responses = await end.send('INVITE', { body, headers: body === '' ? [] : headers });
    return { end, invite: end.request('INVITE'), answered, responses };
  }

  it('passes offer, ringing and answer, and each side hangs up on both', async () => {
    const { end, invite, answered, responses } = await connecting();
    assert.deepEqual(responses, []);
    assert.equal(bodyOf(invite), offer);
    assert.equal(invite.header('X-Shop'), '7');
    assert.deepEqual(invite.headers('Supported'), ['timer', '100rel']);
    assert.match(invite.header('From') ?? '', /^"Ann \\"A\\"" <sip:ann@example\.com>;tag=/);
    await end.answer(invite, 183, { body: answer, headers: [sdp] });
    const [early] = end.bench.responses();
    assert.deepEqual([early?.status, bodyOf(early)], [183, answer]);
    await end.answer(invite, 200, { body: answer, headers: [sdp] });
    const [taken] = end.bench.responses();
    assert.deepEqual([taken?.status, bodyOf(taken)], [200, answer]);
    assert.equal(taken?.toTag, early?.toTag);
    end.request('ACK');
    const { dialog } = await answered;
    assert.equal(dialog?.session.dialogs.length, 2);
    await end.send('ACK', { toTag: taken?.toTag });
    assert.deepEqual(words(await end.send('BYE', { toTag: taken?.toTag, cseq: 2 })), ['200']);
    const bye = end.request('BYE');
    assert.equal(bye.callId, invite.callId);
    await end.answer(bye, 200);
    assert.deepEqual(
      end.ended.map(({ isCaller }) => isCaller),
      [true, false],
    );
  });

  it('waits with the ACK for the answer of a caller without an offer', async () => {
    const { end, invite } = await connecting('');
    assert.equal(invite.body.length, 0);
    await end.answer(invite, 200, { body: offer, headers: [sdp] });
    const [taken] = end.bench.responses();
    assert.equal(bodyOf(taken), offer);
    assert.deepEqual(end.requests(), []);
    await end.send('ACK', { toTag: taken?.toTag, body: answer });
    assert.equal(bodyOf(end.request('ACK')), answer);
  });

  it('goes on to another when the first refuses, and gets the last refusal', async () => {
    const end = await FarEnd.with({
      async sip(request) {
        const phone = await request.connect({ uri: 'sip:phone@b.example' });
        if (phone.dialog === undefined) await request.connect({ uri: 'sip:box@b.example' });
      },
    });
    await end.send('INVITE', { body: offer });
    await end.answer(end.request('INVITE'), 486);
    const [ack, second] = end.requests();
    assert.equal(ack?.method, 'ACK');
    assert.deepEqual(end.bench.responses(), []);
    await end.answer(second!, 480, { headers: [['Retry-After', '60']] });
    const [refusal] = end.bench.responses();
    assert.deepEqual([refusal?.status, refusal?.header('Retry-After')], [480, '60']);
  });

  it('is cancelled on both sides', async () => {
    const { end, invite, answered } = await connecting();
    await end.answer(invite, 180);
    end.bench.responses();
    const responses = await end.send('CANCEL', { branch: latestBranch() });
    assert.deepEqual(words(responses), ['200', '487']);
    end.request('CANCEL');
    assert.equal((await answered).status, 487);
    await end.answer(invite, 487);
    assert.deepEqual(words(end.requests()), ['ACK']);
  });

  it('is ended when the CANCEL comes behind the answer of the called', async () => {
    const { end, invite, answered } = await connecting();
    end.bench.sessions.isSlow = true;
    await end.answer(invite, 200, { body: answer, headers: [sdp] });
    assert.deepEqual(end.bench.responses(), [], 'the answer waits for its copies');
    const responses = await end.send('CANCEL', { branch: latestBranch() });
    assert.deepEqual(words(responses), ['200', '487']);
    end.bench.sessions.isSlow = false;
    end.bench.sessions.keep();
    assert.equal((await answered).status, 487);
    assert.deepEqual(words(end.requests()), ['ACK', 'BYE']);
  });

  it('passes what comes in the call, but two INVITEs that cross', async () => {
    const { end, invite } = await connecting();
    await end.answer(invite, 200, { body: answer, headers: [sdp] });
    const toTag = end.bench.responses()[0]?.toTag;
    await end.send('ACK', { toTag });
    end.request('ACK');
    await end.send('INFO', { toTag, cseq: 2, body: 'digit 5' });
    const info = end.request('INFO');
    assert.equal(bodyOf(info), 'digit 5');
    await end.answer(info, 202);
    assert.deepEqual(words(end.bench.responses()), ['202']);
    await end.send('INVITE', {
      toTag,
      cseq: 3,
      body: offer,
      headers: ['Content-Type: application/sdp'],
    });
    const hold = end.request('INVITE');
    assert.equal(hold.callId, invite.callId);
    assert.deepEqual(words(await end.sendBack(invite, 'INVITE', { body: offer })), ['491']);
    await end.answer(hold, 200, { body: answer, headers: [sdp] });
    assert.deepEqual(words(end.bench.responses()), ['200']);
    end.request('ACK');
  });

  it('has one hop less left than the caller gave it, so that circles end', async () => {
    const end = await FarEnd.with({
      async sip(request) {
        await request.connect({ uri: 'sip:bob@b.example' });
      },
    });
    await end.send('INVITE', { headers: ['Max-Forwards: 7'] });
    assert.deepEqual(end.request('INVITE').headers('Max-Forwards'), ['6']);
  });
});

describe('a request that a module accepts', () => {
  it('makes a call, answered with silence once its copies are there', async () => {
    let dialog: Dialog | undefined;
    const end = await FarEnd.with({ sip: (request) => void (dialog = request.accept()) });
    end.bench.sessions.isSlow = true;
    assert.deepEqual(await end.send('INVITE', { body: offer }), []);
    end.bench.sessions.keep();
    const [taken] = end.bench.responses();
    assert.equal(taken?.status, 200);
    assert.match(bodyOf(taken), /a=inactive/);
    end.bench.sessions.isSlow = false;
    // RFC 3261 section 15: not before the ACK.
    void dialog?.end();
    await settled();
    assert.deepEqual(end.requests(), []);
    await end.send('ACK', { toTag: taken.toTag });
    const bye = end.request('BYE');
    assert.equal(bye.requestUri, 'sip:ann@192.0.2.7');
    assert.deepEqual(bye.headers('Route'), ['<sip:cluster.example.com;lr;bekey=k>']);
  });

  it('is hung up when its ACK never comes', async () => {
    const end = await FarEnd.with({ sip: (request) => void request.accept() });
    await end.send('INVITE', { body: offer });
    await end.advance(33_000);
    assert.equal(end.requests()[0]?.method, 'BYE');
  });

  it('makes a subscription that is refreshed, notified and told its end', async () => {
    const end = await FarEnd.with({
      sip(request) {
        const dialog = request.accept({ headers: [['Expires', '60']] });
        void dialog.send({ method: 'NOTIFY', body: 'news' });
      },
    });
    const [taken] = await end.send('SUBSCRIBE', { headers: ['Event: conference', 'Expires: 999'] });
    assert.deepEqual([taken?.status, taken?.header('Expires')], [200, '60']);
    assert.deepEqual(end.requests(), [], 'it could overtake the 200');
    await end.advance(applicationLimits.notifyAfterMs);
    const notify = end.request('NOTIFY');
    assert.deepEqual(
      [notify.header('Event'), notify.header('Subscription-State')],
      ['conference', 'active;expires=60'],
    );
    await end.answer(notify, 200);
    await end.advance(50_000);
    const headers = ['Event: conference', 'Expires: 60'];
    const [again] = await end.send('SUBSCRIBE', { toTag: taken?.toTag, cseq: 2, headers });
    assert.deepEqual([again?.status, again?.header('Expires')], [200, '60']);
    await end.advance(50_000);
    assert.deepEqual(end.requests(), []);
    await end.advance(20_000);
    const [last] = end.requests();
    assert.equal(last?.header('Subscription-State'), 'terminated;reason=timeout');
    await end.answer(last, 200);
    assert.equal(end.ended.length, 1);
  });

  it('has its module tell a subscriber the state with each refresh', async () => {
    const end = await FarEnd.with({
      sip: (request) => void request.accept(),
      refreshed: (dialog) => void dialog.send({ method: 'NOTIFY', body: 'news' }),
    });
    const headers = ['Event: conference', 'Expires: 60'];
    const [taken] = await end.send('SUBSCRIBE', { headers });
    await end.advance(applicationLimits.notifyAfterMs);
    await end.send('SUBSCRIBE', { toTag: taken?.toTag, cseq: 2, headers });
    assert.equal(end.bench.responses().length, 0);
    assert.equal(bodyOf(end.request('NOTIFY')), 'news');
    const over = ['Event: conference', 'Expires: 0'];
    await end.send('SUBSCRIBE', { toTag: taken?.toTag, cseq: 3, headers: over });
    assert.match(end.request('NOTIFY').header('Subscription-State') ?? '', /^terminated/);
  });

  it('needs a Contact', async () => {
    const end = await FarEnd.with({ sip: (request) => void request.accept() });
    end.bench.send('INVITE');
    assert.equal(end.bench.sessions.sessions.size, 0);
    assert.match(end.bench.logs.join(), /no Contact/);
  });
});

describe('what a module keeps', () => {
  it('stays in the session of the key until it is removed, and comes back as a copy', async () => {
    const end = await FarEnd.with({
      sip({ session, method }) {
        const seen = session.get('seen') as string[] | undefined;
        session.set('seen', method === 'MESSAGE' ? [...(seen ?? []), method] : undefined);
      },
    });
    const { keyDigest: key } = envelope;
    await end.send('MESSAGE');
    await end.send('MESSAGE', { cseq: 2 });
    assert.equal(end.bench.sessions.find(key)?.get('v:seen'), '["MESSAGE","MESSAGE"]');
    await end.send('OPTIONS', { cseq: 3 });
    assert.equal(end.bench.sessions.find(key), undefined);
  });

  it('ends two hours after its last request', async () => {
    const end = await FarEnd.with({ sip: ({ session }) => session.set('a', 1) });
    await end.send('MESSAGE');
    await end.advance(7_100_000);
    assert.equal(end.bench.sessions.sessions.size, 1);
    await end.advance(200_000);
    assert.equal(end.bench.sessions.sessions.size, 0);
  });

  it('ends half an hour after its last call, or earlier when others need its room', async () => {
    const end = await FarEnd.with({
      sip(request) {
        request.accept();
        request.session.set('a', 1);
      },
    });
    const { sessions } = end.bench;
    const call = async (callId: string): Promise<void> => {
      const [taken] = await end.send('INVITE', { callId, body: offer });
      const toTag = taken?.toTag;
      const [ended] = await end.send('BYE', { callId, toTag, cseq: 2 });
      assert.equal(ended?.status, 200);
    };
    await call('one');
    await end.advance(1_700_000);
    assert.equal(sessions.sessions.size, 1);
    await end.advance(200_000);
    assert.equal(sessions.sessions.size, 0);
  });

  const otherUses: Record<string, (end: FarEnd) => Promise<unknown>> = {
    'a REGISTER': (end) => end.send('REGISTER', { callId: 'other' }),
    'a subscription': (end) =>
      end.send('SUBSCRIBE', { callId: 'other', headers: ['Event: presence', 'Expires: 0'] }),
    'a web request': (end) => end.bench.fetch('/'),
    'another instance': async (end) => {
      const former = await FarEnd.with({ sip: ({ session }) => session.set('a', 1) });
      await former.send('REGISTER');
      end.bench.sessions.resume(former.bench.sessions);
    },
  };
  for (const [name, store] of Object.entries(otherUses)) {
    it(`ends two hours after its last call if ${name} has stored a value`, async () => {
      const end = await FarEnd.with({
        sip(request) {
          if (request.method === 'INVITE') request.accept();
          else if (request.method === 'SUBSCRIBE') request.accept().session.set('a', 1);
          else request.session.set('a', 1);
        },
        http({ session }) {
          session.set('a', 1);
          return { status: 204 };
        },
      });
      const [taken] = await end.send('INVITE', { body: offer });
      await store(end);
      await end.send('BYE', { toTag: taken?.toTag, cseq: 2 });
      await end.advance(7_100_000);
      assert.equal(end.bench.sessions.sessions.size, 1);
      await end.advance(200_000);
      assert.equal(end.bench.sessions.sessions.size, 0);
    });
  }

  it('is what JSON can say', async () => {
    const errors: unknown[] = [];
    const end = await FarEnd.with({
      sip({ session }) {
        try {
          session.set('a', () => undefined);
        } catch (error) {
          errors.push(error);
        }
      },
    });
    await end.send('MESSAGE');
    assert.ok(errors[0] instanceof TypeError);
  });
});

describe('an instance that takes sessions up', () => {
  interface TakenUp {
    readonly failoverTarget: FarEnd;
    /** To the phone that is called. */
    readonly invite: SipMessage;
    /** The answer to the caller. */
    readonly taken: SipMessage;
    readonly toTag: string;
  }

  /** Returns a new instance that has promoted the replicas of `end`. */
  async function failoverTargetOf(end: FarEnd): Promise<FarEnd> {
    const failoverTarget = await FarEnd.with();
    failoverTarget.bench.sessions.resume(end.bench.sessions);
    await settled();
    return failoverTarget;
  }

  /**
   * A call between two phones through one instance, which then is gone.
   *
   * @param body of the caller's INVITE
   * @param isHeard the caller has acknowledged the answer before
   */
  async function takenUp(isHeard = true, body = offer): Promise<TakenUp> {
    const end = await FarEnd.with({
      async sip(request) {
        await request.connect({ uri: 'sip:bob@b.example' });
      },
    });
    await end.send('INVITE', { body });
    const invite = end.request('INVITE');
    await end.answer(invite, 200, { body: answer, headers: [sdp] });
    const [taken] = end.bench.responses();
    assert.ok(taken);
    const { toTag = '' } = taken;
    if (isHeard) await end.send('ACK', { toTag });
    return { failoverTarget: await failoverTargetOf(end), invite, taken, toTag };
  }

  it('tells its module, and ends the call on both sides', async () => {
    const { failoverTarget, invite, toTag } = await takenUp();
    assert.equal(failoverTarget.resumed[0]?.dialogs.length, 2);
    assert.deepEqual(words(await failoverTarget.send('BYE', { toTag, cseq: 2 })), ['200']);
    const bye = failoverTarget.request('BYE');
    assert.ok(
      bye.cseqNumber > invite.cseqNumber + 100,
      'numbers that may have been used are left out',
    );
    await failoverTarget.answer(bye, 200);
    assert.equal(failoverTarget.ended.length, 2);
  });

  it('acknowledges the 2xx whose ACK was lost, and ends a call that nobody takes', async () => {
    const { failoverTarget, invite } = await takenUp();
    await failoverTarget.answer(invite, 200, { body: answer, headers: [sdp] });
    const ack = failoverTarget.request('ACK');
    assert.equal(ack.cseqNumber, invite.cseqNumber);
    await failoverTarget.answer(invite, 200, { toTag: 'stranger' });
    assert.deepEqual(
      words(failoverTarget.requests()),
      [],
      'who called may live, and hear the next one',
    );
    await failoverTarget.advance(applicationLimits.orphanedMs);
    await failoverTarget.answer(invite, 200, { toTag: 'stranger' });
    assert.deepEqual(words(failoverTarget.requests()), ['ACK', 'BYE']);
  });

  it('makes no second call of an INVITE that comes again', async () => {
    const { failoverTarget } = await takenUp();
    assert.deepEqual(await failoverTarget.send('INVITE', { body: offer }), []);
    assert.deepEqual(words(await failoverTarget.advance(1_000)), []);
    assert.deepEqual(failoverTarget.requests(), []);
    assert.equal(failoverTarget.bench.counters.get('application_sip', 'late-copy'), 1);
  });

  it('answers again until the caller has heard it', async () => {
    const { failoverTarget, taken, toTag } = await takenUp(false);
    const [again] = failoverTarget.bench.responses();
    assert.deepEqual(again?.bytes.toString(), taken.bytes.toString());
    assert.deepEqual(
      words(await failoverTarget.advance(500)),
      ['200'],
      'the first one may be lost',
    );
    const copy = { body: offer, branch: latestBranch() };
    assert.deepEqual(words(await failoverTarget.send('INVITE', copy)), ['200']);
    await failoverTarget.send('ACK', { toTag });
    assert.deepEqual(words(await failoverTarget.advance(40_000)), []);
    assert.deepEqual(failoverTarget.requests(), [], 'the call goes on');
    const next = await failoverTargetOf(failoverTarget);
    assert.deepEqual(next.bench.responses(), [], 'and nobody else answers again');
  });

  it('answers a caller that asks again before others know who has the call', async () => {
    const { failoverTarget: first } = await takenUp(false);
    const failoverTarget = await FarEnd.with();
    failoverTarget.bench.sessions.isSlow = true;
    failoverTarget.bench.sessions.resume(first.bench.sessions);
    assert.deepEqual(failoverTarget.bench.responses(), []);
    const copy = { body: offer, branch: latestBranch() };
    assert.deepEqual(words(await failoverTarget.send('INVITE', copy)), ['200']);
    failoverTarget.bench.sessions.keep();
    assert.deepEqual(words(failoverTarget.bench.responses()), ['200']);
  });

  it('hangs up on both sides where the caller is gone, too', async () => {
    const { failoverTarget, invite } = await takenUp(false);
    await failoverTarget.advance(32_000);
    const byes = failoverTarget.requests();
    assert.deepEqual(words(byes), ['BYE', 'BYE']);
    assert.ok(byes.some(({ callId }) => callId === invite.callId));
  });

  it('waits for no ACK that another holder has got', async () => {
    const { failoverTarget, toTag } = await takenUp(false);
    const other = await failoverTargetOf(failoverTarget);
    await other.send('ACK', { toTag });
    failoverTarget.bench.sessions.merge(other.bench.sessions);
    await failoverTarget.advance(40_000);
    assert.deepEqual(failoverTarget.requests(), []);
  });

  it('has a call no more that another holder has ended', async () => {
    const { failoverTarget, toTag } = await takenUp();
    const other = await failoverTargetOf(failoverTarget);
    await other.send('BYE', { toTag, cseq: 2 });
    await other.answer(other.request('BYE'), 200);
    failoverTarget.bench.sessions.merge(other.bench.sessions);
    assert.deepEqual(
      [other.ended.length, failoverTarget.ended.length],
      [2, 0],
      'each end is told once',
    );
    assert.deepEqual(words(await failoverTarget.send('BYE', { toTag, cseq: 3 })), ['200']);
    assert.deepEqual(failoverTarget.requests(), []);
  });

  it('gives the one that made the offer the answer of the caller', async () => {
    const { failoverTarget, invite, taken, toTag } = await takenUp(false, '');
    assert.equal(bodyOf(taken), answer);
    await failoverTarget.answer(invite, 200, { body: answer, headers: [sdp] });
    assert.deepEqual(failoverTarget.requests(), []);
    await failoverTarget.send('ACK', { toTag, body: offer, headers: [`${sdp[0]}: ${sdp[1]}`] });
    assert.equal(bodyOf(failoverTarget.request('ACK')), offer);
  });

  it('answers again what the module itself has taken', async () => {
    const end = await FarEnd.with({ sip: (request) => void request.accept() });
    const [taken] = await end.send('INVITE', { body: offer });
    const failoverTarget = await failoverTargetOf(end);
    const [again] = failoverTarget.bench.responses();
    assert.equal(again?.bytes.toString(), taken?.bytes.toString());
  });

  it('goes on with hanging up', async () => {
    const end = await FarEnd.with();
    const { dialog } = await called(end);
    void dialog.end();
    await settled();
    const failoverTarget = await FarEnd.with();
    failoverTarget.bench.sessions.resume(end.bench.sessions);
    await settled();
    failoverTarget.request('BYE');
  });
});

describe('a module whose calls all have one routing key', () => {
  it('takes more short calls within 32 s than a session has entries', async (t) => {
    lowerLimits(t, sessionLimits, { entriesMax: 1_024 });
    const end = await FarEnd.with({
      sip: (request) => {
        if (request.method === 'INVITE') request.accept();
      },
    });
    for (let n = 0; n <= sessionLimits.entriesMax; n++) {
      const callId = `short-${n}`;
      const accepted = await end.send('INVITE', { callId });
      const toTag = accepted[0]?.toTag ?? '';
      await end.send('ACK', { callId, toTag });
      const ended = await end.send('BYE', { callId, toTag, cseq: 2 });
      assert.deepEqual(words([...accepted, ...ended]), ['200', '200'], callId);
    }
  });
});
