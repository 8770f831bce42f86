import assert from 'node:assert/strict';
import { once } from 'node:events';
import { constants } from 'node:http2';
import { describe, it, type TestContext } from 'node:test';
import { SourceQuota } from '../../../../src/base/source-quota.ts';
import { http2Limits } from '../../../../src/host/io/http/limits.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { dial, quick, startHttp2, Stub } from './http2-rig.ts';
import { until } from './listener-parts.ts';

useIdleClock();

const { streamWindowBytes, smallWindowBytes, unreadBytesMax } = http2Limits;
const body = Buffer.alloc(2 * streamWindowBytes);

/** Connects to a listener whose instance reads no request body. */
async function connect(t: TestContext, unreadBodies: SourceQuota) {
  const stub = new Stub(({ response }) => response.pause());
  const rig = await startHttp2(t, stub.serve, { unreadBodies, timeouts: quick });
  const session = dial(t, rig.port);
  await once(session, 'remoteSettings');
  const upload = () =>
    session
      .request({ ':method': 'POST' })
      .on('error', () => undefined)
      .end(body);
  return { ...rig, stub, session, upload };
}

describe('the flow-control window of HTTP/2 uploads', () => {
  it('allows 10 MB/s at 50 ms, and counts as memory only while it is unread', async (t) => {
    const memory = new SourceQuota(Infinity, unreadBytesMax);
    const { session, stub, upload } = await connect(t, memory);
    assert.ok(session.remoteSettings.initialWindowSize! >= 10_000_000 * 0.05);
    upload();
    upload();
    await until(() => memory.bytes >= 2 * streamWindowBytes);
    stub.requests[0]!.response.resume();
    await until(() => memory.count === 1 && stub.requests[0]!.bodyBytes === body.length);
    session.destroy();
    await until(() => memory.bytes === 0);
  });

  it('loses only the streams beyond the memory limit', async (t) => {
    const memory = new SourceQuota(Infinity, streamWindowBytes);
    const { counters, listener, stub, upload } = await connect(t, memory);
    upload();
    await until(() => memory.bytes >= streamWindowBytes);
    const second = upload();
    await until(() => second.closed && listener.bufferedBytes === streamWindowBytes);
    assert.equal(second.rstCode, constants.NGHTTP2_ENHANCE_YOUR_CALM);
    assert.deepEqual(
      stub.requests.map(({ wasReset }) => wasReset),
      [undefined, 'cancelled'],
    );
    assert.equal(counters.get('http2_resets', 'memory'), 1);
  });

  it('is small on a new connection while memory is short', async (t) => {
    const memory = new SourceQuota(Infinity, unreadBytesMax);
    memory.reserve(undefined, unreadBytesMax / 2);
    const { counters, session } = await connect(t, memory);
    assert.equal(session.remoteSettings.initialWindowSize, smallWindowBytes);
    assert.equal(counters.get('http2_windows', 'small'), 1);
  });
});
