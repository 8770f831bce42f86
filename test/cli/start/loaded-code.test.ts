import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { Child } from '../child.ts';

const config = `
gossip: { listen: { port: 0 } }
link: { listen: { port: 0 } }
admin: { listen: { port: 0 } }
sip: { listeners: [{ transport: udp, port: 0 }], internal: { port: 0 } }
http: { listeners: [{ port: 0 }] }
instances: { register: { from: [127.0.0.1] } }
`;

const optional = [
  /\/src\/cli\/(?:commands|doctor|import|init|status)\//u,
  /\/src\/host\/admin\/(?:dashboard|metrics|openapi)\//u,
  /\/src\/(?:demo\/|host\/io\/application\/embedded)/u,
  /\/node_modules\/(?:jose|libphonenumber-js|prom-client|protobufjs)\//u,
  /internal\/deps\/undici/u,
  /\/src\/cluster\/acme\/(?!limits)/u,
];

it('a plain peer loads no heavy optional module', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-test-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const file = join(folder, 'peer.yaml');
  writeFileSync(file, config);
  const list = join(folder, 'loaded.txt');
  const child = new Child(t, ['start', '-c', file], {
    LOADED_CODE: list,
    NODE_OPTIONS: `--import ${import.meta.resolve('../loaded-code-probe.ts')}`,
  });
  assert.notEqual(await child.firstLine, undefined, child.err);
  child.process.stdin.end();
  await child.closed;
  const loaded = readFileSync(list, 'utf8').split('\n');
  for (const needed of ['/src/host/peer/peer.ts', '/node_modules/pino/', 'NativeModule http'])
    assert.ok(
      loaded.some((name) => name.includes(needed)),
      `the probe did not list ${needed}`,
    );
  assert.deepEqual(
    loaded.filter((name) => optional.some((pattern) => pattern.test(name))),
    [],
  );
});
