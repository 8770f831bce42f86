import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type {
  BridgedCall,
  CreateApplication,
  Dialog,
  EmbeddedApplication,
  EmbeddedSipResponse,
  SipAnswer,
} from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { continueOrigin, originOf } from '../../../src/sessions/module/messages/sdp-origin.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { latestBranch, sipRequest } from './embedded-bench.ts';
import { FarEnd, settled, words } from './far-end.ts';

const sdp = (name: string, version = 1, port = 4000): string =>
  `v=0\r\no=${name} 1 ${version} IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\nm=audio ${port} RTP/AVP 8\r\n`;
const text = (message: SipMessage | undefined): string => message?.body.toString() ?? '';

function bridging(
  hooks: EmbeddedApplication = {},
  call: Partial<BridgedCall> = {},
): EmbeddedApplication {
  return {
    async sip(request) {
      await request.connect({ uri: 'sip:bob@b.example', ...call });
    },
    ...hooks,
  };
}

async function ringing(
  end: FarEnd,
  headers: string[] = [],
  callId = 'call@client',
): Promise<SipMessage> {
  await end.send('INVITE', { callId, body: sdp('ann'), headers });
  return end.request('INVITE');
}

async function established(
  end: FarEnd,
  callId = 'call@client',
): Promise<{ invite: SipMessage; toTag: string }> {
  const invite = await ringing(end, [], callId);
  await end.answer(invite, 200, { body: sdp('bob') });
  const toTag = end.bench.responses()[0]?.toTag ?? '';
  await end.send('ACK', { callId, toTag });
  end.request('ACK');
  return { invite, toTag };
}

describe('A request that overlaps a pending one in a bridge', () => {
  const requests = {
    're-INVITE': ['INVITE', sdp('ann', 2)],
    'offer in UPDATE': ['UPDATE', sdp('ann', 3)],
    'empty UPDATE': ['UPDATE', ''],
    INFO: ['INFO', ''],
  } as const;
  for (const [first, second, sender, expected] of [
    ['re-INVITE', 're-INVITE', 'same', '500'],
    ['re-INVITE', 'offer in UPDATE', 'same', '500'],
    ['offer in UPDATE', 're-INVITE', 'same', '500'],
    ['empty UPDATE', 'empty UPDATE', 'same', '500'],
    ['re-INVITE', 'empty UPDATE', 'same', 'relayed'],
    ['empty UPDATE', 're-INVITE', 'same', 'relayed'],
    ['INFO', 'INFO', 'same', 'relayed'],
    ['re-INVITE', 're-INVITE', 'other', '491'],
    ['re-INVITE', 'offer in UPDATE', 'other', '491'],
    ['offer in UPDATE', 're-INVITE', 'other', '491'],
    ['offer in UPDATE', 'offer in UPDATE', 'other', '491'],
    ['offer in UPDATE', 'empty UPDATE', 'other', 'relayed'],
  ] as const) {
    it(`${first}, then ${second} from the ${sender} party: ${expected}`, async () => {
      const end = await FarEnd.with(bridging());
      const { invite, toTag } = await established(end);
      const [[firstMethod, firstBody], [method, body]] = [requests[first], requests[second]];
      await end.send(firstMethod, { toTag, cseq: 2, body: firstBody });
      const pending = end.request(firstMethod);
      const send = (cseq: number): Promise<SipMessage[]> =>
        sender === 'same'
          ? end.send(method, { toTag, cseq, body })
          : end.sendBack(invite, method, { cseq, body });
      const responses = await send(3);
      if (expected === 'relayed') return void end.request(method);
      assert.deepEqual(words([...responses, ...end.requests()]), [expected]);
      assert.match(
        responses[0].header('Retry-After') ?? '',
        expected === '500' ? /^(\d|10)$/ : /^$/,
      );
      await end.answer(pending, 200, { body: firstBody && sdp('bob', 2) });
      assert.deepEqual(words(end.bench.responses()), ['200']);
      end.requests();
      if (firstMethod === 'INVITE') await end.send('ACK', { toTag, cseq: 2 });
      await send(4);
      end.request(method);
    });
  }
});

