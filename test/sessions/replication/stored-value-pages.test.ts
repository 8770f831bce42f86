import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  HeaderBlock,
  type RequestHead,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../../src/protocol/http/index.ts';
import { emptyEnvelope, type Envelope } from '../../../src/cluster/routing/envelope.ts';
import { StoredValuePages } from '../../../src/sessions/replication/stored-value-pages.ts';

const request: RequestHead = {
  method: 'GET',
  target: '/',
  headers: HeaderBlock.of([['Host', 'example.com']]),
  framing: { kind: 'none' },
};

/** One exchange; copies are there when the test says so. */
class Exchange {
  readonly kept: (readonly [key: string | undefined, fields: readonly string[]])[] = [];
  /** What the client was told, and what the server. */
  readonly heard: string[] = [];
  readonly server: string[] = [];
  seen: RequestHead | undefined;
  response!: ResponseReceiver;
  readonly asker: RequestReceiver;
  copied!: () => void;

  constructor(envelope: Partial<Envelope>, told = '', begun?: string) {
    const pages = new StoredValuePages(
      {
        keep: (key, fields, done) => {
          this.kept.push([key, fields]);
          this.copied = done;
        },
        tell: () => told,
      },
      () => begun,
    );
    const client: ResponseReceiver = {
      head: ({ status, headers }) => this.heard.push(`${status} ${headers.text.trim()}`),
      data: (chunk) => this.heard.push(Buffer.from(chunk).toString()),
      end: () => this.heard.push('end'),
      reset: (code) => this.heard.push(code),
      pause: () => undefined,
      resume: () => undefined,
    };
    this.asker = pages.serve(
      request,
      { ...emptyEnvelope, ...envelope },
      client,
      (seen, response) => {
        this.seen = seen;
        this.response = response;
        return {
          data: () => undefined,
          end: () => undefined,
          reset: (code) => this.server.push(code),
          pause: () => this.server.push('pause'),
          resume: () => this.server.push('resume'),
        };
      },
    );
  }

  head(status: number, text: string): void {
    const headers = HeaderBlock.checked(text);
    this.response.head({ status, reason: '', headers, framing: { kind: 'chunked' } });
  }
}

const stamped = { keyDigest: 'a key', reason: 'stamp' } as const;

describe('a web server that keeps values', () => {
  it('has its answer wait for the copies, with all that is behind; clients see nothing', () => {
    const exchange = new Exchange(stamped);
    exchange.head(103, 'Link: </a.css>\r\n');
    exchange.head(200, 'Proxy-Keep: room=NDI\r\nServer: x\r\nproxy-keep: of=YQ\r\n');
    const chunk = Buffer.from('one');
    exchange.response.data(chunk);
    chunk.write('two');
    exchange.response.data(chunk);
    exchange.response.end([]);
    assert.deepEqual(exchange.heard, ['103 Link: </a.css>']);
    exchange.asker.pause();
    exchange.asker.resume();
    exchange.copied();
    assert.deepEqual(exchange.heard.slice(1), ['200 Server: x', 'one', 'two', 'end']);
    assert.deepEqual(exchange.server, ['pause', 'pause', 'resume']);
    assert.deepEqual(exchange.kept, [['a key', ['room=NDI', 'of=YQ']]]);
  });

  it('is held back as long as the client wants, and asked no more when that is gone', () => {
    const slow = new Exchange(stamped);
    slow.head(200, 'proxy-keep: room=NDI\r\n');
    slow.asker.pause();
    slow.copied();
    assert.deepEqual(slow.server, ['pause', 'pause']);
    slow.asker.resume();
    assert.deepEqual(slow.server, ['pause', 'pause', 'resume']);
    const gone = new Exchange(stamped);
    gone.head(200, 'proxy-keep: room=NDI\r\n');
    gone.asker.reset('cancelled');
    gone.copied();
    assert.deepEqual([gone.heard, gone.server], [[], ['pause', 'cancelled']]);
  });

  it('is told with the request, by a key that comes again', () => {
    const told = 'proxy-keep: room=NDI\r\n';
    const seenBy = (envelope: Partial<Envelope>): string | undefined =>
      new Exchange(envelope, told).seen?.headers.get('proxy-keep');
    assert.equal(seenBy(stamped), 'room=NDI');
    assert.equal(seenBy({ keyDigest: 'an address', reason: 'fallback' }), undefined);
    assert.equal(seenBy({}), undefined);
  });

  it('keeps by the session that its answer begins, or not at all', () => {
    const keyOf = (envelope: Partial<Envelope>, begun?: string): string | undefined => {
      const exchange = new Exchange(envelope, '', begun);
      exchange.head(200, 'proxy-keep: room=NDI\r\n');
      return exchange.kept[0]?.[0];
    };
    const address = { keyDigest: 'an address', reason: 'fallback' } as const;
    assert.deepEqual(
      [keyOf({}, 'a cookie'), keyOf({}), keyOf(address, 'a cookie'), keyOf(address)],
      ['a cookie', undefined, 'an address', undefined],
    );
  });
});
