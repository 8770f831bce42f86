import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { targetFailover, type FailoverPolicy } from '../../../src/base/failover-policy.ts';
import { buildResponse, type SipMessage } from '../../../src/protocol/sip/index.ts';
import type { Arrival } from '../../../src/proxy/sip-proxy/arrival.ts';
import { forwardingLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import type { SipTarget } from '../../../src/proxy/sip-proxy/sip-target.ts';
import { Trunks } from '../../../src/proxy/sip-proxy/trunks/trunks.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import {
  arrivalOf,
  clusterView,
  configWith,
  listenerNames,
  parsed,
  type PipelineOverrides,
} from '../../support/pipeline-parts.ts';
import { trunkWith } from '../../support/trunks.ts';
import { connected, PipelinePeer, roomRules } from '../../support/pipeline-peer.ts';
import { request, type RequestOptions } from '../../support/sip-text.ts';

const statuses = { a: 'ready', b: 'ready', c: 'ready' } as const;
const udp = (address: string): SipTarget => ({
  transport: 'UDP',
  address,
  port: 5060,
  serverName: '',
});
const [east, west] = ['203.0.113.1', '203.0.113.2'];
const fromServer = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal' }),
});
const overTcp = arrivalOf({ transport: 'TCP', flow: 't1-1' });
const tcpVia = ['SIP/2.0/TCP 198.51.100.7:5070;branch=z9hG4bKtcp'];
const outgoing: RequestOptions = {
  uri: 'sip:100@carrier.example',
  via: ['SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKserver'],
};

function cluster(overrides: PipelineOverrides = {}) {
  const clock = new Clock();
  const peers = Object.keys(statuses).map((name) => {
    const { now, schedule } = clock;
    const peer = new PipelinePeer(name, clusterView(name, statuses), {
      now,
      schedule,
      ...overrides,
    });
    peer.targets = [udp(east), udp(west)];
    return peer;
  });
  const { a, b } = connected(peers);
  const run = (durationMs: number): void => {
    for (let passedMs = 0; passedMs <= durationMs; passedMs += 100) {
      if (passedMs > 0) clock.run(100);
      for (const peer of peers) peer.letAnswersArrive();
    }
    for (const peer of peers) assert.deepEqual(peer.defects, []);
  };
  return { a: a!, b: b!, run };
}

function respond(
  peer: PipelinePeer,
  to: SipMessage,
  status: number,
  headers: [string, string][] = [],
): void {
  const contact: [string, string] = ['Contact', '<sip:callee@203.0.113.99>'];
  const response = buildResponse(to, { status, toTag: 'callee', headers: [contact, ...headers] });
  peer.pipeline.receiveResponse(response);
  assert.deepEqual(peer.defects, []);
}

const sent = (peer: PipelinePeer, at: number): SipMessage => parsed(peer.sent.at(at)!.message);
const sentLines = (peer: PipelinePeer): string[] =>
  peer.sent.map(({ message, target }) => `${parsed(message).method} ${target.address}`);
const answers = (peer: PipelinePeer): number[] =>
  peer.answered.map(({ message }) => message.status);
const deliveries = (peer: PipelinePeer, method: string) =>
  peer.delivered.filter(({ message }) => message.method === method);