describe('A bridge', () => {
  it('relays the targets of a redirection and the Reason of a CANCEL', async () => {
    const end = await FarEnd.with(bridging());
    await end.answer(await ringing(end), 302, { headers: [['Contact', '<sip:a@x>, <sip:b@x>']] });
    assert.deepEqual(end.bench.responses()[0]?.headers('Contact'), ['<sip:a@x>', '<sip:b@x>']);
    end.requests();
    const invite = await ringing(end, [], 'second');
    const branch = latestBranch();
    await end.answer(invite, 180);
    await end.send('CANCEL', { callId: 'second', branch, headers: ['Reason: SIP;cause=200'] });
    assert.equal(end.request('CANCEL').header('Reason'), 'SIP;cause=200');
  });

  it('shows the module all values and addresses of each response', async () => {
    const seen: string[] = [];
    const note = (answer: SipAnswer): void => {
      const contacts = answer
        .addresses('m')
        .map(({ user, parameters }) => `${user}${parameters['q'] ?? ''}`);
      seen.push([answer.status, ...contacts, ...answer.headers('X-Rate')].join(' '));
    };
    const end = await FarEnd.with({
      async sip(request) {
        for (const uri of ['sip:a@a.example', 'sip:b@b.example', 'sip:c@c.example'])
          note(await request.connect({ uri, progress: note, responseMs: 1_000 }));
        note(await end.context.send({ method: 'OPTIONS', uri: 'sip:d.example' }));
      },
    });
    const headers = [
      ['Contact', '"Doe, J" <sip:one@x.example>;q=0.9, <sip:two@x.example>'],
      ['Contact', '<sip:three@x.example>'],
      ['X-Rate', '1'],
      ['X-Rate', '2'],
    ] as const;
    const invite = await ringing(end);
    for (const status of [180, 302]) await end.answer(invite, status, { headers });
    await end.advance(1_000);
    await end.answer(end.requests().at(-1)!, 200, { headers: headers.slice(2), body: sdp('bob') });
    await end.answer(end.requests().at(-1)!, 300, { headers });
    const all = 'one0.9 two three 1 2';
    assert.deepEqual(seen, [`180 ${all}`, `302 ${all}`, '408', '200 phone 1 2', `300 ${all}`]);
  });

  it('relays only the credentials that the callee has asked for', async () => {
    const end = await FarEnd.with(bridging());
    const own = 'Authorization: Digest realm="module", nonce="m"';
    const challenge = async (callId: string, realm: string): Promise<SipMessage | undefined> => {
      const invite = await ringing(end, [own], callId);
      await end.answer(invite, 401, {
        headers: [['WWW-Authenticate', `Digest realm="${realm}", nonce="n"`]],
      });
      end.request('ACK');
      return end.bench.responses()[0];
    };
    assert.equal((await challenge('a', 'module'))?.status, 403);
    assert.match((await challenge('b', 'callee'))?.header('WWW-Authenticate') ?? '', /callee/);
    const retry = await ringing(end, [own, 'Authorization: Digest realm="callee", nonce="n"'], 'c');
    assert.deepEqual(retry.headers('Authorization'), ['Digest realm="callee", nonce="n"']);
  });

  it('keeps the early dialogs of forks apart, up to a limit', async () => {
    const seen: number[] = [];
    const end = await FarEnd.with(
      bridging({}, { progress: ({ status }) => void seen.push(status) }),
    );
    const invite = await ringing(end);
    const { earlyResponsesMax } = applicationLimits;
    for (let fork = 0; fork <= earlyResponsesMax; fork++)
      await end.answer(invite, 183, { toTag: `f${fork}` });
    const tags = end.bench.responses().map(({ toTag }) => toTag);
    assert.equal(new Set(tags).size, earlyResponsesMax);
    assert.equal(seen[0], 183);
    await end.answer(invite, 200, { toTag: 'f1', body: sdp('bob') });
    assert.equal(end.bench.responses()[0]?.toTag, tags[1]);
  });

  it('translates the id of a REFER after a failover, and survives a 481 to the NOTIFY', async () => {
    const first = await FarEnd.with(bridging());
    const { invite, toTag } = await established(first);
    await first.send('REFER', { toTag, cseq: 40, headers: ['Refer-To: <sip:carol@c.example>'] });
    const { cseqNumber } = first.request('REFER');
    const end = await first.failOver(bridging());
    await end.sendBack(invite, 'NOTIFY', { headers: [`Event: refer;id=${cseqNumber}`] });
    const notify = end.request('NOTIFY');
    assert.equal(notify.header('Event'), 'refer;id=40');
    await end.answer(notify, 481);
    assert.deepEqual([words(end.bench.responses()), end.requests(), end.ended], [['481'], [], []]);
  });

  it('translates Replaces in a REFER and in an INVITE', async () => {
    const end = await FarEnd.with(bridging());
    const [held, consulted] = [await established(end), await established(end, 'consult@client')];
    const given = `consult@client;to-tag=${consulted.toTag};from-tag=caller`;
    const expected = `${consulted.invite.callId};to-tag=phone;from-tag=${consulted.invite.fromTag ?? ''}`;
    const referTo = (replaces: string): string =>
      `<sip:c@x?Replaces=${encodeURIComponent(replaces)}>`;
    await end.send('REFER', {
      toTag: held.toTag,
      cseq: 2,
      headers: [`Refer-To: ${referTo(given)}`],
    });
    assert.equal(end.request('REFER').header('Refer-To'), referTo(expected));
    for (const [at, [sent, relayed]] of [
      [given, expected],
      [expected, expected],
      ['consult@client', consulted.invite.callId],
    ].entries()) {
      assert.equal(
        (await ringing(end, [`Replaces: ${sent!}`], `new${at}`)).header('Replaces'),
        relayed,
      );
    }
  });

  it('sends the same BYE and reports the same end after a failover', async () => {
    const first = await FarEnd.with(bridging());
    const { invite } = await established(first);
    await first.sendBack(invite, 'BYE', { headers: ['Reason: Q.850;cause=41'] });
    const ends: unknown[] = [];
    const end = await first.failOver({
      ended: ({ callId }, how) => void ends.push([callId, how.by, how.cause, how.header('reason')]),
    });
    const bye = end.request('BYE');
    assert.equal(bye.header('Reason'), 'Q.850;cause=41');
    await end.answer(bye, 200);
    assert.deepEqual(ends, [['call@client', 'callee', 'hangup', 'Q.850;cause=41']]);
  });

  it('keeps a party whose transfer has begun just after a merge', async () => {
    const intercept: EmbeddedApplication['intercept'] = async (request) => {
      request.respond({ status: 202 });
      await request.dialog?.partner?.connect({ uri: 'sip:carol@c.example' });
    };
    const former = await FarEnd.with(bridging({ intercept }));
    const { invite } = await established(former);
    const end = await FarEnd.with(bridging({ intercept }));
    end.bench.sessions.merge(former.bench.sessions);
    await end.sendBack(invite, 'REFER');
    await end.answer(end.request('INVITE'), 180, { toTag: 'carol' });
    await end.sendBack(invite, 'BYE', { cseq: 8 });
    await end.advance(2_000);
    assert.deepEqual(words(end.requests()), []);
  });

  it('completes a transfer by the module although the transferor hangs up first', async () => {
    const intercept: EmbeddedApplication['intercept'] = async (request) => {
      request.respond({ status: 202 });
      await request.dialog?.partner?.connect({ uri: 'sip:carol@c.example' });
    };
    for (const [status, expected] of [
      [200, ['INVITE']],
      [486, ['ACK', 'BYE']],
    ] as const) {
      const end = await FarEnd.with(bridging({ intercept }));
      const { invite } = await established(end);
      await end.sendBack(invite, 'REFER');
      const target = end.request('INVITE');
      await end.sendBack(invite, 'BYE', { cseq: 8 });
      assert.deepEqual(end.requests(), []);
      await end.answer(target, status, { body: sdp('carol') });
      assert.deepEqual(words(end.requests()), expected);
    }
  });

  it('calls a registered contact by its address of record, also after a failover', async () => {
    const contacts = Array.from(
      { length: applicationLimits.registeredContactsMax + 1 },
      (_, at) => `sip:c${at}@192.0.2.9`,
    );
    const module: EmbeddedApplication = {
      async sip(request) {
        if (request.method === 'INVITE') {
          await request.connect({ uri: request.header('X-Uri') ?? '' });
          return;
        }
        request.session.set('bindings', contacts);
        request.respond({
          status: 200,
          headers: contacts.map((uri) => ['Contact', `<${uri}>;expires=60`]),
        });
      },
    };
    const first = await FarEnd.with(module);
    await first.send('REGISTER');
    const end = await first.failOver(module);
    assert.equal(
      (await ringing(end, [`X-Uri: ${contacts[1]!}`], 'a')).header('To'),
      '<sip:42@example.com>',
    );
    assert.equal(
      (await ringing(end, [`X-Uri: ${contacts[0]!}`], 'b')).header('To'),
      `<${contacts[0]!}>`,
    );
  });

  it('calls no contact by an address of record that names a trunk', async () => {
    const contact = 'sip:phone@192.0.2.9';
    const end = await FarEnd.with({
      async sip(request) {
        if (request.method === 'INVITE') {
          await request.connect({ uri: contact });
          return;
        }
        request.session.set('binding', contact);
        request.respond({ status: 200, headers: [['Contact', `<${contact}>`]] });
      },
    });
    const register = sipRequest('REGISTER').toString();
    end.bench.deliver(Buffer.from(register.replace(/^To: .*/m, 'To: <sip:42@acme.trunk.invalid>')));
    assert.equal((await end.advance(0))[0]?.status, 200);
    assert.equal((await ringing(end, [], 'a')).header('To'), `<${contact}>`);
  });

  it('translates the ids of only the latest REFER requests', async () => {
    const end = await FarEnd.with(bridging());
    const { invite, toTag } = await established(end);
    const sent: number[] = [];
    for (let at = 0; at <= applicationLimits.relayedRefersMax; at++) {
      await end.send('REFER', { toTag, cseq: 40 + at });
      sent.push(end.request('REFER').cseqNumber);
    }
    for (const [at, expected] of [sent[0]!, 41].entries()) {
      await end.sendBack(invite, 'NOTIFY', {
        cseq: 7 + at,
        headers: [`Event: refer;id=${sent[at]!}`],
      });
      assert.equal(end.request('NOTIFY').header('Event'), `refer;id=${expected}`);
    }
  });

  it('relays a BYE that is too large to store, and still hangs up after a failover', async () => {
    const first = await FarEnd.with(bridging());
    const { invite } = await established(first);
    const data = 'a'.repeat(applicationLimits.storedEndingCharactersMax);
    await first.sendBack(invite, 'BYE', { headers: [`User-to-User: ${data}`] });
    assert.equal(first.request('BYE').header('User-to-User'), data);
    assert.equal((await first.failOver({})).request('BYE').header('User-to-User'), undefined);
  });

  it('logs that the new leg cannot join another session', async () => {
    const end = await FarEnd.with({
      async sip(request) {
        const session = Object.create(request.session, {
          key: { value: 'other' },
        }) as typeof request.session;
        await request.connect({ uri: 'sip:bob@b.example', session });
      },
    });
    await ringing(end);
    assert.match(end.bench.logs.join(), /cannot put the new call into another session/);
  });
});

