import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { parse, stringify } from 'yaml';
import { formatProblem, parseConfig } from '../../src/host/config/index.ts';

const root = join(import.meta.dirname, '../..');
const secret = `${'A'.repeat(43)}=`;
const storeUrl = 'postgres://db.example.com/sailring';

/** A minimal configuration for a host on a network. Each example is merged over it. */
const minimal = {
  gossip: { keys: [secret] },
  link: { insecure: true },
  stamps: { keys: [{ id: 'k1', secret }] },
  sip: { listeners: [{ transport: 'udp' }], internal: { address: '192.0.2.11' } },
  application: { kind: 'embedded', module: 'demo' },
};

function merged(example: Record<string, object>): object {
  const sections = ['gossip', 'stamps', 'sip'] as const;
  const kept = sections.map((name) => [name, { ...minimal[name], ...example[name] }] as const);
  return { ...minimal, ...example, ...Object.fromEntries(kept) };
}

/** Every file and environment variable that an example names exists and holds a secret. */
const surroundings = {
  hostname: 'peer-1',
  env: new Proxy<Record<string, string>>(
    { PEER_NAME: 'peer-1', PEER_ADDRESS: '192.0.2.11', STORE_URL: storeUrl },
    { get: (known, name: string) => known[name] ?? secret },
  ),
  readFile: (path: string) => Buffer.from(`${path.endsWith('.url') ? storeUrl : secret}\n`),
};

describe('The configuration examples of the manual', () => {
  // test/host/config/documents.test.ts checks the reference page with real certificates.
  const pages = globSync(['README.md', '{docs,examples,internals}/**/*.md'], { cwd: root }).filter(
    (it) => !it.endsWith('configuration.md'),
  );
  for (const page of pages) {
    const blocks = [...readFileSync(join(root, page), 'utf8').matchAll(/```yaml\n(.*?)```/gsu)];
    for (const [at, [, text]] of blocks.entries()) {
      // A Kubernetes file is no configuration of a peer.
      if (/^apiVersion:/mu.test(text!)) continue;
      it(`are valid: ${page}, example ${at + 1}`, () => {
        const file = stringify(merged(parse(text!) as Record<string, object>));
        const result = parseConfig(file, page, surroundings);
        assert.deepEqual(result.ok ? [] : result.problems.map(formatProblem), []);
      });
    }
  }
});
