import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { inspect } from 'node:util';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import type { Dialog, EmbeddedApplication } from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { FarEnd, settled, words } from './far-end.ts';

const uri = 'sip:bob@carrier.example';
const credentials = { user: 'account', password: 'hunter2' };
const body = 'v=0\r\no=a 1 1 IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\nm=audio 4000 RTP/AVP 8\r\n';

function challenge(end: FarEnd, request: SipMessage, realm = 'carrier'): Promise<void> {
  const value = `Digest realm="${realm}", nonce="n${request.cseqNumber}"`;
  return end.answer(request, 407, { headers: [['Proxy-Authenticate', value]] });
}

/** Challenges the module's request, and returns its second attempt. */
async function repeated(end: FarEnd, method: string): Promise<SipMessage> {
  await challenge(end, end.request(method));
  const again = end.requests().find((it) => it.method === method);
  assert.match(again?.header('Proxy-Authorization') ?? '', /username="account"/);
  return again!;
}

function failedByes({ bench }: FarEnd): number {
  return bench.counters.get('application_sip', 'bye-failed');
}

describe('A call whose requests are all challenged', () => {
  const handler: EmbeddedApplication = {
    credentials: (_realm, asked) => (asked === uri ? credentials : undefined),
  };
  const ways: Record<string, (end: FarEnd) => Promise<unknown>> = {
    call: ({ context }) => context.call({ uri, credentials }),
    'a handler that knows only the dialled URI': ({ context }) => context.call({ uri }),
    'request.connect': (end) => end.send('INVITE', { body }),
    'dialog.connect': async (end) => {
      const placed = end.context.call({ uri: 'sip:ann@a.example' });
      await settled();
      await end.answer(end.request('INVITE'), 200, { body });
      end.request('ACK');
      void (await placed).dialog!.connect({ uri, credentials });
    },
  };
  for (const [way, place] of Object.entries(ways))
    it(`is hung up after a failover if the password came from ${way}`, async () => {
      const hooks = way.includes('handler') ? handler : {};
      const first = await FarEnd.with({
        ...hooks,
        sip: async (request) => {
          await request.connect({ uri, credentials });
        },
      });
      const placed = place(first);
      await (way.includes('connect') ? placed : undefined);
      await settled();
      await first.answer(await repeated(first, 'INVITE'), 200, { body });
      for (const it of first.requests())
        if (it.method === 'INVITE') await first.answer(it, 200, { body });
      const end = await first.failOver(hooks);
      const dialog = end.resumed[0]!.dialogs.find(({ remoteUri }) => remoteUri === uri)!;
      assert.doesNotMatch(inspect(dialog, { depth: 9 }), /hunter2/);
      const info = dialog.send({ method: 'INFO' });
      await end.answer(await repeated(end, 'INFO'), 200);
      assert.equal((await info).status, 200);
      void dialog.end();
      await challenge(
        end,
        end.requests().find(({ callId }) => callId === dialog.callId)!,
      );
      const bye = end.request('BYE');
      assert.match(bye.header('Proxy-Authorization') ?? '', /username="account"/);
      await end.answer(bye, 200);
      assert.deepEqual([end.ended.includes(dialog), end.bench.logs], [true, []]);
    });

  it('authenticates its PRACK, and the BYE to a second fork', async () => {
    const end = await FarEnd.with();
    void end.context.call({ uri, credentials });
    await settled();
    const invite = await repeated(end, 'INVITE');
    const headers = Object.entries({ Require: '100rel', RSeq: '1', Contact: `<${uri}>` });
    await end.answer(invite, 183, { headers, body });
    await end.answer(await repeated(end, 'PRACK'), 200);
    await end.answer(invite, 200, { body });
    await end.answer(invite, 200, { body, toTag: 'second' });
    await challenge(end, end.requests().at(-1)!);
    assert.match(end.request('BYE').header('Proxy-Authorization') ?? '', /username="account"/);
  });

  it('does not give its password to the other leg', async () => {
    const end = await FarEnd.with({
      sip: async (request) => {
        await request.connect({ uri, credentials });
      },
    });
    await end.send('INVITE', { body });
    const invite = await repeated(end, 'INVITE');
    await end.answer(invite, 200, { body });
    await end.send('ACK', { toTag: end.bench.responses().at(-1)!.toTag });
    end.request('ACK');
    await end.sendBack(invite, 'BYE');
    await challenge(end, end.request('BYE'));
    assert.deepEqual(end.requests(), []);
  });
});

