import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { EmbeddedApplication } from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { statuses } from './embedded-bench.ts';
import { FarEnd, settled, words, type AnswerParts } from './far-end.ts';

const uri = 'sip:bob@b.example';
const sdp = (port: number): string =>
  `v=0\r\no=- ${port} 1 IN IP4 192.0.2.1\r\nm=audio ${port} RTP/AVP 0\r\n`;
const contact = ['Contact', '<sip:phone@192.0.2.9>'] as const;
const reliable = (rseq: number, body = ''): AnswerParts => ({
  headers: [contact, ['Require', '100rel'], ['RSeq', String(rseq)]],
  body,
});
const bridge: EmbeddedApplication = {
  async sip(request) {
    if (request.method === 'INVITE') await request.connect({ uri });
  },
};

async function bridged(headers: string[], body = sdp(4000)): Promise<[FarEnd, SipMessage]> {
  const end = await FarEnd.with(bridge);
  await end.send('INVITE', { headers, body });
  return [end, end.request('INVITE')];
}

function prack(end: FarEnd, early: SipMessage | undefined, body = ''): Promise<SipMessage[]> {
  const headers = [`RAck: ${early?.header('RSeq')} 1 INVITE`];
  return end.send('PRACK', { toTag: early?.toTag, cseq: 2, headers, body });
}

describe('reliable provisional responses', () => {
  it('are acknowledged for a caller without PRACK, whose 200 gets their SDP', async () => {
    const [end, invite] = await bridged([]);
    await end.answer(invite, 183, reliable(7, sdp(5000)));
    await end.answer(invite, 183, reliable(7, sdp(5000)));
    const sent = end.request('PRACK');
    assert.deepEqual(
      [sent.header('RAck'), sent.toTag, sent.cseqNumber],
      ['7 1 INVITE', 'phone', 2],
    );
    await end.answer(invite, 200);
    const [early, answer, ...more] = end.bench.responses();
    assert.deepEqual(
      [early?.header('Require'), answer?.body.toString(), more],
      [undefined, sdp(5000), []],
    );
    assert.equal(end.request('ACK').cseqNumber, 1);
    await end.send('BYE', { toTag: answer?.toTag, cseq: 2 });
    assert.equal(end.request('BYE').cseqNumber, 3);
  });

  it('are repeated for a caller that requires them, and delay the 200', async () => {
    const [end, invite] = await bridged(['Require: 100rel']);
    assert.equal(invite.header('Require'), undefined);
    await end.answer(invite, 183, { headers: [contact], body: sdp(5000) });
    await end.answer(invite, 200, { body: sdp(5000) });
    const responses = await end.advance(1_600);
    assert.deepEqual(statuses(responses), [183, 183, 183]);
    const wrong = await end.send('PRACK', {
      toTag: responses[0]?.toTag,
      headers: ['RAck: 0 1 INVITE'],
    });
    assert.deepEqual(statuses(wrong), [481]);
    const after = await prack(end, responses[0]);
    assert.deepEqual(
      after.map((each) => `${each.status} ${each.cseqMethod}`),
      ['200 PRACK', '200 INVITE'],
    );
  });

  it('end both legs if no PRACK arrives, and do not queue without a limit', async () => {
    const [end, invite] = await bridged(['Require: 100rel']);
    for (let sent = 0; sent <= applicationLimits.earlyResponsesMax; sent++)
      await end.answer(invite, 180);
    assert.equal(end.bench.counters.get('application_sip', 'early-response-limit'), 1);
    assert.equal((await end.advance(32_000)).at(-1)?.status, 504);
    end.request('CANCEL');
  });

  it('carry a late offer and its answer, and let UPDATE cross in both directions', async () => {
    const [end, invite] = await bridged(['Supported: 100rel'], '');
    await end.answer(invite, 183, reliable(1, sdp(5000)));
    assert.deepEqual(end.requests(), []);
    const [early] = end.bench.responses();
    assert.deepEqual(statuses(await prack(end, early, sdp(4000))), [200]);
    assert.equal(end.request('PRACK').body.toString(), sdp(4000));
    await end.send('UPDATE', { toTag: early?.toTag, cseq: 3, body: sdp(4002) });
    await end.answer(end.request('UPDATE'), 200, { body: sdp(5002) });
    assert.equal(end.bench.responses()[0]?.body.toString(), sdp(5002));
    await end.sendBack(invite, 'UPDATE', { body: sdp(5004) });
    const update = end.request('UPDATE');
    assert.deepEqual([update.callId, update.body.toString()], ['call@client', sdp(5004)]);
  });

  it('pass an offer in a PRACK on as an UPDATE, and end with an early BYE', async () => {
    const [end, invite] = await bridged(['Supported: 100rel']);
    await end.answer(invite, 183, reliable(1, sdp(5000)));
    end.request('PRACK');
    const [early] = end.bench.responses();
    await prack(end, early, sdp(4002));
    await end.answer(end.request('UPDATE'), 200, { body: sdp(5002) });
    const [answer] = end.bench.responses();
    assert.deepEqual([answer?.cseqMethod, answer?.body.toString()], ['PRACK', sdp(5002)]);
    assert.deepEqual(statuses(await end.send('BYE', { toTag: early?.toTag, cseq: 3 })), [200, 487]);
    end.request('CANCEL');
  });

  it('are sent for a module that rings and accepts', async () => {
    const end = await FarEnd.with({
      sip(request) {
        request.respond({ status: 180 });
        request.accept();
      },
    });
    const [ringing, answer] = await end.send('INVITE', {
      headers: ['Require: 100rel'],
      body: sdp(4000),
    });
    assert.ok(ringing?.header('RSeq') && ringing.header('Contact'));
    assert.deepEqual([answer?.status, statuses(await prack(end, ringing))], [200, [200]]);
  });
});