describe('An outgoing call with two targets', () => {
  it('goes to the second target with a new branch after a 503, which the server never sees', () => {
    const { a } = cluster();
    a.hear(outgoing, fromServer);
    respond(a, sent(a, 0), 503);
    assert.deepEqual(sentLines(a), [`INVITE ${east}`, `INVITE ${west}`, `ACK ${east}`]);
    assert.notEqual(sent(a, 0).topVia?.branch, sent(a, 1).topVia?.branch);
    assert.equal(sent(a, 2).topVia?.branch, sent(a, 0).topVia?.branch);
    respond(a, sent(a, 1), 503, [['Retry-After', '60']]);
    assert.deepEqual(answers(a), [503]);
    assert.equal(a.answered[0]!.message.header('retry-after'), undefined);
  });

  it('leaves a silent target after 2 s, and the next call tries that target last', () => {
    const { a, run } = cluster();
    a.hear(outgoing, fromServer);
    run(1_900);
    assert.deepEqual(sentLines(a), [`INVITE ${east}`, `INVITE ${east}`]);
    run(200);
    a.hear({ ...outgoing, callId: 'next' }, fromServer);
    assert.deepEqual(sentLines(a).slice(2), [`INVITE ${west}`, `INVITE ${west}`]);
  });

  it('cancels the first target if it rings late, and hangs up if it answers', () => {
    const { a, run } = cluster();
    a.hear(outgoing, fromServer);
    run(2_100);
    respond(a, sent(a, -1), 180);
    respond(a, sent(a, 0), 180);
    respond(a, sent(a, 0), 200);
    assert.deepEqual(sentLines(a).slice(3), [`CANCEL ${east}`, `ACK ${east}`, `BYE ${east}`]);
    respond(a, sent(a, 3), 200);
    respond(a, sent(a, 5), 200);
    run(10_000);
    assert.equal(a.sent.length, 6);
    assert.deepEqual(answers(a), [100, 180]);
  });

  it('is reported once for each target, although the silent one gets retransmissions', () => {
    const reported: string[] = [];
    const { a, run } = cluster({
      events: { sent: (_, destination) => void reported.push(destination) },
    });
    a.hear(outgoing, fromServer);
    run(2_100);
    respond(a, sent(a, -1), 180);
    run(10_000);
    assert.ok(sentLines(a).lastIndexOf(`INVITE ${east}`) > 2);
    assert.deepEqual(reported, [`${east}:5060`, `${west}:5060`]);
  });

  it('returns to a slow first target if the second is silent too', () => {
    const { a, run } = cluster();
    a.hear(outgoing, fromServer);
    run(2_100);
    respond(a, sent(a, 0), 200);
    assert.deepEqual(answers(a), [100, 200]);
  });

  it('passes on the 503 of a slow first target if the second has had the call already', () => {
    const { a, run } = cluster();
    a.hear(outgoing, fromServer);
    run(2_100);
    for (const status of [100, 503]) respond(a, sent(a, 0), status);
    assert.deepEqual(answers(a), [100, 100, 503]);
  });

  it('is cancelled at the running target when the CANCEL enters at another peer', () => {
    const { a, b, run } = cluster();
    a.hear(outgoing, fromServer);
    respond(a, sent(a, 0), 503);
    respond(a, sent(a, 1), 180);
    b.hear({ ...outgoing, method: 'CANCEL' }, fromServer);
    run(0);
    assert.equal(sentLines(a).at(-1), `CANCEL ${west}`);
    assert.equal(sent(a, -1).header('via'), sent(a, 1).header('via'));
    assert.deepEqual([answers(b), b.sent], [[200], []]);
  });

  it('does not fail over at a peer that only saw a retransmission', () => {
    const { a, b, run } = cluster();
    a.hear(outgoing, fromServer);
    b.hear(outgoing, fromServer);
    respond(a, sent(a, 0), 180);
    run(5_000);
    assert.deepEqual([...sentLines(a), ...sentLines(b)], [`INVITE ${east}`, `INVITE ${east}`]);
  });

  it('answers a challenge at the target that sent it', () => {
    const { a } = cluster();
    a.hear(outgoing, fromServer);
    respond(a, sent(a, 0), 503);
    respond(a, sent(a, 1), 407);
    a.hear({ ...outgoing, cseq: 2, extra: ['Proxy-Authorization: Digest nonce="n"'] }, fromServer);
    assert.equal(sentLines(a).at(-1), `INVITE ${west}`);
  });

  it('ignores a 503 whose Via the cluster did not sign', () => {
    const { a } = cluster();
    a.hear(outgoing, fromServer);
    const forged = a.sent[0]!.message.toString().replace(/;sr=a~a0~./, ';sr=a~a0~%');
    respond(a, parsed(Buffer.from(forged)), 503);
    assert.deepEqual([a.sent.length, answers(a)], [1, []]);
  });
});

