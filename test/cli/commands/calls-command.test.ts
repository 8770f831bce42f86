import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { runProgram } from '../../../src/cli/program.ts';

const call = {
  ...{ instance: 'a1', callId: 'x@y\u001b', ageMs: 65_000, isRinging: false },
  ...{ silentMs: 0, canBeAsked: true, trunks: ['acme'] },
};
const found = (...calls: object[]) => ({ count: calls.length, calls, silentPeers: [] });

/** Runs the command against an admin server that sends these bodies in turn. */
async function run(t: TestContext, args: string, ...bodies: object[]) {
  const requests: string[] = [];
  const server = createServer(({ method, url }, response) => {
    response.end(JSON.stringify(bodies[requests.push(`${method} ${url}`) - 1]));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const admin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  let text = '';
  const write = (more: string): void => void (text += more);
  const out = { out: write, err: write, readStdin: () => Promise.resolve(Buffer.alloc(0)) };
  const exitCode = await runProgram(['calls', ...args.split(' '), '--admin', admin], out);
  return { exitCode, text, requests };
}

describe('sailring calls', () => {
  it('lists the calls that match its filters, and says what is missing', async (t) => {
    const body = { ...found(call), count: 3, silentPeers: ['p2'] };
    const { exitCode, text, requests } = await run(t, '--trunk acme --key a&b', body);
    assert.deepEqual([exitCode, requests], [0, ['GET /calls?trunk=acme&key=a%26b']]);
    assert.match(text, /^a1 +65 s +answered +0 s ago +acme +x@y\\/mu);
    assert.match(
      text,
      /and 2 newer calls\nCalls may be missing, because there is no reply from p2/u,
    );
  });

  it('checks calls, and fails if one of them cannot be asked about', async (t) => {
    const checked = await run(t, '--instance a1 check', found(call, call), found(call));
    assert.deepEqual(checked.requests, ['POST /calls/check?instance=a1', 'GET /calls?instance=a1']);
    assert.match(checked.text, /^the cluster counted 2 calls, and now counts 1\n/u);
    const unknown = found({ ...call, silentMs: 600_000, canBeAsked: false });
    const failed = await run(t, 'check', unknown, unknown);
    assert.match(failed.text, /1 answered call could not be checked, because the server cannot/u);
    assert.deepEqual([checked.exitCode, failed.exitCode], [0, 1]);
  });

  it('forgets calls only with a filter, and fails if none matches', async (t) => {
    const results = [
      await run(t, 'forget --call-id x', found(call)),
      await run(t, 'forget --call-id x', found()),
      await run(t, 'forget'),
    ];
    assert.deepEqual(
      results.map(({ exitCode, requests }) => `${exitCode} ${requests.join()}`),
      ['0 DELETE /calls?call-id=x', '1 DELETE /calls?call-id=x', '1 '],
    );
  });
});
