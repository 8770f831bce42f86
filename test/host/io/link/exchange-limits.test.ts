import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { LinkOptions } from '../../../../src/host/io/link/options.ts';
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

/** Links two peers. The receiver starts each response and leaves it open. */
async function start(
  t: TestContext,
  sending: Partial<LinkOptions>,
  receiving: Partial<LinkOptions>,
) {
  const sender = new TestPeer('a', sending);
  const receiver = new TestPeer('b', receiving);
  t.after(() => stopAll(sender, receiver));
  receiver.serve = (_request, _envelope, response) => {
    response.head(okResponse);
    return new Recorder();
  };
  await linked(sender, receiver);
  const openOne = async (): Promise<string> => {
    const response = new Recorder();
    if (sender.links.openHttp('b', getRequest, envelope, response) === undefined) return 'unsent';
    await response.until(({ heads, code }) => heads.length > 0 || code !== undefined);
    return response.code ?? 'served';
  };
  return { receiver, open: (count: number) => Promise.all(Array.from({ length: count }, openOne)) };
}

describe('The limit on the concurrent requests of a link', { timeout: 120_000 }, () => {
  const limits = { exchangesMax: 1 };

  it('is that of the sender, even if the receiver has a lower one', async (t) => {
    const { open } = await start(t, { limits: { exchangesMax: 2 } }, { limits });
    assert.deepEqual(await open(3), ['served', 'served', 'unsent']);
  });

  it('can be raised while the link is open', async (t) => {
    let raised = 0;
    const { open } = await start(t, { limits, raisedExchangesMax: () => raised }, { limits });
    assert.deepEqual(await open(2), ['served', 'unsent']);
    raised = 3;
    assert.deepEqual(await open(3), ['served', 'served', 'unsent']);
  });

  it('has a ceiling at the receiver', async (t) => {
    const { open, receiver } = await start(t, {}, { limits: { acceptedExchangesMax: 2 } });
    assert.deepEqual(await open(3), ['served', 'served', 'refused']);
    assert.equal(receiver.counters.get('link_http_refusals', 'exchanges_max'), 1);
  });
});