describe('An outgoing request other than INVITE with two targets', () => {
  it('stays at a silent target if it is a MESSAGE, which the next one tries last', () => {
    const { a, run } = cluster();
    const message = { ...outgoing, method: 'MESSAGE' };
    a.hear(message, fromServer);
    run(10_000);
    a.hear(message, fromServer);
    a.hear({ ...message, callId: 'next' }, fromServer);
    assert.deepEqual(sentLines(a), [`MESSAGE ${east}`, `MESSAGE ${east}`, `MESSAGE ${west}`]);
  });

  it("repeats the final response for a retransmission, whether it is a target's or the peer's own", () => {
    const { a } = cluster();
    const answered = { ...outgoing, method: 'MESSAGE' };
    a.hear(answered, fromServer);
    respond(a, sent(a, 0), 200);
    a.hear(answered, fromServer);
    const failing = { ...answered, callId: 'next' };
    a.hear(failing, fromServer);
    a.sent.at(-1)!.failed();
    a.sent.at(-1)!.failed();
    a.hear(failing, fromServer);
    assert.deepEqual(answers(a), [200, 200, 500, 500]);
    assert.equal(a.sent.length, 3);
  });

  it('moves on after a 503 or a transport error', () => {
    const { a } = cluster();
    a.hear({ ...outgoing, method: 'MESSAGE' }, fromServer);
    respond(a, sent(a, 0), 503);
    a.hear({ ...outgoing, method: 'MESSAGE', callId: 'next' }, fromServer);
    a.sent.at(-1)!.failed();
    assert.deepEqual(
      sentLines(a),
      [east, west, east, west].map((it) => `MESSAGE ${it}`),
    );
  });

  it('leaves a silent target after 8 s if it is a REGISTER', () => {
    const { a, run } = cluster();
    a.hear({ ...outgoing, method: 'REGISTER' }, fromServer);
    run(7_900);
    assert.equal(a.sent.length, 1);
    run(200);
    assert.deepEqual(sentLines(a), [`REGISTER ${east}`, `REGISTER ${west}`]);
  });
});

describe('An incoming call that a server rejects with 503', () => {
  for (const [transport, via, arrival] of [
    ['UDP', {}, arrivalOf()],
    ['TCP', { via: tcpVia }, overTcp],
  ] as const) {
    for (const order of [
      [200, 487],
      [487, 200],
    ]) {
      it(`is cancelled over ${transport} at the next instance, which sends ${order.join(' and ')}`, () => {
        const { a, run } = cluster();
        a.route(via, arrival);
        respond(a, a.last.message, 503);
        const invite = deliveries(a, 'INVITE')[1]!.message;
        respond(a, invite, 180);
        a.route({ ...via, method: 'CANCEL' }, arrival);
        const cancel = a.last.message;
        assert.equal(cancel.header('via'), invite.header('via'));
        for (const status of order) respond(a, status === 200 ? cancel : invite, status);
        assert.deepEqual(answers(a), [180, ...order]);
        run(5_000);
        assert.equal(deliveries(a, 'CANCEL').length, 1);
      });
    }
  }

  it('goes to up to three instances, each of which gets its ACK', () => {
    const { a } = cluster();
    a.route({});
    for (const at of [0, 1, 2]) respond(a, deliveries(a, 'INVITE')[at]!.message, 503);
    const instancesOf = (method: string) =>
      deliveries(a, method).map(({ envelope }) => envelope.instance);
    assert.deepEqual(instancesOf('INVITE').toSorted(), ['a', 'b', 'c']);
    assert.deepEqual(instancesOf('ACK'), instancesOf('INVITE'));
    assert.deepEqual(answers(a), [503]);
  });

  it('does not take a repeated 503 for that of the next instance', () => {
    const { a } = cluster();
    a.route({});
    for (let copy = 0; copy < 2; copy++) respond(a, a.delivered[0]!.message, 503);
    assert.deepEqual([deliveries(a, 'INVITE').length, deliveries(a, 'ACK').length], [2, 2]);
  });

  it('stays where its routing key is in use, and the caller gets the 503 without Retry-After', () => {
    const { a } = cluster();
    a.rules = roomRules;
    a.pipeline.options.tracked.settledKeyStateAt = () => 'active';
    a.route({ extra: ['X-Room: 7'] });
    respond(a, a.last.message, 503, [['Retry-After', '30']]);
    assert.deepEqual([a.delivered.length, answers(a)], [1, [503]]);
    assert.equal(a.answered[0]!.message.header('retry-after'), undefined);
  });

  it('is cancelled at the next instance if a CANCEL through another peer crossed the 503', () => {
    const { a, b, run } = cluster();
    a.route({});
    b.route({ method: 'CANCEL' });
    respond(a, a.delivered[0]!.message, 503);
    run(0);
    const next = deliveries(a, 'INVITE')[1]!;
    respond(a, next.message, 180);
    assert.deepEqual(
      [a.last.message.method, a.last.envelope.instance],
      ['CANCEL', next.envelope.instance],
    );
  });

  it('brings the answer to the challenge of the next instance back there, through any peer', () => {
    const { a, b, run } = cluster();
    a.route({});
    respond(a, a.last.message, 503);
    run(0);
    const { instance } = deliveries(a, 'INVITE')[1]!.envelope;
    assert.equal(b.route({ cseq: 2, extra: ['Authorization: Digest nonce="n"'] }), instance);
  });
});

