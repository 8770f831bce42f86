import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { Child } from './child.ts';

/* Loading is most of the cost of a short command, and one import of an index file can add hundreds of modules. */

const cases = [
  { command: '--help', modulesMax: 90, packages: ['commander'] },
  { command: 'status --admin ADDRESS', modulesMax: 100, packages: ['commander'] },
  { command: 'trace 42 --admin ADDRESS', modulesMax: 100, packages: ['commander'] },
  { command: 'locate 42 --admin ADDRESS', modulesMax: 100, packages: ['commander'] },
  {
    command: 'status --config FILE',
    modulesMax: 320,
    packages: ['@exodus', 'commander', 'dotenv', 'yaml', 'zod'],
  },
];

for (const { command, modulesMax, packages } of cases)
  it(`"sailring ${command}" loads at most ${modulesMax} modules`, async (t) => {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'sailring-test-'));
    await using server = createServer((_, response) => response.writeHead(503).end());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const [file, list] = [join(folder.path, 'peer.yaml'), join(folder.path, 'loaded.txt')];
    writeFileSync(file, `admin: { listen: { port: ${port} } }`);
    const values: Record<string, string> = { ADDRESS: `127.0.0.1:${port}`, FILE: file };
    const args = command.split(' ').map((word) => values[word] ?? word);
    const child = new Child(t, args, {
      LOADED_CODE: list,
      NODE_OPTIONS: `--import ${import.meta.resolve('./loaded-code-probe.ts')}`,
    });
    await child.closed;
    assert.match(child.out + child.err, /^Usage:|rejected the request \(503\)/u);
    const loaded = readFileSync(list, 'utf8')
      .split('\n')
      .filter((name) => name.startsWith('file:'));
    const found = loaded.flatMap((url) => /.*\/node_modules\/([^/]+)/u.exec(url)?.[1] ?? []);
    assert.deepEqual([...new Set(found)].sort(), packages);
    assert.ok(loaded.length <= modulesMax, `${loaded.length} modules:\n${loaded.join('\n')}`);
  });