describe('The hooks of a bridge', () => {
  it('filter and add headers in both directions, and keep Content-Type', async () => {
    const end = await FarEnd.with(
      bridging(
        { relayHeaders: (_, { status }) => (status === 200 ? [['X-Agent', '7']] : []) },
        { to: 'sip:+1555@x' },
      ),
    );
    const invite = await ringing(end, [
      'P-Asserted-Identity: <sip:boss@x>',
      'Content-Type: multipart/mixed',
    ]);
    assert.deepEqual(
      ['P-Asserted-Identity', 'Content-Type', 'To'].map((name) => invite.header(name)),
      [undefined, 'multipart/mixed', '<sip:+1555@x>'],
    );
    await end.answer(invite, 200, { body: sdp('bob') });
    assert.equal(end.bench.responses()[0]?.header('X-Agent'), '7');
  });

  it('replace each offer and answer, also of a late offer and after a failover', async () => {
    const seen: string[] = [];
    const module = bridging({
      relaySdp(given, { method, type, from, callId }) {
        seen.push(`${method} ${type} ${from} ${callId}`);
        return Promise.resolve(`${given}a=relayed\r\n`);
      },
    });
    const first = await FarEnd.with(module);
    await first.send('INVITE');
    const invite = first.request('INVITE');
    await first.answer(invite, 200, { body: sdp('bob') });
    const [ok] = first.bench.responses();
    await first.send('ACK', { toTag: ok?.toTag, body: sdp('ann') });
    const relayed = [ok, first.request('ACK')];
    const end = await first.failOver(module);
    const multipart = `--b\r\nContent-Type: application/sdp\r\n\r\n${sdp('bob', 2)}\r\n--b--\r\n`;
    await end.sendBack(invite, 'UPDATE', { body: multipart });
    const update = end.request('UPDATE');
    assert.equal(text(update), multipart.replace('\r\n--b--', 'a=relayed\r\n\r\n--b--'));
    await end.answer(update, 200, { body: sdp('ann', 2) });
    for (const message of [...relayed, end.bench.responses()[0]])
      assert.match(text(message), /a=relayed/);
    const expected = [
      'INVITE offer callee',
      'ACK answer caller',
      'UPDATE offer callee',
      'UPDATE answer caller',
    ];
    assert.deepEqual(
      seen,
      expected.map((each) => `${each} call@client`),
    );
  });

  it('keep the 200 behind early media that waits for relaySdp', async () => {
    const slow = Promise.withResolvers<string>();
    const end = await FarEnd.with(
      bridging({ relaySdp: (given, { status }) => (status === 183 ? slow.promise : given) }),
    );
    const invite = await ringing(end);
    await end.answer(invite, 183, { body: sdp('bob') });
    await end.answer(invite, 200, { body: sdp('bob') });
    slow.resolve(sdp('bob'));
    await settled();
    assert.deepEqual(words(end.bench.responses()), ['183', '200']);
  });

  it('fail the call and hang up the callee if relaySdp does not return', async () => {
    const never = Promise.withResolvers<string>().promise;
    const end = await FarEnd.with(
      bridging({ relaySdp: (given, { type }) => (type === 'offer' ? given : never) }),
    );
    await end.answer(await ringing(end), 200, { body: sdp('bob') });
    assert.equal((await end.advance(applicationLimits.relaySdpMs)).at(-1)?.status, 500);
    assert.deepEqual(words(end.requests()), ['ACK', 'BYE']);
    assert.match(end.bench.logs.join(), /relaySdp did not return/);
  });
});