describe("A trunk's failover policy", () => {
  const dialled = { ...outgoing, uri: 'sip:100@acme.trunk.invalid' };
  function dial(failover: Partial<FailoverPolicy>, call: RequestOptions = {}) {
    const trunk = trunkWith({ gateways: [east], failover: { ...targetFailover, ...failover } });
    const peers = cluster({ trunks: new Trunks([trunk]) });
    peers.a.hear({ ...dialled, ...call }, fromServer);
    return peers;
  }
  const inviteTo = (peer: PipelinePeer, address: string): SipMessage =>
    sent(peer, sentLines(peer).indexOf(`INVITE ${address}`));

  for (const [failover, status, expected] of [
    [{ statuses: [480] }, 480, []],
    [{ statuses: [480] }, 503, [503]],
    [{ attemptsMax: 1 }, 503, [503]],
  ] as const) {
    it(`${JSON.stringify(failover)} ${expected.length > 0 ? 'passes on' : 'retries'} a ${status}`, () => {
      const { a } = dial(failover);
      respond(a, sent(a, 0), status);
      assert.deepEqual(answers(a), expected);
      assert.equal(sentLines(a).includes(`INVITE ${west}`), expected.length === 0);
    });
  }

  it('does not apply to an in-dialog request', () => {
    const { a } = dial({ statuses: [481] }, { method: 'BYE', toTag: 'callee' });
    respond(a, sent(a, 0), 481);
    assert.deepEqual([sentLines(a), answers(a)], [[`BYE ${east}`], [481]]);
  });

  it('leaves a silent gateway after `responseMs`, or never with 0', () => {
    const counts = [500, 0].map((responseMs) => {
      const { a, run } = dial({ responseMs });
      run(responseMs || 10_000);
      return new Set(sentLines(a)).size;
    });
    assert.deepEqual(counts, [2, 1]);
  });

  it('cancels a gateway that only sends 100 Trying, and hangs up if it answers late', () => {
    const { a, run } = dial({ progressMs: 5_000 });
    respond(a, sent(a, 0), 100);
    run(4_900);
    respond(a, sent(a, 0), 100);
    assert.equal(a.sent.length, 1);
    run(100);
    respond(a, sent(a, 0), 200);
    respond(a, inviteTo(a, west), 200);
    const toEast = ['CANCEL', 'ACK', 'BYE'].map((method) => `${method} ${east}`);
    assert.deepEqual(sentLines(a).slice(1), [`INVITE ${west}`, ...toEast]);
    assert.deepEqual(answers(a), [100, 100, 200]);
  });

  for (const order of [
    [100, 183],
    [183, 100],
  ]) {
    it(`lets a call ring after ${order.join(' and ')}`, () => {
      const { a, run } = dial({ progressMs: 5_000 });
      for (const status of order) respond(a, sent(a, 0), status);
      run(60_000);
      assert.deepEqual([a.sent.length, answers(a)], [1, order]);
    });
  }

  for (const isSilent of [false, true]) {
    it(`repeats a 408 until its ACK if the last gateway ${isSilent ? 'is silent' : 'stalls'} too`, () => {
      const { a, run } = dial({ progressMs: 5_000 });
      respond(a, sent(a, 0), 100);
      run(5_000);
      if (!isSilent) respond(a, inviteTo(a, west), 100);
      run(5_500);
      a.hear({ ...dialled, method: 'ACK', toTag: 'callee' }, fromServer);
      assert.ok(!sentLines(a).includes(`ACK ${west}`));
      if (isSilent) respond(a, inviteTo(a, west), 180);
      assert.ok(sentLines(a).includes(`CANCEL ${west}`));
      respond(a, inviteTo(a, west), 200);
      assert.deepEqual(sentLines(a).slice(-2), [`ACK ${west}`, `BYE ${west}`]);
      run(5_000);
      assert.deepEqual(
        answers(a).filter((status) => status > 100),
        [408, 408],
      );
      assert.equal(a.pipeline.transactions.usage.ringing, 0);
    });
  }

  it('lets a call ring whose 180 another peer has forwarded in place of this one', () => {
    const { a, b, run } = dial({ progressMs: 1_000 });
    respond(a, sent(a, 0), 100);
    b.unreachable.add('a');
    respond(b, sent(a, 0), 180);
    run(5_000);
    assert.equal(a.sent.length, 1);
  });

  it('lets an emergency call wait at the last gateway', () => {
    const { a, run } = dial(
      { progressMs: 1_000, attemptsMax: 1 },
      { extra: ['Priority: emergency'] },
    );
    respond(a, sent(a, 0), 100);
    run(10_000);
    respond(a, sent(a, 0), 200);
    assert.deepEqual([a.sent.length, answers(a)], [1, [100, 200]]);
  });

  it('does not move a call that the server has cancelled through another peer', () => {
    const { a, b, run } = dial({ progressMs: 1_000 });
    respond(a, sent(a, 0), 100);
    b.hear({ ...dialled, method: 'CANCEL' }, fromServer);
    run(2_000);
    assert.ok(!sentLines(a).includes(`INVITE ${west}`));
  });
});

