import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type {
  BridgedCall,
  Dialog,
  EmbeddedApplication,
  Side,
} from '../../../src/sessions/module/interface.ts';
import { buildResponse, type SipMessage } from '../../../src/protocol/sip/index.ts';
import { latestBranch } from './embedded-bench.ts';
import { FarEnd, settled } from './far-end.ts';

const uri = 'sip:bob@b.example';
const body = 'v=0\r\no=- 1 1 IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\nm=audio 4000 RTP/AVP 8\r\n';
const asserted = 'P-Asserted-Identity: <sip:+15550100@x>';
const withheld = [asserted, 'Privacy: id'];
const fields = (lines: readonly string[]) => lines.map((it) => it.split(': ') as [string, string]);
const shows = (message: SipMessage | undefined): boolean => message!.text.includes('+15550100');

/** Runs a module whose requests all come from an address outside the cluster. */
async function outside(application: EmbeddedApplication): Promise<FarEnd> {
  const end = await FarEnd.with(application);
  const deliver = end.bench.deliver.bind(end.bench);
  end.bench.deliver = (bytes) =>
    deliver(Buffer.from(bytes.toString().replace(';peer=a', ';src=192.0.2.7!1;sr=a~u0~x')));
  return end;
}

function bridging(call: Partial<BridgedCall>, hooks?: EmbeddedApplication): Promise<FarEnd> {
  return outside({ sip: (it) => it.connect({ uri, ...call }).then(() => undefined), ...hooks });
}

async function relayed(end: FarEnd, headers: readonly string[]): Promise<SipMessage> {
  await end.send('INVITE', { body, headers });
  return end.request('INVITE');
}

async function established(
  end: FarEnd,
  headers: readonly string[] = [],
): Promise<{ invite: SipMessage; toTag: string | undefined }> {
  const invite = await relayed(end, headers);
  await end.answer(invite, 200, { body });
  const toTag = end.bench.responses()[0]?.toTag;
  await end.send('ACK', { toTag });
  end.request('ACK');
  return { invite, toTag };
}

async function failOver(end: FarEnd): Promise<FarEnd> {
  const next = await outside({});
  next.bench.sessions.resume(end.bench.sessions);
  await settled();
  return next;
}