describe('a callee that sends no response', () => {
  it('is connected if it wakes up before the INVITE times out', async () => {
    const [end, invite] = await bridged([]);
    assert.deepEqual(statuses(await end.advance(31_000)), [100]);
    await end.answer(invite, 200, { body: sdp(5000) });
    assert.deepEqual(statuses(end.bench.responses()), [200]);
  });

  it('is given up after `responseMs`', async () => {
    const end = await FarEnd.with({
      async sip(request) {
        await request.connect({ uri, responseMs: 4_000 });
      },
    });
    await end.send('INVITE', { body: sdp(4000) });
    assert.deepEqual(statuses(await end.advance(3_999)), [100]);
    assert.deepEqual(statuses(await end.advance(1)), [408]);
    assert.equal(end.bench.counters.get('application_sip', 'callee-silent'), 1);
  });
});

describe('a session timer', () => {
  it('is negotiated on each leg, and refreshed there', async () => {
    const [end, first] = await bridged(['Supported: timer', 'Session-Expires: 600']);
    await end.answer(first, 422, { headers: [['Min-SE', '900']] });
    const invite = end.requests().at(-1)!;
    assert.equal(invite.header('Session-Expires'), '900');
    const timer = ['Session-Expires', '900;refresher=uac'] as const;
    await end.answer(invite, 200, { headers: [timer], body: sdp(5000) });
    const [answer] = end.bench.responses();
    assert.deepEqual(
      [answer?.header('Session-Expires'), answer?.header('Require')],
      ['600;refresher=uac', 'timer'],
    );
    const toTag = answer?.toTag;
    await end.send('ACK', { toTag });
    end.request('ACK');
    const headers = ['Supported: timer', 'Session-Expires: 600;refresher=uac'];
    assert.deepEqual(statuses(await end.send('UPDATE', { toTag, cseq: 2, headers })), [200]);
    await end.advanceAlive(450_000);
    const refresh = end.request('INVITE');
    assert.deepEqual(
      [refresh.callId, refresh.header(timer[0]), refresh.body.toString()],
      [invite.callId, timer[1], sdp(4000)],
    );
  });

  it('below 90 s gets 422', async () => {
    const end = await FarEnd.with(bridge);
    const [response] = await end.send('INVITE', { headers: ['k: timer', 'x: 30'] });
    assert.deepEqual([response?.status, response?.header('Min-SE')], [422, '90']);
  });
});

