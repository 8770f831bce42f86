import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type BodyFraming,
  HeaderBlock,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../../../src/protocol/http/index.ts';
import type { ServeHttp } from '../../../../src/host/io/http/index.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { Recorder } from '../link/test-peer.ts';
import { RawClient, type Rig, startOrigin, startRig } from './http-rig.ts';
import { until } from './listener-parts.ts';

useIdleClock();

/** Looks at every sweep whether a client is still there. */
const eager = { timeouts: { sweepIntervalMs: 5, halfClosedMs: 0 } };
const get = (target: string): string => `GET ${target} HTTP/1.1\r\nHost: a\r\n\r\n`;

function begin(response: ResponseReceiver, framing: BodyFraming): void {
  response.head({ status: 200, reason: 'OK', headers: HeaderBlock.empty, framing });
}

/** An instance that is answered for by the test. */
class Instance {
  readonly bodies: Recorder[] = [];
  readonly responses: ResponseReceiver[] = [];
  readonly serve: ServeHttp = (_, __, ___, response): RequestReceiver => {
    const body = new Recorder();
    this.bodies.push(body);
    this.responses.push(response);
    return body;
  };
}

/** A client that has said all that it will, as `nc -N` does behind the end of its input. */
async function ended(rig: Rig, client: RawClient, instance: Instance, raw: string): Promise<void> {
  const before = instance.responses.length;
  client.socket.end(raw, 'latin1');
  await until(() => instance.responses.length > before);
  assert.equal(rig.counters.get('http_aborts', 'client'), 0);
}

describe('a client that ends its direction', () => {
  it('is answered all that it asked before', async (t) => {
    const origin = await startOrigin(t, (request, response) => {
      let body = '';
      request.on('data', (bytes: Buffer) => (body += bytes.toString()));
      request.on('end', () => response.end(`<${request.method} ${request.url} ${body}>`));
    });
    const rig = await startRig(t, { instances: { p1: origin } });
    const client = new RawClient(t, rig.port);
    const order = 'POST /order HTTP/1.1\r\nHost: a\r\nContent-Length: 7\r\n\r\n3 books';
    client.socket.end(`${get('/1')}${order}\r\n${get('/3')}`);
    const text = await client.end();
    assert.deepEqual(text.match(/<.*>/g), ['<GET /1 >', '<POST /order 3 books>', '<GET /3 >']);
    assert.equal(rig.counters.get('http_aborts', 'client'), 0);
  });

  it('gets a response that began before its end, whole', async (t) => {
    const instance = new Instance();
    const rig = await startRig(t, { instances: { p1: instance.serve }, listener: eager });
    const client = new RawClient(t, rig.port);
    client.send(get('/'));
    await until(() => instance.responses.length === 1);
    begin(instance.responses[0]!, { kind: 'length', bytes: 2 });
    instance.responses[0]!.data(Buffer.from('a'));
    await client.until(/a$/);
    client.socket.end();
    await client.until(/a$/);
    instance.responses[0]!.data(Buffer.from('b'));
    instance.responses[0]!.end([]);
    assert.match(await client.end(), /ab$/);
  });

  it('is probed at once if it has waited for its response before', async (t) => {
    const instance = new Instance();
    // Without sweeps, only the client's end can cause a probe.
    const listener = { timeouts: { sweepIntervalMs: 3_600_000, halfClosedMs: 0 } };
    const rig = await startRig(t, { instances: { p1: instance.serve }, listener });
    const client = new RawClient(t, rig.port);
    await ended(rig, client, instance, get('/'));
    await client.until(/^H$/);
  });

  it('is found out if its reset arrives after the last probe', async (t) => {
    const instance = new Instance();
    const rig = await startRig(t, { instances: { p1: instance.serve }, listener: eager });
    const client = new RawClient(t, rig.port);
    await ended(rig, client, instance, get('/'));
    await client.until(/^HT$/);
    client.socket.resetAndDestroy();
    await until(() => rig.listener.connections === 0);
    assert.equal(rig.counters.get('http_aborts', 'client'), 1);
  });

  it('gets a late answer as any other', async (t) => {
    const instance = new Instance();
    const rig = await startRig(t, { instances: { p1: instance.serve }, listener: eager });
    const client = new RawClient(t, rig.port);
    await ended(rig, client, instance, get('/'));
    const [response] = instance.responses;
    // What a peer sends ahead is the beginning of whatever comes.
    await client.until(/^HT$/);
    response!.head({
      status: 103,
      reason: 'Early Hints',
      headers: HeaderBlock.empty,
      framing: { kind: 'none' },
    });
    await client.until(/\r\n\r\nHT$/);
    begin(response!, { kind: 'chunked' });
    await client.until(/\r\n\r\n00$/);
    response!.data(Buffer.from('abc'));
    await client.until(/abc\r\n00$/);
    response!.end([]);
    const text = await client.end();
    assert.match(
      text,
      /^HTTP\/1\.1 103 Early Hints\r\n\r\nHTTP\/1\.1 200 OK\r\n(?:[^\r]+\r\n)+\r\n003\r\nabc\r\n000\r\n\r\n$/,
    );
  });

  for (const [when, framing] of [
    ['before the response', undefined],
    ['in the middle of one', { kind: 'chunked' }],
  ] as const) {
    it(`and its connection is found out ${when}: the instance is told`, async (t) => {
      const instance = new Instance();
      const rig = await startRig(t, { instances: { p1: instance.serve }, listener: eager });
      const client = new RawClient(t, rig.port);
      client.send(get('/'));
      await until(() => instance.responses.length === 1);
      if (framing !== undefined) begin(instance.responses[0]!, framing);
      client.socket.destroy();
      await instance.bodies[0]!.until(({ code }) => code === 'cancelled');
      assert.equal(rig.counters.get('http_aborts', 'client'), 1);
      await until(() => rig.listener.connections === 0);
    });
  }

  it('in the middle of a body is gone', async (t) => {
    const instance = new Instance();
    const rig = await startRig(t, { instances: { p1: instance.serve } });
    const client = new RawClient(t, rig.port);
    client.socket.end('POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 7\r\n\r\n3 boo');
    assert.equal(await client.end(), '');
    assert.equal(instance.bodies[0]!.code, 'cancelled');
    assert.equal(rig.counters.get('http_aborts', 'client'), 1);
  });
});