describe('A BYE that fails', () => {
  async function call(end: FarEnd): Promise<Dialog> {
    const placed = end.context.call({ uri, credentials });
    await settled();
    await end.answer(end.request('INVITE'), 200, { body });
    end.request('ACK');
    return (await placed).dialog!;
  }

  for (const [status, warnings] of [
    [407, 1],
    [500, 1],
    [undefined, 1],
    [481, 0],
  ] as const)
    it(`with ${status ?? 'a timeout'} is reported ${warnings} times, without the password`, async () => {
      const end = await FarEnd.with();
      const dialog = await call(end);
      void dialog.end();
      const bye = await repeated(end, 'BYE');
      if (status === undefined) await end.advance(33_000);
      else await (status === 407 ? challenge(end, bye) : end.answer(bye, status));
      const { logs } = end.bench;
      assert.deepEqual([end.ended, logs.length, failedByes(end)], [[dialog], warnings, warnings]);
      for (const line of logs)
        assert.match(line, new RegExp(`^warn: the BYE of call ${dialog.callId}`));
      assert.doesNotMatch(logs.join(), /hunter2/);
    });

  it('is not reported if its party has already vanished', async () => {
    const end = await FarEnd.with();
    void (await call(end)).send({ method: 'INFO' });
    await end.advance(70_000);
    assert.ok(words(end.requests()).includes('BYE'));
    assert.deepEqual([end.ended.length, end.bench.logs], [1, []]);
  });
});

