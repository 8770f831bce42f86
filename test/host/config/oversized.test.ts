import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { configLimits } from '../../../src/host/config/limits.ts';
import { formatProblem, loadConfig, YamlSource } from '../../../src/host/config/index.ts';
import { readAuthorityFile } from '../../../src/host/io/certificate-files.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-oversized-'));
after(() => {
  rmSync(folder, { recursive: true });
});
// The file is sparse, and too large for Node to read whole.
const capture = join(folder, 'capture.bin');
writeFileSync(capture, '');
truncateSync(capture, 3e9);

function problemsOf(file: string): string[] {
  const result = loadConfig(file);
  return result.ok ? [] : result.problems.map(formatProblem);
}

function problemsOfText(text: string): string[] {
  const file = join(folder, 'peer.yaml');
  writeFileSync(file, `${text}\napplication: { kind: embedded, module: demo }\n`);
  return problemsOf(file);
}

describe('an oversized file is rejected before it is read whole', () => {
  it('as the configuration', () => {
    assert.match(problemsOf(capture).join(), /larger than 1048576 bytes \(it has 3000000000\)/u);
  });

  it('as a secret or a certificate', () => {
    const problems = problemsOfText(`admin: { token: { file: capture.bin } }
sip: { listeners: [{ transport: udp }], connections: { serverCa: capture.bin } }`);
    assert.match(problems[0]!, /:1:25: error: capture.bin is larger than 4096 bytes/u);
    assert.match(problems[1]!, /:2:66: error: capture.bin is larger than 4194304 bytes/u);
  });

  it('as a certificate that a running peer reloads', async () => {
    const read = await readAuthorityFile(capture);
    assert.match(read.ok ? '' : read.message, /larger than the limit of 4194304 bytes/u);
  });
});

describe('pathological YAML', () => {
  const lines = (count: number, line: (index: number) => string): string =>
    Array.from({ length: count }, (_, index) => line(index)).join('\n');

  it('with 40,000 unknown keys reports the first ones', () => {
    const problems = problemsOfText(lines(40_000, (index) => `key${index}: 1`));
    assert.equal(problems.length, configLimits.problemsMax);
    assert.match(problems[0]!, /:1:1: error: unknown key "key0"/u);
  });

  it('with more values than any configuration has names the limit', () => {
    const problems = problemsOfText(`sip: { aliases: [${'a,'.repeat(100_000)}] }`);
    assert.match(problems.join(), /the file has more than 150000 keys, values and punctuation/u);
  });

  it('that is nested too deeply names the limit', () => {
    for (const text of ['['.repeat(10_000), '{'.repeat(10_000), '- '.repeat(10_000)]) {
      const problems = problemsOfText(`group:\n  ${text}`);
      assert.equal(problems.length, 1);
      assert.match(problems[0]!, /:2:\d+: error: the YAML is nested more than 32 levels deep/u);
    }
  });

  it('with an alias inside its own anchor is rejected', () => {
    assert.match(
      problemsOfText('group: &a [*a]').join(),
      /:1:12: error: the alias .* complete anchor/u,
    );
  });

  it('with a long text behind many aliases is rejected', () => {
    const text = `name: &a ${'x'.repeat(100_000)}\nsip: { aliases: [${'*a, '.repeat(20)}] }`;
    assert.match(problemsOfText(text).join(), /aliases expand to more than 1048576 /u);
  });

  it('with many small aliases is read', () => {
    const source = new YamlSource(
      lines(5_000, (index) => `- [&a ${index}, *a]`),
      'many.yaml',
    );
    const content = source.content();
    assert.deepEqual(content.ok && (content.value as unknown[]).at(-1), [4_999, 4_999]);
  });

  it('is not repeated at length in an error', () => {
    for (const problem of problemsOfText(`name: !${'x'.repeat(100_000)} a`))
      assert.ok(problem.length < 1_000);
  });

  it('with a second document is rejected', () => {
    assert.match(problemsOfText('name: a\n---').join(), /:2:1: error: .*second YAML document/u);
  });
});
