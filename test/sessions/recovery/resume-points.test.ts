import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { readResumePoint } from '../../../src/sessions/recovery/resume-points.ts';
import { testimonyRequest } from '../../../src/sessions/recovery/witness.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { account, AccountCarrier } from '../../sim/site/account-carrier.ts';
import { publicAddressOf } from '../../sim/site/peer-sockets.ts';
import type { Dialog } from '../../sim/site/strict-agent.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

const layouts: Record<string, RecoverySiteOptions> = {
  'remote servers': {},
  'sidecars over TCP with anchored media': {
    remoteServers: 0,
    isAnchored: true,
    serverTransport: 'TCP',
  },
};

const setPoint = (rig: RecoverySite, dialog: Dialog, point: string, method = 'NOTIFY') =>
  rig.request(dialog, method, ['Event: sailring;id=1', `X-Sailring-Resume: ${point}`]).status;

const destinationsOf = (rig: RecoverySite, call: Parameters<RecoverySite['offersOf']>[0]) =>
  rig
    .offersOf(call)
    .map(({ uri }) => /:(.*)@/u.exec(uri)![1])
    .sort();

for (const [layout, options] of Object.entries(layouts))
  describe(`resume points with ${layout}`, () => {
    for (const fault of ['crash', 'cutPower'] as const)
      it(`bring both legs of a call to one server after a ${fault}, and after a second one`, () => {
        const rig = new RecoverySite(options);
        const incoming = rig.conference(1)[0]!;
        const callee = rig.phone('callee', 'UDP', '203.0.113.1:5060');
        const outgoing = rig.legOf(incoming).server.call('sip:bob@203.0.113.1');
        rig.run(1_000);
        assert.equal(setPoint(rig, rig.legOf(incoming).dialog, 'pair/pair-1/caller'), 200);
        assert.equal(setPoint(rig, rig.dialogOf(outgoing), 'pair/pair-1/callee'), 200);
        const parties = [rig.dialogOf(incoming), callee.received[0]!];
        for (let round = 0; round < 2; round++) {
          const { name } = rig.legOf(incoming);
          rig[fault](name);
          rig.until(() => parties.every((it) => rig.isHeard(it)), 15_000, outgoing.callId);
          assert.equal(rig.legOf(outgoing).name, rig.legOf(incoming).name);
          const mark = rig.legOf(outgoing).dialog.invite!.message.first('x-sailring-recovered');
          assert.match(mark, new RegExp(`^${name};age=\\d+;resume=callee$`, 'u'));
          rig.restart(name);
          rig.run(15_000);
        }
        assert.equal(callee.received.length, 1);
        parties[1]!.hangUp();
        rig.legOf(incoming).dialog.hangUp();
        rig.finish();
        assert.deepEqual([parties[0]!.endedBy, parties[1]!.byeStatus], ['remote-bye', 200]);
        for (const { callId } of parties)
          assert.ok(
            rig.requestsAt('party', callId).every((it) => /INVITE|ACK|BYE/u.test(it.method)),
          );
      });

    for (const keys of [
      ['same', 'same'],
      ['a', 'b'],
      ['c', 'd'],
    ])
      it(`recover both ends of a server's call to itself, with the keys ${keys.join()}`, () => {
        const rig = new RecoverySite(options);
        const { name, server, dialog } = rig.legOf(rig.conference(1)[0]!);
        const hop = server.call(`sip:room1@${publicAddressOf('UDP')}`);
        rig.run(1_000);
        dialog.hangUp();
        for (const [at, end] of [rig.dialogOf(hop), rig.legOf(hop).dialog].entries())
          setPoint(rig, end, `hop/${keys[at]}`);
        rig.crash(name);
        rig.run(8_000);
        const [one, other] = rig.legsOf(hop.callId).map((it) => it.dialog);
        assert.ok(
          one && other && rig.areConnected(one, other),
          rig.site.cluster.trace.ofCall(hop.callId),
        );
        one.hangUp();
        rig.finish();
        assert.deepEqual([one.byeStatus, other.endedBy], [200, 'remote-bye']);
      });
  });

