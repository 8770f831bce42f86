import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { waitForDrain } from '../../../src/cli/status/drain-wait.ts';

/** Follows a drain in which the successive overviews show the given numbers of calls. The last one stays. */
async function follow(calls: (number | null)[], timeoutMs: number): Promise<[number, string]> {
  let [nowMs, text] = [0, ''];
  const write = (more: string): void => void (text += more);
  const oldestCalls = [{ callId: 'a@b', ageMs: 65_000, isRinging: false, silentMs: 4_000 }];
  const bodyOf = (path: string): object => {
    if (path !== '/overview') return { peers: [{ hops: [{ from: 'anna', to: '42', atMs: 0 }] }] };
    const left = calls.length > 1 ? calls.shift() : calls[0];
    const row = { name: 'fs-1', state: 'draining', calls: left, connections: 0, oldestCalls };
    return { atUnixMs: nowMs, instances: [row], peers: [] };
  };
  const exitCode = await waitForDrain({
    name: 'fs-1',
    timeoutMs,
    isJson: false,
    client: { request: (_method, path) => Promise.resolve({ status: 200, body: bodyOf(path) }) },
    out: { out: write, err: write, readStdin: () => Promise.resolve(Buffer.alloc(0)) },
    clock: { now: () => nowMs, wait: (ms) => Promise.resolve((nowMs += ms)) },
  });
  return [exitCode, text];
}

describe('sailring instance drain --wait', () => {
  it('ends only when the instance stays idle', async () => {
    const [exitCode, text] = await follow([2, 0, 1, 0], 60_000);
    assert.equal(exitCode, 0);
    assert.match(
      text,
      /^4 s: fs-1 still has 1 call and 0 connections\nfs-1 is drained after 8 s/mu,
    );
  });

  it('lists the remaining calls and fails at the timeout', async () => {
    const [exitCode, text] = await follow([1], 10_000);
    assert.equal(exitCode, 1);
    assert.match(
      text,
      /65 s +answered +4 s ago +anna +42 +a@b\nsailring: error: the drain timed out after 10 s/u,
    );
  });

  it('does not mistake uncounted calls for none', async () => {
    const [exitCode, text] = await follow([null], 10_000);
    assert.equal(exitCode, 1);
    assert.match(text, /fs-1 has an unknown number of calls/u);
  });
});
