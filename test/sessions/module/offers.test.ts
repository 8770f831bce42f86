import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { EmbeddedSipRequest } from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { FarEnd, settled, words } from './far-end.ts';

const sdp = (port = 4000): string =>
  `v=0\r\no=- 1 ${port} IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\nm=audio ${port} RTP/AVP 8\r\n`;
const body = sdp();
const uri = 'sip:bob@b.example';

/** Returns an incoming call that the module has accepted, and whose ACK the test sends. */
async function accepted(headers: string[] = []) {
  const requests: EmbeddedSipRequest[] = [];
  const end = await FarEnd.with({ sip: (request) => void requests.push(request) });
  await end.send('INVITE', { body, headers });
  const dialog = requests.pop()!.accept({ body });
  const { toTag } = end.bench.responses()[0]!;
  return { end, dialog, toTag, requests, ack: (cseq = 1) => end.send('ACK', { toTag, cseq }) };
}

for (const method of ['INVITE', 'UPDATE']) {
  describe(`An offer of the module in ${method}`, () => {
    const offer = { method, body };

    it('waits for the ACK, and for the previous offer, while other requests pass', async () => {
      const { end, dialog, ack } = await accepted();
      void dialog.send(offer);
      void dialog.send({ method, body: sdp(5000) });
      void dialog.send({ method: 'INFO' });
      end.request('INFO');
      await ack();
      await end.answer(end.request(method), 200, { body });
      const sent = end.requests();
      assert.deepEqual(words(sent), method === 'INVITE' ? ['ACK', method] : [method]);
      assert.match(sent.at(-1)!.body.toString(), /audio 5000/);
    });

    it('waits for the response to a re-INVITE of the phone, and for its ACK', async () => {
      const { end, dialog, ack, toTag, requests } = await accepted();
      await ack();
      await end.send('INVITE', { toTag, cseq: 2, body });
      void dialog.send(offer);
      requests[0]!.respond({ status: 200, body });
      assert.deepEqual(words(end.requests()), []);
      await ack(2);
      end.request(method);
    });

    it('gets 491 if the module leaves the offer of the phone open', async () => {
      const { end, dialog, ack, toTag } = await accepted();
      await ack();
      await end.send('UPDATE', { toTag, cseq: 2, body });
      const result = dialog.send(offer);
      await end.advance(applicationLimits.remoteOfferWaitMs);
      assert.deepEqual(words(end.requests()), []);
      assert.equal((await result).status, 491);
    });

    it('gets 481 and is not sent if the ACK never arrives', async () => {
      const { end, dialog } = await accepted();
      const result = dialog.send(offer);
      await end.advance(32_000);
      end.request('BYE');
      assert.equal((await result).status, 481);
    });

    it('is repeated within 2 s after 491, up to the limit', async () => {
      const { end, dialog, ack } = await accepted();
      await ack();
      const result = dialog.send(offer);
      const sequences = new Set<number>();
      for (
        let sent = end.requests().at(-1);
        sent?.method === method;
        sent = end.requests().at(-1)
      ) {
        sequences.add(sent.cseqNumber);
        await end.answer(sent, 491);
        await end.advance(2_000);
      }
      assert.equal(sequences.size, 1 + applicationLimits.glareRetriesMax);
      assert.equal((await result).status, 491);
    });

    it('waits for our own ACK, and for 2.1 to 4 s after 491 in a call that we have placed', async (t) => {
      const { end, dialog } = await accepted();
      void end.context.call({ uri, session: dialog.session });
      await settled();
      const { sessions } = end.bench;
      const { mock } = t.mock.method(sessions, 'whenReplicated', () => undefined);
      await end.answer(end.request('INVITE'), 200, { body });
      mock.restore();
      void dialog.session.dialogs[1]!.send(offer);
      assert.deepEqual(words(end.requests()), []);
      for (const call of mock.calls)
        Reflect.apply(sessions.whenReplicated.bind(sessions), sessions, call.arguments);
      const sent = end.requests();
      assert.deepEqual(words(sent), ['ACK', method]);
      await end.answer(sent[1]!, 491);
      await end.advance(2_099);
      assert.ok(!words(end.requests()).includes(method));
      await end.advance(1_901);
      assert.equal(end.requests()[0]?.method, method);
    });
  });
}

describe('The offers of a dialog', () => {
  it('are limited, and end with their dialog', async () => {
    const { end, dialog, toTag } = await accepted();
    const send = async (): Promise<number> => (await dialog.send({ method: 'INVITE' })).status;
    const waiting = Array.from({ length: applicationLimits.waitingOffersMax }, send);
    const excess = send();
    await end.send('BYE', { toTag, cseq: 2 });
    assert.deepEqual(words(end.requests()), []);
    assert.equal(await excess, 491);
    assert.deepEqual(new Set(await Promise.all(waiting)), new Set([481]));
  });

  it('repeat a session refresh with the SDP that has been negotiated meanwhile', async () => {
    const headers = ['Supported: timer', 'Session-Expires: 90;refresher=uas', 'Allow: INVITE'];
    const { end, ack, toTag, requests } = await accepted(headers);
    await ack();
    await end.advance(45_000);
    await end.answer(end.request('INVITE'), 491);
    await end.send('INVITE', { toTag, cseq: 2, headers, body: sdp(5000) });
    requests[0]!.accept({ body: sdp(6000) });
    await ack(2);
    await end.advance(2_000);
    assert.match(end.requests().at(-1)!.body.toString(), /audio 6000/);
  });

  it('let a relayed re-INVITE wait for the ACK, and return its 491 to its sender', async () => {
    const end = await FarEnd.with({
      sip: async (it) => {
        await it.connect({ uri });
      },
    });
    await end.send('INVITE', { body });
    const invite = end.request('INVITE');
    await end.answer(invite, 200, { body });
    const { toTag } = end.bench.responses()[0]!;
    await end.sendBack(invite, 'INVITE', { body });
    end.request('ACK');
    await end.send('ACK', { toTag });
    await end.answer(end.request('INVITE'), 491);
    assert.deepEqual(words(end.bench.responses()), ['491']);
    await end.advance(4_000);
    end.request('ACK');
  });
});
