import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KeyOverrides } from '../../src/affinity/key-overrides.ts';
import { connectionLimits } from '../../src/affinity/limits.ts';
import { OpenConnections } from '../../src/affinity/open-connections.ts';
import { Counters } from '../../src/base/counters.ts';
import {
  asksForConnection,
  LongConnection,
  type ConnectionKind,
} from '../../src/http-proxy/long-connection.ts';
import { Clock } from '../../src/testing/clock.ts';
import { httpRequest } from '../support/http-journeys.ts';
import { clusterView } from '../support/pipeline-parts.ts';

const ignore = (): undefined => undefined;
const view = clusterView('a', { a: 'ready', b: 'disabled' });

/** Opens a connection to a disabled instance, and records what its client receives. */
function opened(kind: ConnectionKind): {
  connection: LongConnection;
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
    config: { drainQuietMs: 0, drainTimeoutMs: 0 },
  });
  let text = '';
  const connection = new LongConnection(
    kind,
    { instance: 'b', digest: '', isSessionBound: false, failedOverFrom: undefined },
    {
      hasResponse: () => true,
      write: (chunk) => void (text += Buffer.from(chunk).toString('latin1')),
      end: (trailers) => void (text += `<end ${trailers[0]?.[1] ?? ''}>`),
      cut: () => void (text += '<cut>'),
    },
    connections,
  );
  connection.open();
  return { connection, clock, counters, received: () => text };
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
