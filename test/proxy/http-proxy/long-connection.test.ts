import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KeyOverrides } from '../../../src/cluster/affinity/key-overrides.ts';
import { connectionLimits } from '../../../src/cluster/affinity/limits.ts';
import {
  OpenConnections,
  type OpenConnectionsParts,
} from '../../../src/cluster/affinity/open-connections.ts';
import { Counters } from '../../../src/base/counters.ts';
import {
  asksForConnection,
  endlessAfterMs,
  LongConnection,
  type ConnectionKind,
  type ConnectionPlace,
} from '../../../src/proxy/http-proxy/long-connection.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { httpRequest } from '../../support/http-journeys.ts';
import { clusterView } from '../../support/pipeline-parts.ts';

const ignore = (): undefined => undefined;
const view = clusterView('a', { a: 'ready', b: 'disabled' });

interface Setup extends Partial<OpenConnectionsParts> {
  readonly place?: Partial<ConnectionPlace>;
  readonly hasResponse?: boolean;
}

/** Opens a connection, by default to a disabled instance, and records what its client receives. */
function opened(
  kind: ConnectionKind,
  { place, hasResponse = true, ...parts }: Setup = {},
): {
  connection: LongConnection;
  connections: OpenConnections;
  clock: Clock;
  counters: Counters;
  received: () => string;
} {
  const clock = new Clock();
  const counters = new Counters();
  const connections = new OpenConnections({
    ...{ clock, counters, keyOverrides: new KeyOverrides(), view: () => view },
    ...{ isShuttingDown: () => false, mayServeHttp: () => true },
    ...{ roomChanged: ignore, roomEmptied: ignore, roomMoving: ignore },
    config: { drainQuietMs: 0, drainTimeoutMs: 0, drainStreamsMs: 0 },
    ...parts,
  });
  let text = '';
  const connection = new LongConnection(
    kind,
    { instance: 'b', digest: '', isSessionBound: false, failedOverFrom: undefined, ...place },
    {
      hasResponse: () => hasResponse,
      write: (chunk) => void (text += Buffer.from(chunk).toString('latin1')),
      end: (trailers) => void (text += `<end ${trailers[0]?.[1] ?? ''}>`),
      cut: () => void (text += '<cut>'),
    },
    connections,
  );
  connection.open();
  return { connection, connections, clock, counters, received: () => text };
}

const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');

const streams: readonly (readonly [ConnectionKind, readonly string[], string])[] = [
  [
    'websocket',
    [
      '\x01\x02hi',
      '\x89\x00',
      `\x80\x7e\x00\x80${'x'.repeat(128)}`,
      '\x82\x7f\0\0\0\0\0\0\0\x03abc',
    ],
    '\x88\x02\x03\xf4',
  ],
  ['events', ['data: a\ndata: b\n\n', ': ping\n', 'id: 1\n: note\ndata: c\r\r'], '<end >'],
  ['grpc', ['\0\0\0\0\x03abc', '\0\0\0\0\0', '\x01\0\0\0\x01z'], '<end 14>'],
];

describe('a long-lived connection', () => {
  for (const [kind, messages, ending] of streams) {
    it(`ends after the current message, wherever it is closed: ${kind}`, () => {
      const whole = messages.join('');
      const prefixes = [...messages.keys(), messages.length].map((count) =>
        messages.slice(0, count).join(''),
      );
      for (let at = 0; at <= whole.length; at++) {
        const { connection, received } = opened(kind);
        for (const byte of bytesOf(whole.slice(0, at))) connection.data(Buffer.of(byte));
        connection.close();
        connection.data(bytesOf(whole.slice(at)));
        assert.equal(received(), `${prefixes.find(({ length }) => length >= at)!}${ending}`);
      }
    });
  }

  it('keeps the CRLF at the end of an event whole', () => {
    const { connection, received } = opened('events');
    connection.data(bytesOf('data: a\r\n'));
    connection.close();
    connection.data(bytesOf('\r\ndata: b\r\n\r\n'));
    assert.equal(received(), 'data: a\r\n\r\n<end >');
  });

  it('does not wait for a server that is down', () => {
    for (const [sent, ending] of [
      ['\x81\x02hi', '\x88\x02\x03\xf4<end >'],
      ['\x81\x02h', '<cut>'],
    ] as const) {
      const { connection, received } = opened('websocket');
      connection.data(bytesOf(sent));
      connection.close(true);
      assert.equal(received(), `${sent}${ending}`);
    }
  });

  it('gets no second Close frame', () => {
    const { connection, received } = opened('websocket');
    connection.data(bytesOf('\x88\x00'));
    connection.close();
    assert.equal(received(), '\x88\x00');
  });

  it('is cut if its message does not end in time', () => {
    const { connection, clock, counters, received } = opened('events');
    const { drainDelayMs, spreadMsMin, closeMs } = connectionLimits;
    connection.data(bytesOf('data: a'));
    clock.run(drainDelayMs + closeMs);
    assert.equal(received(), 'data: a');
    clock.run(2 * spreadMsMin);
    assert.equal(received(), 'data: a<cut>');
    assert.equal(counters.get('http_reconnects', 'cut'), 1);
  });
});