describe('The failover policy for servers', () => {
  const defaults = configWith().sip.failover;
  const clusterWith = (failover: Partial<FailoverPolicy>) =>
    cluster({ config: configWith({ failover: { ...defaults, ...failover } }) });

  it('cancels each server that only sends 100 Trying, and then responds 408', () => {
    const { a, run } = clusterWith({ statuses: [], progressMs: 3_000, attemptsMax: 2 });
    a.route({});
    for (const at of [0, -1]) {
      const { message, envelope } = deliveries(a, 'INVITE').at(at)!;
      respond(a, message, 100);
      run(3_000);
      assert.deepEqual(
        [a.last.message.method, a.last.envelope.instance],
        ['CANCEL', envelope.instance],
      );
      respond(a, a.last.message, 200);
      respond(a, message, 487);
    }
    assert.deepEqual([deliveries(a, 'INVITE').length, answers(a)], [2, [100, 100, 408]]);
  });

  it('keeps a stalled call where its routing key is in use, and ends a late answer', () => {
    const { a, run } = clusterWith({ progressMs: 3_000 });
    a.rules = roomRules;
    a.pipeline.options.tracked.settledKeyStateAt = () => 'active';
    a.route({ extra: ['X-Room: 7'] });
    respond(a, a.last.message, 100);
    run(3_000);
    respond(a, a.delivered[0]!.message, 200);
    assert.deepEqual(
      a.delivered.map(({ message }) => message.method),
      ['INVITE', 'CANCEL', 'ACK', 'BYE'],
    );
    assert.deepEqual(answers(a), [100, 408]);
  });

  it('leaves a call alone after 100 Trying by default', () => {
    const { a, run } = cluster();
    a.route({});
    respond(a, a.last.message, 100);
    run(40_000);
    assert.deepEqual([a.delivered.length, answers(a)], [1, [100]]);
  });

  it("takes a pool's keys before those of `sip`", () => {
    const config = configWith({ failover: { ...defaults, attemptsMax: 2 } });
    const pools = { default: { sip: { failover: { statuses: [480] } } } };
    const { a } = cluster({ config: { ...config, pools } });
    a.route({});
    for (const at of [0, 1]) respond(a, deliveries(a, 'INVITE')[at]!.message, 480);
    assert.deepEqual([deliveries(a, 'INVITE').length, answers(a)], [2, [480]]);
  });
});

