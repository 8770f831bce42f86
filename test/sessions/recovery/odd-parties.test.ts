import assert from 'node:assert/strict';
import { describe, it, mock, type TestContext } from 'node:test';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { StandIn } from '../../../src/sessions/recovery/stand-in.ts';
import { clientTransactionLimits } from '../../../src/protocol/sip/limits.ts';
import type { Call, StrictAgent } from '../../sim/site/strict-agent.ts';
import type { TextMessage } from '../../sim/site/text-message.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

/** Lets a server respond to some requests with a fixed status. */
function reject(server: StrictAgent, status: number, applies: (request: TextMessage) => boolean) {
  server.intercepts = (message, channel) => {
    if (message.status > 0 || !applies(message)) return false;
    server.transactions.respond(server.transactions.accept(message, channel), status, 'other');
    return true;
  };
}

/** Sends a request with the Call-ID and the From of a call, but in another dialog. Returns its final status. */
function sendBeside(rig: RecoverySite, phone: StrictAgent, call: Call, method: string, sdp = '') {
  const answer = call.response!;
  const routes = answer.all('record-route').toReversed();
  const headers = [`From: ${answer.first('from')}`, `Call-ID: ${call.callId}`];
  headers.push('Contact: <sip:x@198.51.100.66>', ...routes.map((it) => `Route: ${it}`));
  const parts = { method, uri: 'sip:room1@x', cseq: 9, to: '<sip:room1@x>;tag=other', headers };
  let final = 0;
  phone.transactions.request(
    { ...parts, ...(sdp !== '' && { sdp }), destination: ['UDP', phone.proxy] },
    phone.transactions.newBranch(),
    (status) => (final = status),
  );
  rig.run(1_000);
  return final;
}

/** Returns a site with a lower limit, which lasts until the end of a test. */
function siteWithLimit(t: TestContext, lower: object, limits: object = recoveryLimits) {
  const usual = { ...limits };
  t.after(() => Object.assign(limits, usual));
  Object.assign(limits, lower);
  return new RecoverySite();
}

describe('A callee with a malformed 2xx', () => {
  const cases: [string, RecoverySiteOptions, (headers: string[]) => string[]][] = [
    ['a line break', {}, (all) => ['Record-Route: <sip:203.0.113.1;lr;a=\nb>', ...all]],
    ['a forged stamp', {}, (all) => [...all, 'Record-Route: <sip:x;lr;beroute=s2;besig=1>']],
    [
      'a Record-Route without a scheme',
      { isAnchored: true, movesMedia: true },
      (all) => all.map((it) => it.replace(/^Record-Route: <[^;]*/u, 'Record-Route: <x')),
    ],
  ];
  for (const [name, options, change] of cases)
    it(`is not saved if that has ${name}`, () => {
      const rig = new RecoverySite(options);
      const { transactions } = rig.phone('gateway', 'UDP', '203.0.113.1:5060');
      const respond = transactions.respond.bind(transactions);
      transactions.respond = (transaction, status, tag, headers, sdp) =>
        respond(
          transaction,
          status,
          tag,
          status === 200 && headers ? change([...headers]) : headers,
          sdp,
        );
      const server = rig.servers.get('s1')!;
      server.intercepts = ({ status }) => status === 200;
      server.call('sip:+15550100@203.0.113.1');
      rig.run(2_000);
      rig.site.engines.find(({ sessions }) => sessions.length > 0)?.crash();
      rig.run(5_000);
      rig.crash('s1');
      rig.run(40_000);
      assert.deepEqual(
        [rig.count('lost_calls', 'hung-up'), rig.count('sip_drops', 'defect')],
        [0, 0],
      );
    });
});

it('A repair that throws is given up, and the others go on', () => {
  const rig = new RecoverySite({ lostCalls: 'hang-up' });
  const calls = rig.conference(2);
  const hangUp = mock.method(StandIn.prototype, 'hangUp');
  hangUp.mock.mockImplementationOnce(() => assert.fail('a defect'));
  rig.crash(rig.legOf(calls[0]!).name);
  rig.run(10_000);
  hangUp.mock.restore();
  assert.deepEqual(calls.map((it) => rig.dialogOf(it).state).sort(), ['ended', 'established']);
  assert.equal(rig.count('sip_drops', 'defect'), 1);
});