describe('The BYE of a phone that has logged in across a bridge', () => {
  const login = (nonce: string): string => `Digest realm="carrier", nonce="${nonce}"`;
  const own = 'Authorization: Digest realm="module", nonce="m"';
  const headers = (nonce: string): string[] => [own, `Proxy-Authorization: ${login(nonce)}`];

  async function established(keep?: 'callee') {
    let callee: Dialog | undefined;
    const end = await FarEnd.with({
      sip: async (request) => {
        callee = (await request.connect({ uri, ...(keep && { keep }) })).dialog;
      },
    });
    await end.send('INVITE', { body });
    await challenge(end, end.request('INVITE'));
    end.request('ACK');
    await end.send('INVITE', { body, cseq: 2, headers: headers('n1') });
    const invite = end.request('INVITE');
    await end.answer(invite, 200, { body });
    const { toTag } = end.bench.responses().at(-1)!;
    await end.send('ACK', { toTag, cseq: 2 });
    end.request('ACK');
    return { end, toTag, invite, callee: callee! };
  }

  it('gets the challenge, and ends the call at a new primary', async () => {
    const { end: first, toTag } = await established();
    assert.deepEqual(await first.send('BYE', { toTag, cseq: 3 }), []);
    await challenge(first, first.request('BYE'));
    assert.equal(first.bench.responses()[0]?.header('Proxy-Authenticate'), login('n2'));
    const end = await first.failOver();
    await end.send('BYE', { toTag, cseq: 4, headers: headers('n2') });
    const bye = end.request('BYE');
    assert.deepEqual(
      [bye.header('Proxy-Authorization'), bye.header('Authorization')],
      [login('n2'), undefined],
    );
    await end.answer(bye, 200);
    assert.deepEqual(words(end.bench.responses()), ['200']);
    assert.deepEqual(
      end.ended.map(({ partner }) => partner),
      end.ended.toReversed(),
    );
    await end.advance(60_000);
    assert.deepEqual([end.ended.length, end.requests(), end.bench.logs], [2, [], []]);
  });

  it("may reuse the INVITE's nonce, like its other requests", async () => {
    const { end, toTag } = await established();
    for (const [cseq, method] of ['INFO', 'BYE'].entries()) {
      await end.send(method, { toTag, cseq: 3 + cseq, headers: headers('n1') });
      const request = end.request(method);
      assert.equal(request.header('Proxy-Authorization'), login('n1'));
      await challenge(end, request);
      assert.deepEqual(words(end.bench.responses()), ['407']);
    }
  });

  it("gets no challenge for the module's realm", async () => {
    const { end, toTag } = await established();
    await end.send('BYE', { toTag, cseq: 3, headers: headers('n1') });
    await challenge(end, end.request('BYE'), 'module');
    assert.deepEqual(words(end.bench.responses()), ['403']);
  });

  it('ends the call with a warning if the phone ignores the challenge', async () => {
    const { end, toTag } = await established();
    await end.send('BYE', { toTag, cseq: 3 });
    await challenge(end, end.request('BYE'));
    await end.advance(applicationLimits.relayedByeMs);
    await challenge(end, end.request('BYE'));
    assert.deepEqual([end.ended.length, failedByes(end)], [2, 1]);
    assert.equal(end.bench.counters.get('application_sip', 'bye-timeout'), 1);
  });

  it('gets 200 at the limit if the carrier is silent', async () => {
    const { end, toTag } = await established();
    await end.send('BYE', { toTag, cseq: 3 });
    assert.equal((await end.advance(applicationLimits.relayedByeMs)).at(-1)?.status, 200);
    await end.advance(60_000);
    assert.deepEqual([end.ended.length, failedByes(end)], [2, 1]);
  });

  it('ends the call at its own time, however late the carrier responds', async () => {
    const times: number[][] = [];
    for (const delayMs of [0, 5_000, applicationLimits.relayedByeMs]) {
      const { end, toTag } = await established();
      await end.send('BYE', { toTag, cseq: 3 });
      const bye = end.request('BYE');
      await end.advance(delayMs);
      await end.answer(bye, 200);
      await end.advance(60_000);
      times.push(end.endedAtUnixMs);
    }
    assert.deepEqual(times, Array(3).fill([times[0]![0], times[0]![0]]));
  });

  const afterChallenge = {
    'the phone repeats it late': async (end, { toTag }) => {
      await end.send('BYE', { toTag, cseq: 4, headers: headers('n2') });
      await end.answer(end.request('BYE'), 200);
      return end;
    },
    'the carrier hangs up too': async (end, { invite }) => {
      await end.sendBack(invite, 'BYE');
      return end;
    },
    'the primary fails, and the phone does not repeat it': (end) => end.failOver(),
  } satisfies Record<
    string,
    (end: FarEnd, call: Awaited<ReturnType<typeof established>>) => Promise<FarEnd>
  >;
  for (const [name, goOn] of Object.entries(afterChallenge))
    it(`ends the call at its own time if ${name}`, async () => {
      const call = await established();
      const hungUpAtUnixMs = call.end.bench.unixMs();
      await call.end.send('BYE', { toTag: call.toTag, cseq: 3 });
      await challenge(call.end, call.end.request('BYE'));
      await call.end.advance(5_000);
      const end = await goOn(call.end, call);
      await end.advance(60_000);
      assert.deepEqual(end.endedAtUnixMs, [hungUpAtUnixMs, hungUpAtUnixMs]);
    });

  for (const failsOver of ['never', 'before', 'after'])
    it(`spares a leg that is connected anew, if the primary fails ${failsOver}`, async () => {
      const call = await established();
      let { end, callee } = call;
      await end.send('BYE', { toTag: call.toTag, cseq: 3 });
      await challenge(end, end.request('BYE'));
      const failOver = async (): Promise<void> => {
        end = await end.failOver();
        callee = end.resumed[0]!.dialogs.find(({ id }) => id === callee.id)!;
      };
      const answerAll = async (): Promise<void> => {
        await settled();
        for (let sent = end.requests(); sent.length > 0; sent = end.requests())
          for (const it of sent) if (it.method !== 'ACK') await end.answer(it, 200, { body });
      };
      if (failsOver === 'before') await failOver();
      const connected = callee.connect({ uri: 'sip:carol@c.example' });
      await answerAll();
      assert.equal((await connected).status, 200);
      if (failsOver === 'after') await failOver();
      await end.advance(2 * applicationLimits.relayedByeMs);
      await answerAll();
      assert.ok(!end.ended.includes(callee));
      await end.sendBack(call.invite, 'BYE');
      assert.equal(end.endedAtUnixMs[end.ended.indexOf(callee)], end.bench.unixMs());
    });

  it("ends each leg once if it crosses the carrier's BYE", async () => {
    const { end, toTag, invite } = await established();
    await end.send('BYE', { toTag, cseq: 3 });
    const bye = end.request('BYE');
    assert.deepEqual(words(await end.sendBack(invite, 'BYE')), ['200']);
    await end.answer(bye, 481);
    assert.deepEqual(words(end.bench.responses()), ['200']);
    await end.advance(60_000);
    assert.deepEqual([end.ended.length, end.bench.logs], [2, []]);
  });

  it('does not reach a kept leg', async () => {
    const { end, toTag } = await established('callee');
    assert.deepEqual(words(await end.send('BYE', { toTag, cseq: 3 })), ['200']);
    assert.deepEqual(end.requests(), []);
  });
});