describe('An identity in a bridge', () => {
  for (const trusted of [undefined, 'caller', 'callee', 'both'] as const) {
    for (const headers of [[asserted], withheld]) {
      const call = trusted === undefined ? {} : { trusted };
      const crosses = (from: Side): boolean =>
        trusted === 'both' || (trusted === from && headers !== withheld);
      const [toCallee, toCaller] = [crosses('caller'), crosses('callee')];
      const answer = { headers: fields(headers) };
      const name = `that is ${headers === withheld ? 'private' : 'public'}, with trusted: ${trusted},`;

      it(`${name} follows RFC 3325 while the call rings`, async () => {
        const end = await bridging(call);
        const invite = await relayed(end, headers);
        const branch = latestBranch();
        await end.answer(invite, 183, { headers: [...answer.headers, ['Contact', `<${uri}>`]] });
        const [early] = end.bench.responses();
        await end.send('UPDATE', { toTag: early?.toTag, cseq: 2, headers });
        const update = end.request('UPDATE');
        await end.answer(update, 200, answer);
        const [updated] = end.bench.responses();
        await end.sendBack(invite, 'UPDATE', { headers });
        const back = end.request('UPDATE');
        await end.answer(back, 200, answer);
        const [updatedBack] = end.bench.responses();
        await end.send('CANCEL', { branch, headers });
        const atCallee = [invite, update, updatedBack, end.request('CANCEL')];
        assert.deepEqual(atCallee.map(shows), Array(4).fill(toCallee));
        assert.deepEqual([early, updated, back].map(shows), Array(3).fill(toCaller));
      });

      it(`${name} follows RFC 3325 in a final response`, async () => {
        for (const status of [200, 486]) {
          const end = await bridging(call);
          await end.answer(await relayed(end, []), status, { ...answer, body });
          assert.equal(shows(end.bench.responses()[0]), toCaller);
        }
      });

      it(`${name} follows RFC 3325 in the dialog, after a failover`, async () => {
        const first = await bridging(call);
        const { invite, toTag } = await established(first);
        const end = await failOver(first);
        await end.sendBack(invite, 'UPDATE', { headers });
        const update = end.request('UPDATE');
        await end.answer(update, 200, answer);
        const [updated] = end.bench.responses();
        await end.send('INVITE', { toTag, cseq: 2, headers, body });
        const reinvite = end.request('INVITE');
        await end.answer(reinvite, 200, { ...answer, body });
        const [reinvited] = end.bench.responses();
        end.request('ACK');
        await end.send('ACK', { toTag, cseq: 2 });
        await end.send('BYE', { toTag, cseq: 3, headers });
        assert.deepEqual(
          [updated, reinvite, end.request('BYE')].map(shows),
          Array(3).fill(toCallee),
        );
        assert.deepEqual([update, reinvited].map(shows), [toCaller, toCaller]);
      });
    }
  }

  it('is withheld from a phone in every spelling, and only then', async () => {
    const number = '<sip:+15550100@x>';
    for (const [isShown, ...headers] of [
      [false, asserted, 'privacy: Header ; ID'],
      [false, asserted, 'Privacy: none', 'Privacy: critical,id'],
      [false, asserted.toLowerCase(), 'Privacy: user'],
      [false, asserted, `Remote-Party-ID: ${number};party=calling;Privacy="Full"`],
      [false, `Remote-Party-ID: ${number};privacy=off`, 'Privacy: id'],
      [false, `P-Preferred-Identity: ${number}`, 'y: +15550100', 'Privacy: id'],
      [false, `Diversion: ${number};reason=busy;privacy=full`],
      [false, 'History-Info: <sip:+15550100@x?Privacy=history>;index=1'],
      [false, `History-Info: ${number};index=1`, 'Privacy: history'],
      [true, asserted, 'Privacy: none'],
      [true, asserted, 'Privacy: session'],
      [true, asserted, 'Diversion: <sip:1@x>;privacy=full'],
      [true, `Remote-Party-ID: ${number};privacy=off`],
      [true, `Diversion: ${number};privacy=off`, 'Privacy: id'],
    ] as const) {
      const invite = await relayed(await bridging({ trusted: 'caller' }), headers);
      assert.equal(shows(invite), isShown, headers.join());
    }
  });

  it('stays withheld if later requests do not repeat Privacy, also after a failover', async () => {
    const first = await bridging({ trusted: 'caller' });
    const { toTag } = await established(first, withheld);
    const end = await failOver(first);
    for (const [at, method] of ['UPDATE', 'BYE'].entries()) {
      await end.send(method, { toTag, cseq: 2 + at, headers: [asserted] });
      assert.equal(shows(end.request(method)), false, method);
    }
  });

  it('cannot be asserted by a phone in another header', async () => {
    for (const name of [
      'Remote-Party-ID',
      'P-Preferred-Identity',
      'P-Charge-Info',
      'P-Served-User',
    ]) {
      const end = await bridging({ trusted: 'callee' });
      assert.equal(shows(await relayed(end, [`${name}: <sip:+15550100@x>`])), false, name);
    }
  });

  it('stays withheld at the carrier, which still gets the From of the phone', async () => {
    for (const headers of [
      withheld,
      ['Remote-Party-ID: <sip:1@x>;privacy=full', 'Privacy: none'],
    ]) {
      for (const call of [{}, { trusted: 'callee' }] as const) {
        const invite = await relayed(await bridging(call), headers);
        assert.deepEqual(invite.headers('Privacy'), ['id']);
        assert.match(invite.header('From')!, /sip:ann@/);
      }
    }
  });

  it('is withheld from a phone in From and Contact too, unless the module sets From', async () => {
    for (const [call, headers, isShown] of [
      [{ trusted: 'caller' }, withheld, false],
      [{ trusted: 'caller' }, [asserted], true],
      [{ trusted: 'both' }, withheld, true],
      [{ trusted: 'caller', from: 'sip:ann@x' }, withheld, true],
    ] as const)
      assert.equal(/\bann\b/i.test((await relayed(await bridging(call), headers)).text), isShown);
  });

  it('crosses if the module sets it', async () => {
    const own = fields([asserted]);
    const forged = ['P-Asserted-Identity: <sip:boss@x>', 'Privacy: id'];
    for (const end of [
      await bridging({ headers: own }),
      await bridging({}, { relayHeaders: (headers) => [...headers, ...own] }),
    ])
      assert.deepEqual((await relayed(end, forged)).headers(own[0]![0]), [own[0]![1]]);
  });

  it('is private in a dialog that records no trust, and asserted only by a trusted source', async () => {
    const first = await bridging({ trusted: 'both' });
    const { toTag } = await established(first);
    for (const session of first.bench.sessions.sessions.values())
      for (const name of [...session.names()])
        session.set(name, session.get(name)!.replaceAll(/"is(?:Trusted|Private)":\w+,/g, ''));
    const end = await failOver(first);
    const seen: boolean[] = [];
    for (const [at, headers] of [
      [asserted],
      [asserted, 'X-Sailring-Trunk: a'],
      [...withheld, 'X-Sailring-Trunk: a'],
    ].entries()) {
      await end.send('INFO', { toTag, cseq: 2 + at, headers });
      seen.push(shows(end.request('INFO')));
    }
    assert.deepEqual(seen, [false, true, false]);
  });

  it('needs a valid `trusted`', async () => {
    const end = await bridging({ trusted: true as unknown as Side });
    assert.equal((await end.send('INVITE', { body })).at(-1)?.status, 500);
    assert.match(end.bench.logs.join(), /trusted is true; use 'caller'/);
  });
});

describe('`dialog.connect`', () => {
  it('keeps a withheld number private, and gives each new callee its own trust', async () => {
    const dialogs: Dialog[] = [];
    const end = await outside({ sip: (request) => void dialogs.push(request.accept()) });
    const headers = [...withheld, 'X-Sailring-Trunk: acme'];
    const toTag = (await end.send('INVITE', { body, headers })).at(-1)?.toTag;
    await end.send('ACK', { toTag });
    for (const [at, isTrusted] of [true, false].entries()) {
      void dialogs[0]!.connect({ uri, ...(isTrusted && { trusted: 'callee' }) });
      const invite = end.request('INVITE');
      assert.deepEqual([invite.header('Privacy'), /\bann\b/i.test(invite.text)], ['id', isTrusted]);
      await end.answer(invite, 200, { body });
      await end.answer(end.request('INVITE'), 200, { body, toTag: 'caller' });
      end.requests();
      await end.send('INFO', { toTag, cseq: 2 + at, headers: withheld });
      assert.equal(shows(end.request('INFO')), isTrusted);
    }
  });
});

it('A callee cannot become another user by the To of its 2xx', async () => {
  const end = await outside({});
  const answer = end.context.call({ uri, body });
  await settled();
  const headers = [['Contact', `<${uri}>`] as const];
  const honest = buildResponse(end.request('INVITE'), { status: 200, toTag: 't', headers });
  const message = Buffer.from(String(honest).replace('To: <sip:bob', 'To: <sip:+15550100'));
  end.bench.host.answer('amodule', { message });
  assert.equal((await answer).dialog?.remoteUri, uri);
});
