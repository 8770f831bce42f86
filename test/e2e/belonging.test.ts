import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { startPeers } from '../support/peers.ts';
import { openUdpCaller, type Call, type SipCaller } from '../support/sip-caller.ts';

/** Only an INVITE bears the header. */
const rules = `<?xml version="1.0" encoding="UTF-8"?>
<user-centric-rules>
  <sip-rules>
    <header name="X-Key" return="request.X-Key"><exist/></header>
  </sip-rules>
</user-centric-rules>
`;

const calls = 12;

/** A caller whose messages enter at one peer after another. */
async function start(t: TestContext): Promise<{ caller: SipCaller; next: () => string }> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-rules-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const file = join(folder, 'rules.xml');
  await writeFile(file, rules);
  const config = { rules: { file }, application: { kind: 'embedded', module: 'demo' } };
  const { peers } = await startPeers(t, [config, config, config]);
  let turn = 0;
  return { caller: await openUdpCaller(t), next: () => peers[turn++ % peers.length]!.sip.udp };
}

async function hangUp(caller: SipCaller, call: Call, to: string): Promise<void> {
  const { status, headers } = await caller.within({ ...call, routes: [] }, 'BYE', to);
  assert.deepEqual([status, headers('X-Served-By')], [200, [call.instance]]);
}

describe('what belongs to a call finds it through any of three peers', () => {
  it('whatever rule gave its key', async (t) => {
    const { caller, next } = await start(t);

    await t.test(
      'an INVITE that is repeated with another From tag, as after a challenge',
      async () => {
        for (let call = 0; call < calls; call++) {
          const { callId, instance } = await caller.call('bob', next());
          assert.equal((await caller.call('bob', next(), [], callId)).instance, instance);
        }
      },
    );

    await t.test(
      'a BYE without the route set, and without the header that the rule read',
      async () => {
        for (let call = 0; call < calls; call++)
          await hangUp(caller, await caller.call('bob', next(), [`X-Key: ${call}`]), next());
      },
    );

    for (const field of ['Replaces', 'Join', 'Target-Dialog'])
      await t.test(`an INVITE that names it in ${field}`, async () => {
        for (let call = 0; call < calls; call++) {
          const { callId, instance } = await caller.call('bob', next(), [`X-Key: ${call}`]);
          const naming = `${field}: ${callId};to-tag=1;from-tag=2`;
          assert.equal((await caller.call('bob', next(), [naming])).instance, instance);
        }
      });
  });
});
