import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { http2Limits } from '../../../../src/host/io/http/limits.ts';
import {
  codeOf,
  errorCodes,
  FrameClient,
  get,
  headers,
  reset,
  settings,
} from '../../../support/http2-frames.ts';
import { skipTime, useIdleClock } from '../../../support/idle-clock.ts';
import { startHttp2, Stub } from './http2-rig.ts';

useIdleClock();

/** Opens 80 requests and cancels them, as a map does when it moves. Returns the next free stream ID. */
async function moveMap(client: FrameClient, first: number): Promise<number> {
  const streams = Array.from({ length: 80 }, (_, at) => first + 2 * at);
  client.send(...streams.map((stream) => headers(stream, get())));
  await client.ping(`a${first}`);
  client.send(...streams.map((stream) => reset(stream)));
  await client.ping(`b${first}`);
  return first + 2 * streams.length;
}

async function cancelUntilGoaway(client: FrameClient): Promise<number> {
  let next = 3;
  while (!client.frames.some(({ type }) => type === 'goaway')) next = await moveMap(client, next);
  return next;
}

describe('an HTTP/2 client that cancels many requests', () => {
  it('keeps its connection at the pace of a browser', async (t) => {
    const rig = await startHttp2(t, new Stub().serve);
    const client = new FrameClient(t, rig.port);
    for (let round = 0, next = 1; round < 10; round++) {
      next = await moveMap(client, next);
      skipTime(100);
    }
    assert.equal(rig.counters.get('http2_goaways', 'resets'), 0);
  });

  it('keeps its running request beyond the limit, but needs a new connection', async (t) => {
    const stub = new Stub();
    const rig = await startHttp2(t, stub.serve);
    const client = new FrameClient(t, rig.port);
    client.send(headers(1, get()));
    client.send(headers(await cancelUntilGoaway(client), get('/late')));
    await client.ping();
    assert.equal(codeOf(await client.first('goaway')), errorCodes.none);
    const resets = client.frames.filter(({ type }) => type === 'reset');
    assert.deepEqual(
      resets.map(codeOf).filter((code) => code !== errorCodes.refused),
      [],
    );
    stub.requests[0]!.answer('download');
    await client.closed();
    assert.equal(client.body(1).toString(), 'download');
    assert.ok(stub.requests.every(({ head }) => head.target !== '/late'));
    assert.equal(rig.counters.get('http2_goaways', 'resets'), 1);
  });

  it('is still subject to the other limits after GOAWAY', async (t) => {
    const rig = await startHttp2(t, new Stub().serve);
    const client = new FrameClient(t, rig.port);
    client.send(headers(1, get()));
    await cancelUntilGoaway(client);
    client.send(...Array.from({ length: 2 * http2Limits.settingsBurst }, () => settings()));
    await client.closed();
    assert.equal(rig.counters.get('http2_goaways', 'settings'), 1);
  });
});
