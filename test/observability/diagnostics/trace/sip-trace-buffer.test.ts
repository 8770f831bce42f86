import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { traceLimits } from '../../../../src/observability/diagnostics/trace/limits.ts';
import type { Arrival } from '../../../../src/proxy/sip-proxy/arrival.ts';
import { Pipeline } from '../../../../src/proxy/sip-proxy/pipeline.ts';
import {
  callNamed,
  HttpTraceBuffer,
  lastCalls,
  SipTraceBuffer,
  TraceResult,
  type Hop,
  type Wanted,
} from '../../../../src/observability/diagnostics/trace/index.ts';
import type { SipTraceLimits } from '../../../../src/observability/diagnostics/trace/sip-trace-buffer.ts';
import { buildResponse, type SipMessage } from '../../../../src/protocol/sip/index.ts';
import { fullWindows } from '../../../support/full-windows.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  pipelineOptions,
  RecordedPorts,
} from '../../../support/pipeline-parts.ts';
import { request, sip, type RequestOptions } from '../../../support/sip-text.ts';

const startMs = 1_800_000_000_000;

/** Peer `a` of three, with a clock that stands still until it is told otherwise. */
class Peer extends RecordedPorts {
  nowMs = startMs;
  readonly sip: SipTraceBuffer;
  readonly traceBuffer: TraceResult;
  readonly #pipeline: Pipeline;

  constructor(
    limits: SipTraceLimits = { callsKept: 8, requestsKept: 8 },
    full: readonly string[] = [],
  ) {
    super();
    const now = (): number => this.nowMs;
    this.sip = new SipTraceBuffer(now, limits);
    this.traceBuffer = new TraceResult(this.sip, new HttpTraceBuffer(now, [], 1), now);
    const view = clusterView('a', { a: 'ready', b: 'ready', c: 'ready' });
    this.#pipeline = new Pipeline(
      pipelineOptions('a', this, () => view, {
        events: this.sip,
        windows: fullWindows(view, full),
      }),
    );
  }

  receive(bytes: Buffer, from: Arrival = arrivalOf()): void {
    this.#pipeline.receive(bytes, from);
    this.letAnswersArrive();
  }

  /** The application answers what it was given, by default last. */
  respond(status: number, message: SipMessage = this.last.message): void {
    this.#pipeline.receiveResponse(buildResponse(message, { status, reason: 'R' }));
  }

  find(wanted: Wanted = {}, lastMs?: number): readonly Hop[] {
    const calls = lastCalls(this.traceBuffer.calls(wanted));
    return this.traceBuffer.hops({ calls, ...(lastMs === undefined ? {} : { lastMs }) }).hops;
  }

  get only(): Hop {
    const hops = this.find();
    assert.equal(hops.length, 1);
    return hops[0]!;
  }
}

/** The socket of the application beside peer `a`. */
const inner = arrivalOf({
  ...{ address: '10.0.0.1', port: 5080, flow: 'a0' },
  listener: listenerNames({ type: 'internal', own: '10.0.0.1:5090' }),
});

