import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Http2Stream } from 'node:http2';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { linkLimits } from '../../../../src/cluster/limits.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import {
  Recorder,
  TestPeer,
  envelope,
  getRequest,
  linked,
  okResponse,
  stopAll,
} from './test-peer.ts';

useIdleClock();

describe('The bytes of bodies over a link', () => {
  it('have a wide HTTP/2 window towards the accepting peer, which the SIP lane does not get', async (t) => {
    const lanes: Http2Stream[] = [];
    const created = (message: unknown): void => {
      lanes.push((message as { stream: Http2Stream }).stream);
    };
    subscribe('http2.client.stream.created', created);
    t.after(() => unsubscribe('http2.client.stream.created', created));
    const [a, b] = [new TestPeer('a'), new TestPeer('b')];
    t.after(() => stopAll(a, b));
    await linked(a, b);
    const sessions = lanes.flatMap(({ session }) => session ?? []);
    for (const session of sessions) await promisify((done: () => void) => session.ping(done))();
    const wide = sessions.filter(
      ({ remoteSettings, state }) =>
        remoteSettings.initialWindowSize === linkLimits.connectionWindowBytes &&
        (state.remoteWindowSize ?? 0) > linkLimits.connectionWindowBytes / 2,
    );
    assert.deepEqual([sessions.length, wide.length], [4, 2]);
  });

  it('are told of by the peer that serves, in both directions', async (t) => {
    const told = { a: 0, b: 0 };
    const a = new TestPeer('a', { onBodyBytes: (bytes) => (told.a += bytes) });
    const b = new TestPeer('b', { onBodyBytes: (bytes) => (told.b += bytes) });
    t.after(() => stopAll(a, b));
    await linked(a, b);
    const served = new Recorder();
    b.serve = (_request, _envelope, response) => {
      response.head(okResponse);
      response.data(Buffer.alloc(1_000));
      response.end([]);
      return served;
    };
    const answer = new Recorder();
    const request = a.links.openHttp('b', getRequest, envelope, answer);
    request?.data(Buffer.alloc(100_000));
    request?.end([]);
    await answer.until(({ trailers }) => trailers !== undefined);
    await served.until(({ trailers }) => trailers !== undefined);
    assert.deepEqual(told, { a: 0, b: 101_000 });
  });
});