describe('A module that connects a kept caller to a survey', () => {
  const surveying: CreateApplication = () => ({
    async sip(request) {
      await request.connect({ uri: 'sip:agent@127.0.0.1:5091', keep: 'caller' });
    },
    async intercept(request) {
      if (!Buffer.from(request.body).includes('#')) return;
      request.respond({ status: 200 });
      await request.dialog!.partner?.end();
    },
    ended({ partner }) {
      if (partner?.isCaller && partner.partner === undefined)
        void partner.connect({ uri: 'sip:survey@127.0.0.1:5092' });
    },
  });

  it('keeps the caller after a failover, and connects it again with the same SDP origin', async () => {
    const first = await FarEnd.with(surveying);
    const { invite } = await established(first);
    const end = await first.failOver(surveying);
    await end.sendBack(invite, 'BYE');
    const survey = end.request('INVITE');
    await end.answer(survey, 200, { body: sdp('survey', 9, 5000) });
    const reinvite = end.request('INVITE');
    assert.equal(text(reinvite), sdp('bob', 2, 5000));
    await end.answer(reinvite, 200, { body: sdp('ann', 2) });
    assert.deepEqual(words(end.requests()), ['ACK', 'ACK']);
    await end.sendBack(survey, 'BYE');
    assert.equal(end.request('BYE').callId, 'call@client');
  });

  it('relays digits, and hangs up both legs on #', async () => {
    const end = await FarEnd.with(surveying);
    const { invite } = await established(end);
    await end.sendBack(invite, 'INFO', { body: 'Signal=1' });
    end.request('INFO');
    await end.sendBack(invite, 'INFO', { cseq: 8, body: 'Signal=#' });
    assert.deepEqual(words(end.requests()), ['BYE', 'BYE']);
  });
});