describe('Where a connection meets UDP', () => {
  for (const [method, copies] of [
    ['INVITE', 7],
    ['BYE', 11],
  ] as const) {
    it(`the peer retransmits a ${method} on the timers of RFC 3261, and then forgets it`, () => {
      const { a, run } = cluster();
      a.route({ method, via: tcpVia }, overTcp);
      // The 408 to an INVITE is kept for a further transaction timeout.
      run(method === 'INVITE' ? 65_000 : 33_000);
      assert.equal(a.delivered.length, copies);
      assert.deepEqual(
        [a.pipeline.transactions.usage.size, a.pipeline.transactions.usage.bytes],
        [0, 0],
      );
    });
  }

  it('the peer repeats a final response until the UDP caller acknowledges it', () => {
    const { a, run } = cluster();
    const instances = [...a.view.instances].map(
      ([name, it]) => [name, { ...it, sipTransport: 'TCP' }] as const,
    );
    a.view = { ...a.view, instances: new Map(instances) };
    a.route({});
    for (const status of [180, 486]) respond(a, a.delivered[0]!.message, status);
    run(1_600);
    a.hear({ method: 'ACK', toTag: 'callee' });
    run(10_000);
    assert.deepEqual(answers(a), [180, 486, 486, 486]);
    assert.equal(deliveries(a, 'ACK').length, 1);
  });
});

describe('The transaction table', () => {
  /** A server may also use the room that is reserved for further sources. */
  const withReserve = 1.6;
  const fill = (count: number, body: string, arrival: Arrival): PipelinePeer => {
    const { a } = cluster();
    a.targets = [udp(east)];
    for (let at = 0; at < count; at++) {
      a.sent.length = 0;
      a.pipeline.receive(request({ ...outgoing, callId: `call-${at}`, body }), arrival);
    }
    assert.equal(a.sent.length, 1);
    assert.ok(a.counters.counter('sip_transactions', 'table-full').value > 0);
    return a;
  };

  it('keeps nothing of a call between UDP parties once it rings', () => {
    const { a } = cluster();
    a.route({});
    assert.equal(a.pipeline.transactions.usage.size, 1);
    respond(a, a.last.message, 180);
    assert.equal(a.pipeline.transactions.usage.size, 0);
  });

  it('forwards statelessly beyond its number of transactions', (t) => {
    lowerLimits(t, forwardingLimits, { transactionsMax: 512 });
    const transactionsMax = Math.floor(withReserve * forwardingLimits.transactionsMax);
    assert.equal(
      fill(transactionsMax + 1, '', fromServer).pipeline.transactions.usage.size,
      transactionsMax,
    );
  });

  it('keeps room for other callers when one source sends large requests', (t) => {
    lowerLimits(t, forwardingLimits, { bytesMax: forwardingLimits.bytesMax / 10 });
    const { a } = cluster();
    const body = 'x'.repeat(56_000);
    for (let at = 0; at < 220; at++) {
      a.route({ via: tcpVia, callId: `call-${at}`, body: at < 120 ? body : '' }, overTcp);
      a.delivered.length = 0;
    }
    assert.ok(a.counters.get('sip_transactions', 'table-full') > 0);
    a.route({}, arrivalOf({ address: '198.51.100.8' }));
    respond(a, a.last.message, 503);
    assert.deepEqual([deliveries(a, 'INVITE').length, answers(a)], [2, []]);
  });

  it('forwards statelessly beyond its memory', (t) => {
    lowerLimits(t, forwardingLimits, { bytesMax: forwardingLimits.bytesMax / 10 });
    const { bytes } = fill(180, 'x'.repeat(60_000), fromServer).pipeline.transactions.usage;
    const bytesMax = withReserve * forwardingLimits.bytesMax;
    assert.ok(bytes <= bytesMax && bytes > bytesMax - 70_000);
  });
});

describe('A held retransmission of an INVITE', () => {
  it('is dropped once the transaction has moved to the next instance', (t) => {
    const { a, run } = cluster();
    const first = a.route({ via: tcpVia }, overTcp);
    const invite = a.last.message;
    a.unreachable.add(first);
    t.mock.method(a, 'isSilent', (instance: string) => instance === first);
    run(600);
    assert.equal(a.counters.get('sip_slow_links', 'held'), 1);
    respond(a, invite, 503);
    const second = deliveries(a, 'INVITE')[1]!.message;
    respond(a, second, 180);
    run(1_000);
    respond(a, second, 200);
    assert.deepEqual(answers(a), [180, 200]);
    assert.equal(deliveries(a, 'INVITE').length, 2);
  });
});
