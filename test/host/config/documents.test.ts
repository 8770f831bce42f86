import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { parse, stringify } from 'yaml';
import { counterTexts as counters } from '../../../src/host/admin/metrics/declared-counters.ts';
import { configReference } from '../../../src/host/config/index.ts';
import { run } from '../../cli/recorded-output.ts';
import { Certificates, withoutOpenssl } from '../io/accept/certificates.ts';
import { docsFile, generatedDocs } from './generated-docs.ts';
import { limitRows } from './limit-tables.ts';

const read = (name: string): string => readFileSync(docsFile(name), 'utf8');

describe('the generated documentation', () => {
  for (const [name, text] of Object.entries(generatedDocs()))
    it(`docs/${name} is up to date`, () => {
      assert.ok(read(name) === text, 'run: npm run docs');
    });

  it('lists every key on the configuration page', () => {
    const page = read('reference/configuration.md');
    const missing = configReference()
      .split('\n')
      .filter((row) => !page.includes(row));
    assert.deepEqual(
      missing,
      [],
      'name each top-level key in a <!-- keys: --> marker, and run: npm run docs',
    );
  });

  it('names only keys and metrics that exist on the limits page', () => {
    const keys = configReference();
    const unknown = Object.values(limitRows)
      .flat()
      .flatMap(([, , , names]) => names?.split(' ') ?? [])
      .filter((name) => {
        const [metric = '', reason] = name.split(/[{}]/u);
        if (reason === undefined) return !keys.includes(`| \`${name}\``);
        return counters[metric]?.split(/\s+/u).includes(reason) !== true;
      });
    assert.deepEqual(unknown, []);
  });
});

describe('the examples in the documentation', () => {
  it('pass `sailring check` on the configuration page', { skip: withoutOpenssl }, async (t) => {
    const folder = new Certificates();
    t.after(() => {
      folder.remove();
    });
    for (const name of ['tls', 'secrets']) mkdirSync(folder.path(name));
    folder.authority('ca');
    copyFileSync(folder.path('ca.pem'), folder.path('tls/ca.pem'));
    folder.issue('tls/peer-1', 'ca', 'DNS:peer-1', { commonName: 'peer-1' });
    folder.issue('tls/public', 'ca', 'DNS:sip.example.com', { commonName: 'public' });
    for (const name of ['gossip', 'stamp-a', 'stamp-b', 'admin'])
      writeFileSync(folder.path(`secrets/${name}`), `${'A'.repeat(43)}=\n`);
    copyFileSync(docsFile('../dcr-examples/conference.xml'), folder.path('rules.xml'));
    const examples = [...read('reference/configuration.md').matchAll(/```yaml\n(.*?)```/gsu)].map(
      ([, text]) => parse(text!) as object,
    );
    assert.ok(examples.length > 10);
    const file = folder.path('peer.yaml');
    for (const example of examples) {
      // The first example is a complete file, and the others are fragments.
      const text = stringify({ ...examples[0], ...example });
      writeFileSync(file, text);
      const { exitCode, err } = await run(['check', '-c', file]);
      assert.deepEqual({ exitCode, err }, { exitCode: 0, err: '' }, `${text}${err}`);
    }
  });
});