describe('a resume point', () => {
  for (const [last, status, destinations] of [
    ['second', 200, ['second']],
    ['none', 200, ['room1']],
    ['not valid', 400, []],
    [`long//${'x'.repeat(recoveryLimits.resumeBytesMax)}`, 400, []],
  ] as const)
    it(`is replaced by "${last.slice(0, 12)}"`, () => {
      const rig = new RecoverySite();
      const call = rig.conference(1)[0]!;
      const { name, dialog } = rig.legOf(call);
      setPoint(rig, dialog, 'first');
      assert.equal(setPoint(rig, dialog, last), status);
      rig.crash(name);
      rig.run(5_000);
      assert.deepEqual(destinationsOf(rig, call), destinations);
      assert.equal(rig.dialogOf(call).state, status === 200 ? 'established' : 'ended');
      assert.equal(rig.count('sip_refusals', 'bad-resume-point'), status === 200 ? 0 : 1);
    });

  it('can be changed by the new server before its answer has arrived', () => {
    const rig = new RecoverySite();
    const call = rig.conference(1)[0]!;
    for (const point of ['a', 'b', 'first']) setPoint(rig, rig.legOf(call).dialog, point);
    rig.behaviour = () => ({ ringMs: 2_000 });
    rig.crash(rig.legOf(call).name);
    const ringing = () =>
      [...rig.servers.values()].flatMap((it) => it.received).find((it) => it.state === 'ringing');
    rig.until(() => ringing() !== undefined, 5_000);
    setPoint(rig, ringing()!, 'second');
    rig.untilAudio([call], 5_000);
    rig.crash(rig.legOf(call).name);
    rig.untilAudio([call], 8_000);
    assert.deepEqual(destinationsOf(rig, call), ['first', 'second']);
  });

  it('leads to the server of a routing key from the rules', () => {
    const rig = new RecoverySite();
    const calls = [1, 2, 3, 4, 5, 6].flatMap((room) => rig.conference(1, `room${room}`));
    const { name, dialog } = rig.legOf(calls[0]!);
    const at = calls.findLastIndex((it) => rig.legOf(it).name !== name);
    setPoint(rig, dialog, `room/room${at + 1}`);
    rig.crash(name);
    rig.untilAudio(calls, 5_000);
    assert.equal(rig.legOf(calls[0]!).name, rig.legOf(calls[at]!).name);
  });

  it('keeps the legs together if their server returns while the first offers wait at a slow peer', () => {
    const rig = new RecoverySite({ remoteServers: 0 });
    rig.run(35_000);
    const phone = rig.phone('phone');
    const calls = Array.from({ length: 150 }, () => {
      rig.run(20);
      return phone.call('sip:room1@example.com');
    });
    rig.run(3_000);
    const { name } = rig.legOf(calls[0]!);
    const { ring } = rig.site.cluster.peer(name).core.view();
    const [, next] = ring.successors(digestOf('room1'), 2);
    rig.site.cluster.standStill(next!, 2_800, 5_000);
    rig.crash(name);
    rig.run(1_100);
    rig.restart(name);
    rig.untilAudio(calls, 15_000);
    assert.deepEqual(new Set(calls.map((it) => rig.legOf(it).name)), new Set([next]));
  });

  it('leads back to the restarted server if the new one has rejected all legs', () => {
    const rig = new RecoverySite({ remoteServers: 0 });
    const calls = rig.conference(5);
    const { name, server } = rig.legOf(calls[0]!);
    for (const other of rig.servers.values())
      if (other !== server)
        other.behaviour = (_, { method }) => (method === 'INVITE' ? { rejection: 480 } : {});
    rig.crash(name);
    rig.until(() => calls.every((it) => rig.offersOf(it).length > 1), 5_000);
    rig.restart(name);
    rig.untilAudio(calls, 5_000);
  });

  it('cannot be set by a client, even through its server', () => {
    const rig = new RecoverySite();
    const headers = ['X-Sailring-Resume: forged', 'x_sailring_resume: forged'];
    const call = rig.phone('phone').call('sip:room1@example.com', undefined, { headers });
    rig.run(2_000);
    rig.request(rig.dialogOf(call), 'INFO', headers);
    rig.crash(rig.legOf(call).name);
    rig.untilAudio([call], 5_000);
    assert.deepEqual(destinationsOf(rig, call), ['room1']);
    for (const it of rig.requestsAt('server', call.callId))
      assert.equal(it.first('x-sailring-resume') + it.first('x_sailring_resume'), '');
  });

  for (const added of ['X-Sailring-Resume: forged', 'Event: refer', 'Contact'])
    it(`is void if the party may have added headers to its NOTIFY, as ${added} shows`, () => {
      const rig = new RecoverySite();
      const call = rig.conference(1)[0]!;
      const { name, dialog } = rig.legOf(call);
      setPoint(rig, dialog, 'first');
      if (added === 'Contact')
        rig.request(rig.dialogOf(call), 'INFO', ['Contact: <sip:a@192.0.2.1?l=9>']);
      else rig.request(dialog, 'NOTIFY', [added, 'Event: sailring', 'X-Sailring-Resume: second']);
      rig.crash(name);
      rig.finish();
      assert.deepEqual([rig.offersOf(call), rig.dialogOf(call).endedBy], [[], 'remote-bye']);
    });

  it('cannot be set by another server that knows the dialog', () => {
    const rig = new RecoverySite();
    const call = rig.conference(1)[0]!;
    const { name, server, dialog } = rig.legOf(call);
    const { transactions } = [...rig.servers.values()].find((it) => it !== server)!;
    server.transactions.request = (request, branch, responded) =>
      transactions.request({ ...request, source: undefined }, branch, responded);
    setPoint(rig, dialog, 'foreign');
    rig.crash(name);
    rig.untilAudio([call], 5_000);
    assert.deepEqual(destinationsOf(rig, call), ['room1']);
  });

  it('may be the body of a NOTIFY from the server, but not from the client', () => {
    const rig = new RecoverySite();
    const call = rig.conference(1)[0]!;
    const { name, server, dialog } = rig.legOf(call);
    const send = server.transactions.request.bind(server.transactions);
    server.transactions.request = (request, ...rest) =>
      send({ ...request, body: 'bridge/key\r\n' }, ...rest);
    const statuses = [dialog, rig.dialogOf(call)].map(
      (it) => rig.request(it, 'NOTIFY', ['Event: sailring']).status,
    );
    assert.deepEqual(statuses, [200, 489]);
    rig.crash(name);
    rig.untilAudio([call], 5_000);
    assert.deepEqual(destinationsOf(rig, call), ['bridge']);
  });

  it('gets no response if it comes from a scanner', () => {
    const sip = { protection: { droppedUserAgents: ['scanner'] } };
    const rig = new RecoverySite({ keys: { sip } });
    const statuses: number[] = [];
    rig
      .dialogOf(rig.conference(1)[0]!)
      .send('NOTIFY', ['Event: sailring', 'User-Agent: scanner'], (it) => statuses.push(it));
    rig.run(400);
    assert.deepEqual(statuses, []);
  });

  it('reaches no client, even without lostCalls', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore' });
    const call = rig.conference(1)[0]!;
    for (const method of ['NOTIFY', 'UPDATE'])
      assert.equal(setPoint(rig, rig.legOf(call).dialog, 'secret', method), 200);
    const received = rig.requestsAt('party', call.callId);
    assert.deepEqual(
      received.map((it) => it.method + it.first('x-sailring-resume')),
      ['UPDATE'],
    );
  });

  it('has a destination, and optionally a routing key and a value', () => {
    assert.deepEqual(readResumePoint('+1%23/a%2Fb c/x~1'), {
      destination: '+1%23',
      digest: digestOf('a/b c'),
      value: 'x~1',
    });
    assert.deepEqual(readResumePoint('600//'), { destination: '600', value: '' });
    for (const text of ['', '/key', 'a@b', 'a/%', 'a/b/c;age=1', 'a/b/c/d', 'a>', '%x'])
      assert.equal(readResumePoint(text), 'invalid', text);
  });
});