describe('A live call is left alone', () => {
  for (const lostCalls of ['hang-up', 'recover'])
    it(`under ${lostCalls} at a server that denies every call, and whose test has had no result`, () => {
      const rig = new RecoverySite({ lostCalls });
      for (const server of rig.servers.values()) reject(server, 481, ({ cseq }) => cseq === 0);
      const first = rig.phone('a').call('sip:room1@x');
      rig.run(300);
      rig.dialogOf(first).hangUp();
      rig.run(200);
      const [call] = rig.conference(1);
      rig.run(20_000);
      assert.deepEqual([rig.hasAudio(call!), rig.offersOf(call!)], [true, []]);
    });

  for (const name of ['caf\xe9', 'caf\xc3\xa9'])
    it(`if its tag and its Call-ID contain the bytes ${Buffer.from(name, 'latin1').toString('hex')}`, () => {
      const rig = new RecoverySite();
      rig.phone(name).call('sip:room1@x');
      rig.run(20_000);
      const legs = [...rig.servers.values()].flatMap(({ received }) => received);
      assert.deepEqual(
        legs.map(({ state }) => state),
        ['established'],
      );
      assert.ok(rig.count('recovery_limits', 'dialog') > 0);
    });
});

it('A quick restart is noticed although the first probe has been lost', () => {
  const rig = new RecoverySite();
  let probes = 0;
  for (const server of rig.servers.values())
    server.intercepts = (it) => it.cseq === 0 && probes++ === 0;
  const [call] = rig.conference(1);
  rig.run(5_000);
  const { server } = rig.legOf(call!);
  server.forget(call!.callId);
  rig.untilAudio([call!], 5_000);
  assert.equal(rig.offersOf(call!).length, 1);
});

it('A restart before the first probe is noticed once the server has confirmed a further call', () => {
  const rig = new RecoverySite({ remoteServers: 1 });
  const server = rig.servers.get('s1')!;
  server.intercepts = ({ cseq }) => cseq === 0;
  const [call] = rig.conference(1);
  server.forget(call!.callId);
  server.intercepts = undefined;
  rig.run(400_000);
  assert.deepEqual(rig.offersOf(call!), []);
  rig.conference(1);
  rig.untilAudio([call!], 15_000);
});

it('A call that ends each of its servers is hung up at the limit', () => {
  const rig = new RecoverySite();
  const [call] = rig.conference(1);
  for (let losses = 0; losses <= recoveryLimits.recoveriesMax; losses++) {
    const { name } = rig.legOf(call!);
    rig.crash(name);
    rig.run(5_000);
    rig.restart(name);
    rig.run(5_000);
  }
  assert.equal(rig.offersOf(call!).length, recoveryLimits.recoveriesMax);
  assert.equal(rig.dialogOf(call!).endedBy, 'remote-bye');
  assert.equal(rig.count('recovery_limits', 'recoveries'), 1);
});

describe('A saved call is not changed by', () => {
  it('an offer that its server has rejected', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    const [caller, { name, server }] = [rig.dialogOf(call!), rig.legOf(call!)];
    rig.changeSdp(caller, 'a=accepted');
    rig.request(caller, 'UPDATE');
    rig.request(caller, 'INVITE');
    const accepted = caller.localSdp;
    rig.changeSdp(caller, 'a=rejected');
    reject(server, 488, ({ method }) => method === 'INVITE');
    assert.equal(rig.request(caller, 'INVITE').status, 488);
    caller.localSdp = accepted;
    rig.crash(name);
    rig.untilAudio([call!], 5_000);
    assert.equal(rig.offersOf(call!)[0]!.body, accepted);
  });

  for (const method of ['BYE', 'INVITE'])
    it(`the ${method} of a dialog with another To tag`, () => {
      const rig = new RecoverySite();
      const [call] = rig.conference(1);
      const sdp = rig.dialogOf(call!).localSdp!.replace(/c=IN IP4 \S+/u, 'c=IN IP4 198.51.100.66');
      const other = rig.phone('x', 'UDP', '198.51.100.66:5060');
      assert.equal(sendBeside(rig, other, call!, method, method === 'BYE' ? '' : sdp), 481);
      rig.crash(rig.legOf(call!).name);
      rig.untilAudio([call!], 5_000);
      const [offer] = rig.offersOf(call!);
      assert.doesNotMatch(offer!.first('contact') + offer!.body, /198\.51\.100\.66/u);
    });

  it('more requests for unknown dialogs than the table has room for', (t) => {
    const rig = siteWithLimit(t, { callsMax: 20 });
    const [call] = rig.conference(1);
    const other = rig.phone('x');
    for (let at = 0; at < 30; at++) {
      const from = {
        first: () => `<sip:x@x>;tag=${at}`,
        all: call!.response!.all.bind(call!.response),
      };
      sendBeside(rig, other, { callId: call!.callId, response: from } as unknown as Call, 'INFO');
    }
    rig.crash(rig.legOf(call!).name);
    rig.untilAudio([call!], 5_000);
    assert.equal(rig.count('recovery_limits', 'calls-full'), 0);
  });
});