for (const [accept, isStream] of [
  ['text/html;q=0.5 , Text/Event-Stream;q=1', true],
  ['text/event-streams', false],
  ['text/html;a="\\",text/event-stream,"', false],
  ['text/html;a=",text/event-stream', false],
] as const)
  it(`Accept: ${accept} asks for ${isStream ? 'an' : 'no'} event stream`, () => {
    assert.equal(asksForConnection(httpRequest('/', `Accept: ${accept}\r\n`)), isStream);
  });

describe('running work', () => {
  const config = { drainQuietMs: 32_000, drainTimeoutMs: 600_000, drainStreamsMs: 60_000 };
  const ready = clusterView('a', { a: 'ready', b: 'ready' });
  const draining = clusterView('a', { a: 'ready', b: 'draining' });
  const drain = { config, view: () => draining };
  const shutdown = { config, view: () => ready, isShuttingDown: () => true };
  const retiring = { config, isRetiring: () => true };
  const unset = { config: { drainQuietMs: 32_000, drainTimeoutMs: 600_000 } };
  const room = { digest: digestOf('room') };
  const session = { isSessionBound: true };
  const placeOf = (headers: string) => ({
    endlessAfterMs: endlessAfterMs('events', httpRequest('/', headers)),
  });
  const browser = placeOf('User-Agent: Mozilla/5.0\r\n');
  const resumed = placeOf('User-Agent: Mozilla/5.0\r\nLast-Event-ID: 7\r\n');

  for (const [name, kind, setup, mayFinish] of [
    ['a gRPC call in a drain', 'grpc', drain, true],
    ['an event stream in a drain', 'events', drain, true],
    [
      'a unary call with a routing key',
      'grpc',
      { ...drain, place: room, hasResponse: false },
      true,
    ],
    ["a session's stream in a shutdown", 'events', { ...shutdown, place: session }, true],
    ['a gRPC call at a sidecar that shuts down', 'grpc', retiring, true],
    ['by default, an event stream in a drain', 'events', { ...drain, ...unset }, true],
    ['by default, a gRPC call in a shutdown', 'grpc', { ...shutdown, ...unset }, true],
    ['by default, an event stream in a shutdown', 'events', { ...shutdown, ...unset }, true],
    [
      'by default, an event stream at a sidecar that stops',
      'events',
      { ...retiring, ...drain, ...unset },
      true,
    ],
    [
      "by default, a browser's new stream in a shutdown",
      'events',
      { ...shutdown, ...unset, place: browser },
      true,
    ],
    [
      'by default, a resumed stream in a shutdown',
      'events',
      { ...shutdown, ...unset, place: resumed },
      false,
    ],
    ['a resumed stream in a shutdown', 'events', { ...shutdown, place: resumed }, true],
    ['a WebSocket', 'websocket', drain, false],
    ['the stream of a room', 'grpc', { ...drain, place: room }, false],
    ['the stream of a session that has moved', 'events', { ...retiring, place: session }, false],
    ['a gRPC call at a disabled instance', 'grpc', { config }, false],
  ] as const)
    it(`${mayFinish ? 'gets a bounded' : 'gets no'} time to finish: ${name}`, () => {
      const { clock, counters, received } = opened(kind, setup);
      clock.run(config.drainStreamsMs);
      assert.equal(received() === '', mayFinish);
      clock.run(25_000);
      assert.notEqual(received(), '');
      assert.equal(counters.get('http_reconnects', 'unfinished'), Number(mayFinish));
    });

  for (const [client, place, mayFinish] of [
    ['a browser', browser, false],
    ['another client', placeOf('User-Agent: python-httpx\r\nLast-Event-ID: 7\r\n'), true],
  ] as const)
    it(`${mayFinish ? 'gets' : 'gets no'} time to finish on an old event stream of ${client}`, () => {
      let isStopping = false;
      const setup = { ...shutdown, ...unset, place, isShuttingDown: () => isStopping };
      const { clock, received } = opened('events', setup);
      clock.run(connectionLimits.browserStreamMs);
      isStopping = true;
      clock.run(config.drainQuietMs);
      assert.equal(received() === '', mayFinish);
    });

  it('is closed before a shutdown times out', () => {
    const { clock, received } = opened('events', {
      ...shutdown,
      config: { ...config, drainTimeoutMs: 30_000 },
    });
    clock.run(29_000);
    assert.match(received(), /^<end/);
  });

  it('stays if the drain is cancelled, and ends if the instance is disabled', () => {
    let current = draining;
    const { clock, received } = opened('events', { config, view: () => current });
    clock.run(30_000);
    current = ready;
    clock.run(120_000);
    current = draining;
    clock.run(30_000);
    assert.equal(received(), '');
    current = view;
    clock.run(4_000);
    assert.match(received(), /^<end/);
  });

  it('does not prolong a shutdown when its client reconnects', () => {
    const { clock, connections } = opened('events', shutdown);
    clock.run(80_000);
    let isClosed = false;
    connections.opened({
      instance: 'b',
      digest: '',
      isSessionBound: false,
      failedOverFrom: undefined,
      mayCarryResult: true,
      close: () => void (isClosed = true),
      cut: ignore,
    });
    clock.run(22_000);
    assert.ok(isClosed);
  });
});