describe('an outgoing call on a trunk', () => {
  function callOut(trunk: object) {
    const acme = { name: 'acme', sources: ['203.0.113.1'], gateways: ['203.0.113.1'], ...trunk };
    const rig = new RecoverySite({ keys: { trunks: [acme] } });
    const gateway = rig.phone('gateway', 'UDP', '203.0.113.1:5060');
    if ('credentials' in trunk)
      new AccountCarrier([gateway], rig.site.cluster.clock).needsRegistration = false;
    const call = rig.servers.get('s1')!.call('sip:+442079460123@203.0.113.1');
    rig.run(2_000);
    assert.equal(call.status, 200);
    return { rig, gateway, call, party: gateway.received[0]! };
  }

  it('keeps its outgoing channel and its password through two crashes', () => {
    const numbers = { country: 'GB', format: 'national' };
    const { rig, call, party } = callOut({ credentials: account, numbers });
    setPoint(rig, rig.dialogOf(call), 'pair');
    for (let round = 0; round < 2; round++) {
      rig.crash(round === 0 ? 's1' : rig.legOf(call).name);
      rig.run(10_000);
      assert.ok(rig.isHeard(party), rig.site.cluster.trace.ofCall(call.callId));
      assert.equal(rig.legOf(call).dialog.invite!.message.first('x-sailring-trunk'), 'acme');
      const { trunkCalls } = rig.site.cluster.running[0]!.core;
      assert.deepEqual(
        ['iacme', 'oacme'].map((it) => trunkCalls.callsOn(it)),
        [0, 1],
      );
    }
    rig.legOf(call).dialog.hangUp();
    rig.finish();
    assert.equal(party.endedBy, 'remote-bye');
  });

  it('is reported if the carrier challenges its BYE and the trunk has no password', () => {
    const { rig, gateway } = callOut({});
    new AccountCarrier([gateway], rig.site.cluster.clock).needsRegistration = false;
    rig.crash('s1');
    rig.run(5_000);
    assert.equal(rig.count('lost_calls', 'bye-rejected'), 1);
  });
});

it('An offer goes on while busy peers are slow to reply, because its end would hang up the other leg', (t) => {
  const rig = new RecoverySite();
  const call = rig.conference(1)[0]!;
  rig.behaviour = () => ({ ringMs: 2_500 });
  rig.crash(rig.legOf(call).name);
  rig.until(() => rig.offersOf(call).length > 0, 5_000);
  const { mock } = t.mock.method(testimonyRequest, 'send', () => undefined);
  rig.run(3_000);
  mock.restore();
  rig.untilAudio([call], 10_000);
  assert.equal(rig.offersOf(call).length, 1);
});