it('The offers without a final response are limited', (t) => {
  const rig = siteWithLimit(t, { openOffersMax: 1 });
  const calls = Array.from({ length: 6 }, () => rig.conference(1)[0]!);
  for (const call of calls) rig.request(rig.dialogOf(call), 'INVITE');
  assert.equal(rig.count('recovery_limits', 'offers'), 0);
  rig.legOf(calls[0]!).server.intercepts = ({ method }) => method === 'INVITE';
  for (const call of calls) rig.dialogOf(call).send('INVITE', [], () => undefined);
  rig.run(100);
  assert.ok(rig.count('recovery_limits', 'offers') >= 3);
});

it("A repair above the limit of the peer's open requests is tried again", (t) => {
  const rig = siteWithLimit(t, { transactionsMax: 1 }, clientTransactionLimits);
  const calls = rig.conference();
  rig.crash(rig.legOf(calls[0]!).name);
  rig.untilAudio(calls, 10_000);
  assert.ok(rig.count('recovery_limits', 'requests') > 0);
});

it('A transfer names a recovered call by the tag of its new server', () => {
  const rig = new RecoverySite();
  const [call, second] = rig.conference(2);
  const answer = call!.response!;
  rig.crash(rig.legOf(call!).name);
  rig.untilAudio([call!, second!], 5_000);
  rig.run(1_000);
  const { name } = rig.legOf(call!);
  const [invite] = rig.requestsAt('server', call!.callId, 'ACK').slice(-1);
  const named = (tag?: string) => `${call!.callId};to-tag=${tag};from-tag=${answer.tag('from')}`;
  const [shown, real] = [named(answer.tag('to')), named(invite!.tag('to'))];
  assert.notEqual(shown, real);

  const headers = [`Replaces: ${shown}`];
  const replacing = rig.phone('b').call('sip:elsewhere@x', undefined, { headers });
  rig.run(1_000);
  assert.equal(rig.legOf(replacing).name, name);
  assert.equal(rig.requestsAt('server', replacing.callId, 'INVITE')[0]!.first('replaces'), real);

  const target = (value: string) => `<sip:x@y?Replaces=${encodeURIComponent(value)}>`;
  rig.request(rig.dialogOf(second!), 'REFER', [`Refer-To: ${target(shown)}`]);
  const [refer] = rig.requestsAt('server', second!.callId, 'REFER');
  assert.equal(refer!.first('refer-to'), target(real));
});

for (const [status, legCount] of [
  [488, 1],
  [491, 1],
  [408, 0],
  [481, 0],
] as const)
  it(`A browser without candidates ${legCount > 0 ? 'keeps' : 'loses'} its call if it rejects the second offer with ${status}`, () => {
    const rig = new RecoverySite();
    const phone = rig.phone('browser', 'TCP');
    const call = phone.call('sip:room1@example.com');
    rig.run(2_000);
    rig.changeSdp(rig.dialogOf(call), 'a=ice-ufrag:new');
    rig.crash(rig.legOf(call).name);
    rig.untilAudio([call], 5_000);
    reject(phone, status, ({ method }) => method === 'INVITE');
    rig.run(40_000);
    assert.equal(rig.legsOf(call.callId).length, legCount);
    if (legCount > 0) assert.match(rig.legOf(call).dialog.remoteSdp!, /a=ice-ufrag:new/u);
  });
