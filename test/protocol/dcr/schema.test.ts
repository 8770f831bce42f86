import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { elementNames, grammarOf } from '../../../src/protocol/dcr/grammar.ts';
import { parseVariable } from '../../../src/protocol/dcr/variable.ts';

const docs = join(import.meta.dirname, '../../../docs');
const schema = await readFile(join(docs, 'sailring-dcr.xsd'), 'utf8');
const manual = await readFile(join(docs, 'reference/rules.md'), 'utf8');

function namesOf(kind: string): string[] {
  const found = schema.matchAll(new RegExp(`<xs:${kind} name="([^"]+)"`, 'g'));
  return [...new Set([...found].map((match) => match[1]!))].sort();
}

describe('schema and manual of the rule language', () => {
  it('know the elements that the loader knows', () => {
    assert.deepEqual(namesOf('element'), [...elementNames].sort());
    for (const name of elementNames) assert.ok(manual.includes(`\`${name}\``), name);
  });

  it('know the attributes that the loader knows', () => {
    const attributes = elementNames.flatMap((name) => grammarOf(name)?.attributes ?? []);
    assert.deepEqual(namesOf('attribute'), [...new Set(attributes)].sort());
  });
});

it('the schema offers only variables that exist', () => {
  const offered = [...schema.matchAll(/<xs:enumeration value="([a-z][^"]+)"/g)].map((it) => it[1]!);
  assert.ok(offered.includes('request.to.uri.user'));
  for (const text of offered)
    assert.ok(parseVariable(text, 'sip').ok || parseVariable(text, 'http').ok, text);
});

it('the examples refer to the schema', async () => {
  const folder = join(docs, '../dcr-examples');
  // Compose runs conference.xml in place, so any change would give its peers different rules during an upgrade.
  // The other file shows a DOCTYPE instead.
  const exceptions = ['conference.xml', 'documented-header.xml'];
  for (const name of (await readdir(folder)).filter((it) => it.endsWith('.xml'))) {
    const text = await readFile(join(folder, name), 'utf8');
    assert.equal(text.includes('"../docs/sailring-dcr.xsd"'), !exceptions.includes(name), name);
  }
});
