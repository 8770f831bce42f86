import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Http2Stream } from 'node:http2';
import { describe, it, type TestContext } from 'node:test';
import { useIdleClock } from '../../support/idle-clock.ts';
import { answering, ask, dial, startHttp2 } from './http/http2-rig.ts';
import { Http2Rig, startHttp2Origin, requestOf } from './upstream-http/http2-rig.ts';

useIdleClock();

/** Resolves with the events that still have listeners after the next stream of one side has closed. */
function eventsAfterClose(t: TestContext, side: 'client' | 'server'): Promise<unknown[]> {
  const { promise, resolve } = Promise.withResolvers<unknown[]>();
  const created = (message: unknown): void => {
    const { stream } = message as { stream: Http2Stream };
    stream.once('close', () => {
      process.nextTick(() => {
        resolve(stream.eventNames());
      });
    });
  };
  subscribe(`http2.${side}.stream.created`, created);
  t.after(() => unsubscribe(`http2.${side}.stream.created`, created));
  return promise;
}

describe('a closed HTTP/2 stream retains no listeners', () => {
  it('if it came from a client', async (t) => {
    const events = eventsAfterClose(t, 'server');
    const rig = await startHttp2(t, answering().serve);
    await ask(dial(t, rig.port));
    assert.deepEqual(await events, []);
  });

  it('if it led to a server', async (t) => {
    const events = eventsAfterClose(t, 'client');
    const origin = await startHttp2Origin(t, (stream) => stream.end('hello'));
    await new Http2Rig(t, origin.port).ask(requestOf()).over;
    assert.deepEqual(await events, []);
  });
});