describe('the digest client', () => {
  const credentials = (): { user: string; password: string } => ({
    user: 'ann',
    password: 'secret',
  });
  const challenge = (name: string, realm: string, more = ''): AnswerParts => ({
    headers: [[name, `Digest realm="${realm}", nonce="n", qop="auth"${more}`]],
  });

  it('gives up on a server that always says stale', async () => {
    const end = await FarEnd.with({ credentials });
    const result = end.context.send({ method: 'REGISTER', uri });
    for (let sent = 0; sent <= applicationLimits.retriesMax; sent++) {
      await end.answer(
        end.request('REGISTER'),
        401,
        challenge('WWW-Authenticate', 'a', ', stale=true'),
      );
    }
    assert.deepEqual([(await result).status, end.requests()], [401, []]);
  });

  it('answers two proxies and a server in a row, and counts each nonce', async () => {
    const end = await FarEnd.with({ credentials });
    void end.context.send({ method: 'MESSAGE', uri });
    await end.answer(end.request('MESSAGE'), 407, challenge('Proxy-Authenticate', 'a'));
    await end.answer(end.request('MESSAGE'), 407, challenge('Proxy-Authenticate', 'b'));
    await end.answer(end.request('MESSAGE'), 401, challenge('WWW-Authenticate', 'b'));
    const found = end
      .request('MESSAGE')
      .text.matchAll(/^([\w-]+): Digest.*realm="(\w)".*nc=0+(\d)/gm);
    assert.deepEqual(
      [...found].map((each) => each.slice(1).join(' ')),
      ['Proxy-Authorization a 3', 'Proxy-Authorization b 2', 'Authorization b 1'],
    );
  });

  it('does not resend an INVITE that was cancelled', async () => {
    const end = await FarEnd.with({ credentials });
    const controller = new AbortController();
    void end.context.call({ uri, signal: controller.signal });
    const invite = end.request('INVITE');
    controller.abort();
    await end.answer(invite, 407, challenge('Proxy-Authenticate', 'a'));
    await settled();
    assert.deepEqual(words(end.requests()), ['ACK']);
  });
});

describe('a request for an unknown dialog', () => {
  const modules: Record<string, EmbeddedApplication> = {
    'connects every INVITE': bridge,
    'accepts every INVITE': {
      sip(request) {
        if (request.method === 'INVITE') request.accept();
        else request.respond({ status: request.method === 'OPTIONS' ? 200 : 405 });
      },
    },
  };
  for (const [name, module] of Object.entries(modules)) {
    it(`gets 481 from a module that ${name}`, async () => {
      const end = await FarEnd.with(module);
      for (const method of ['INVITE', 'BYE', 'OPTIONS', 'UPDATE', 'PRACK']) {
        const prompt = await end.send(method, { toTag: 'unknown', callId: method });
        const responses = [...prompt, ...(await end.advance(applicationLimits.unknownDialogMs))];
        assert.deepEqual(
          statuses(responses.filter(({ callId }) => callId === method).slice(0, 1)),
          [481],
          method,
        );
      }
      assert.deepEqual([end.bench.logs, end.requests()], [[], []]);
    });
  }

  it('gets the response that the module sends from a callback', async () => {
    const end: FarEnd = await FarEnd.with({
      sip: (request) => void end.bench.time.schedule(500, () => request.respond({ status: 200 })),
    });
    assert.deepEqual(await end.send('INFO', { toTag: 'in-the-database' }), []);
    assert.deepEqual(statuses(await end.advance(32_000)), [200]);
  });
});