it('The SDP version rises only when the description changes', () => {
  const last = originOf(Buffer.from(sdp('ann', 5)));
  for (const [given, expected] of [
    [sdp('ann', 5), sdp('ann', 5)],
    [sdp('ann', 7), sdp('ann', 7)],
    [sdp('bob', 1), sdp('ann', 5)],
    [sdp('ann', 2, 5000), sdp('ann', 6, 5000)],
  ] as const) {
    assert.equal(Buffer.from(continueOrigin(last, Buffer.from(given)).body).toString(), expected);
  }
});

describe('The BYE to a transferor whose REFER the module carries out', () => {
  const notify = (dialog: Dialog, state: string, event = 'refer'): void =>
    void dialog.send({
      method: 'NOTIFY',
      headers: [
        ['Event', event],
        ['Subscription-State', state],
      ],
    });

  /** Plays a transfer until the caller is bridged to the target, and returns what the module has sent at that moment. */
  async function transferred(response: EmbeddedSipResponse = { status: 202 }) {
    let transferor!: Dialog;
    const end = await FarEnd.with(
      bridging({
        intercept(request) {
          transferor = request.dialog!;
          request.respond(response);
          void transferor.partner!.connect({ uri: 'sip:carol@c.example' });
        },
      }),
    );
    const { invite } = await established(end);
    await end.sendBack(invite, 'REFER');
    await end.answer(end.request('INVITE'), 200, { body: sdp('carol') });
    await end.answer(end.request('INVITE'), 200, { body: sdp('ann', 2) });
    return { end, invite, transferor, sent: words(end.requests()) };
  }

  it('follows the response to the final NOTIFY, and to no other', async () => {
    const { end, transferor, sent } = await transferred();
    assert.deepEqual(sent, ['ACK', 'ACK']);
    for (const [state, event] of [
      ['active', 'refer'],
      ['terminated', 'dialog'],
      ['terminated;reason=noresource', 'refer;id=7'],
    ] as const) {
      await end.advance(1_000);
      notify(transferor, state, event);
      await end.answer(end.request('NOTIFY'), 200);
    }
    assert.equal(end.request('BYE').callId, transferor.callId);
  });

  it('is sent at the limit if the module reports no result', async () => {
    const { end } = await transferred();
    await end.advance(applicationLimits.transferResultMs);
    end.request('BYE');
    assert.equal(end.bench.counters.get('application_sip', 'transfer-timeout'), 1);
  });

  it('is sent at once if the REFER has created no subscription', async () => {
    for (const response of [
      { status: 403 },
      { status: 202, headers: [['Refer-Sub', 'false']] },
    ] as const)
      assert.deepEqual((await transferred(response)).sent, ['ACK', 'ACK', 'BYE']);
  });

  it('is not sent if the transferor hangs up first', async () => {
    const { end, invite, transferor } = await transferred();
    await end.sendBack(invite, 'BYE', { cseq: 8 });
    await end.advance(applicationLimits.transferResultMs);
    assert.deepEqual([end.requests(), end.ended], [[], [transferor]]);
    assert.equal(end.bench.counters.get('application_sip', 'transfer-timeout'), 0);
  });

  it('is sent by a new primary', async () => {
    const { end, transferor } = await transferred();
    assert.equal((await end.failOver()).request('BYE').callId, transferor.callId);
  });
});
