import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { temporaryTree } from '../../support/file-tree.ts';
import { run } from '../recorded-output.ts';

const yaml = `name: peer-1
application: { kind: embedded, module: demo }
sip: { listeners: [{ transport: udp }] }
http: { listeners: [{}] }
rules: { script: route.mjs, scriptTimeoutMs: 50 }`;

function explain(t: TestContext, script: string, ...args: string[]) {
  const folder = temporaryTree(t, { 'peer.yaml': yaml, 'route.mjs': script });
  return run(['explain', '-c', join(folder, 'peer.yaml'), ...args]);
}

describe('sailring explain with a routing script', () => {
  for (const request of ['sip:42@example.com', 'http://example.com/'])
    it(`says that it has skipped the script for ${request}`, async (t) => {
      const { out } = await explain(t, 'throw new Error("imported")', request);
      assert.match(out, /^script +skipped$/mu);
      assert.match(out, /The routing script was skipped, so the real result may differ\.\n$/u);
    });
});