describe('SipTrail', () => {
  it('records the instance from which a call spilled over, and the cause of its 503', () => {
    const hopWith = (full: readonly string[]): Hop => {
      const peer = new Peer(undefined, full);
      peer.receive(request({}));
      return peer.only;
    };
    const first = hopWith([]).taker;
    const spilled = hopWith([first]);
    assert.equal(spilled.instead, first);
    assert.notEqual(spilled.taker, first);
    const { kind, instead } = hopWith(['a', 'b', 'c']);
    assert.deepEqual([kind, instead], ['answered', 'window-full']);
  });

  it('tells where a call went, why, and what was answered when', () => {
    const peer = new Peer();
    peer.receive(request({}));
    const { instance, keyDigest } = peer.last.envelope;
    peer.nowMs += 6;
    peer.respond(180);
    peer.nowMs += 900;
    peer.respond(200);
    // A response that comes again is no later answer.
    peer.nowMs += 500;
    peer.respond(200);
    const { id, ...hop } = peer.only;
    assert.notEqual(id, '');
    assert.deepEqual(hop, {
      atMs: startMs,
      kind: 'given',
      protocol: 'sip',
      method: 'INVITE',
      name: 'call-1@client',
      from: 'bob',
      to: 'alice',
      source: '198.51.100.7:5070',
      transport: 'UDP',
      taker: instance,
      reason: 'fallback',
      keyDigest,
      instead: '',
      repeats: 0,
      ringing: { status: 180, afterMs: 6 },
      answer: { status: 200, afterMs: 906 },
    });
  });

  it('knows an answer that comes before the application has taken the request', () => {
    const peer = new Peer();
    peer.deliver = (message) => {
      peer.respond(200, parsed(message));
      return true;
    };
    peer.receive(request({}));
    assert.equal(peer.only.answer?.status, 200);
  });

  it('names the instance that did not take a call', () => {
    const peer = new Peer();
    peer.receive(request({}));
    const owner = peer.last.envelope.instance;
    const other = new Peer();
    other.unreachable.add(owner);
    other.receive(request({}));
    const [first, second] = other.find();
    assert.deepEqual([first?.taker, first?.failure], [owner, 'unreached']);
    assert.deepEqual(
      [second?.taker, second?.instead, second?.failure],
      [other.last.envelope.instance, owner, undefined],
    );
  });

  it('tells what the peer answers itself, and what it drops', () => {
    const peer = new Peer();
    peer.receive(request({ uri: 'sip:a b' }));
    for (const name of ['a', 'b', 'c']) peer.unreachable.add(name);
    peer.receive(request({ callId: 'refused' }));
    for (const name of ['a', 'b', 'c']) peer.silent.add(name);
    peer.receive(request({ callId: 'held', method: 'CANCEL' }));
    const told = peer
      .find()
      .filter(({ failure }) => failure === undefined)
      .map(({ name, kind, answer, instead }) => ({
        ...{ name, kind, status: answer?.status, instead },
      }));
    assert.deepEqual(told.slice(1), [
      { name: 'refused', kind: 'answered', status: 500, instead: 'no-instance' },
      { name: 'held', kind: 'dropped', status: undefined, instead: 'instance-silent' },
    ]);
    assert.equal(told[0]?.kind, 'answered');
  });

  it('counts what comes again, and does not keep it twice', () => {
    const peer = new Peer();
    for (let time = 0; time < 3; time++) peer.receive(request({}));
    assert.equal(peer.only.repeats, 2);
    peer.nowMs += traceLimits.repeatMs;
    peer.receive(request({}));
    assert.equal(peer.find().length, 2);
  });

  it('follows what an application sends, apart from the same call on its way in', () => {
    const peer = new Peer();
    peer.targets = [{ transport: 'UDP', address: '203.0.113.9', port: 5062, serverName: '' }];
    peer.receive(request({}));
    const out = {
      uri: 'sip:carol@203.0.113.9:5062',
      via: ['SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKx'],
    };
    peer.receive(request(out), inner);
    const sent = parsed(peer.sent[0]!.message);
    peer.receive(buildResponse(sent, { status: 486, reason: 'Busy' }));
    const [first, second] = peer.find();
    assert.equal(first?.answer, undefined);
    assert.deepEqual(
      [second?.kind, second?.taker, second?.answer?.status],
      ['sent', '203.0.113.9:5062', 486],
    );
    assert.deepEqual([first?.sender, second?.sender, second?.instead], [undefined, 'a', '']);
  });

  const users: readonly (readonly [value: string, user: string])[] = [
    ['<sip:bob@example.com>;tag=1', 'bob'],
    ['"Sales: <Berlin>" <sip:+4930123@example.com;user=phone>;tag=1', '+4930123'],
    ['Bob <sips:bob:secret@example.com>;tag=1', 'bob'],
    ['sip:bob@example.com;tag=1', 'bob'],
    ['<tel:+4930123;phone-context=x>;tag=1', '+4930123'],
    ['<sip:example.com>;tag=1', 'example.com'],
    [`<sip:${'x'.repeat(40)}@example.com>;tag=1`, `${'x'.repeat(traceLimits.userBytesMax)}…`],
    ['<sip:jürgen@example.com>;tag=1', 'jürgen'],
  ];
  for (const [value, user] of users) {
    it(`reads the user of ${value}`, () => {
      const peer = new Peer();
      peer.receive(withFrom(value));
      assert.equal(peer.only.from, user);
    });
  }

  it('keeps no password, no body and no field but those that it names', () => {
    const peer = new Peer();
    const secrets = ['Authorization: Digest username="u", response="secret"', 'X: secret'];
    peer.receive(withFrom('<sip:bob:secret@example.com>;tag=secret', secrets));
    assert.ok(!JSON.stringify(peer.find()).includes('secret'));
  });

  const wanted: readonly (readonly [wanted: Wanted, names: string])[] = [
    [{}, 'one two'],
    [{ caller: 'bob' }, 'one two'],
    [{ caller: 'SIP:Bob@elsewhere.example' }, 'one two'],
    [{ caller: 'alice' }, ''],
    [{ callee: 'ce' }, 'one two'],
    [{ address: '198.51.100.7' }, 'one'],
    [{ address: '198.51.100.7', port: 1 }, ''],
    [{ address: '2001:db8::7', port: 5070 }, 'two'],
    [{ text: 'tw' }, 'two'],
    [{ text: 'alice' }, 'one two'],
    [{ text: '198.51.100.7' }, 'one'],
    [{ path: '/' }, ''],
    [{ keyDigest: 'x' }, ''],
  ];
  for (const [conditions, names] of wanted) {
    it(`finds "${names}" by ${JSON.stringify(conditions)}`, () => {
      const peer = new Peer();
      peer.receive(request({ callId: 'one' }));
      peer.receive(request({ callId: 'two' }), arrivalOf({ address: '2001:db8::7' }));
      assert.equal(
        peer
          .find(conditions)
          .map(({ name }) => name)
          .join(' '),
        names,
      );
    });
  }

  it('shows a call whole, though its callee hangs up, and of it only what is new', () => {
    const peer = new Peer();
    peer.receive(request({}));
    peer.nowMs += 60_000;
    const bye = sip([
      'BYE sip:bob@example.com SIP/2.0',
      'Via: SIP/2.0/UDP 198.51.100.9:5070;branch=z9hG4bKbye',
      ...['Max-Forwards: 70', 'From: <sip:alice@example.com>;tag=2'],
      ...['To: <sip:bob@example.com>;tag=1', 'Call-ID: call-1@client', 'CSeq: 7 BYE'],
    ]);
    peer.receive(bye);
    const methods = (lastMs?: number): string =>
      peer
        .find({ caller: 'bob' }, lastMs)
        .map(({ method }) => method)
        .join(' ');
    assert.deepEqual([methods(), methods(1_000)], ['INVITE BYE', 'BYE']);
    assert.equal(peer.find({ callee: 'alice' }).length, 2);
    assert.deepEqual([peer.find({ callee: 'bob' }), peer.find({ caller: 'alice' })], [[], []]);
  });

  it('keeps the beginning of calls when other requests push each other out', () => {
    const peer = new Peer();
    peer.receive(request({}));
    for (let count = 1; count <= 20; count++) {
      peer.nowMs++;
      peer.receive(request({ method: 'MESSAGE', callId: `message-${count}` }));
    }
    const names = peer.find().map(({ name }) => name);
    assert.deepEqual([names.length, names[0], names[1]], [9, 'call-1@client', 'message-13']);
    assert.equal(peer.sip.callsSinceMs, startMs);
  });

  it('forgets the first calls when too many have begun, and says since when it has all', () => {
    const peer = new Peer();
    for (let count = 1; count <= 10; count++) {
      peer.nowMs++;
      peer.receive(request({ callId: `call-${count}` }));
    }
    assert.equal(peer.find()[0]?.name, 'call-3');
    assert.equal(peer.sip.callsSinceMs, startMs + 3);
  });

  it('tells the last requests of the last calls, and how many more there are', () => {
    const { hopsReturnedMax, callsReturnedMax } = traceLimits;
    const peer = new Peer({ callsKept: 64, requestsKept: 1_024 });
    for (let count = 1; count <= callsReturnedMax + 1; count++) {
      peer.nowMs++;
      peer.receive(request({ callId: `call-${count}` }));
    }
    assert.deepEqual([peer.find().length, peer.find()[0]?.name], [callsReturnedMax, 'call-2']);
    for (let cseq = 2; cseq <= hopsReturnedMax + 2; cseq++) {
      peer.nowMs++;
      peer.receive(request({ method: 'INFO', cseq, callId: 'call-2' }));
    }
    const calls = [callNamed('call-2')];
    const { hops, omitted } = peer.traceBuffer.hops({ calls });
    assert.deepEqual([hops.length, omitted, hops.at(-1)?.atMs], [hopsReturnedMax, 2, peer.nowMs]);
  });
});

function withFrom(value: string, extra: readonly string[] = []): Buffer {
  const text = request({ extra } satisfies RequestOptions).toString();
  return Buffer.from(text.replace(/^From: .*$/mu, `From: ${value}\r`).replace('\r\r', '\r'));
}
