import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { run } from './recorded-output.ts';

/** What stands in the command line, the last word unfinished, and what completes it. */
const cases: readonly (readonly [words: readonly string[], found: readonly string[]])[] = [
  [['ru'], ['rules']],
  [
    ['rules', 's'],
    ['set', 'show'],
  ],
  [
    ['policy', 'set', '--algorithm', ''],
    ['consistent-hash', 'least-calls', 'round-robin'],
  ],
  [['log', 'd'], ['debug']],
  [
    ['start', '--'],
    [
      '--address',
      '--config',
      '--exit-with-parent',
      '--help',
      '--http-server',
      '--json',
      '--processes',
      '--rules',
      '--sip-server',
    ],
  ],
  [['status', '--admin', ''], []],
  [
    ['completion', ''],
    ['bash', 'fish', 'zsh'],
  ],
];

/** Runs a script that prints a line for each case. */
function linesOf(shell: string, options: readonly string[], script: string): string[][] {
  const { status, stdout, stderr } = spawnSync(shell, [...options, '-c', script], {
    encoding: 'utf8',
  });
  assert.deepEqual([status, stderr], [0, '']);
  return stdout
    .split('\n')
    .slice(0, -1)
    .map((line) => line.split(' ').filter(Boolean).sort());
}

const without = (shell: string): string | false =>
  spawnSync(shell, ['--version']).status !== 0 && `${shell} is not installed`;

describe('sailring completion', () => {
  const expected = cases.map(([, found]) => found);

  it('is understood by bash', { skip: without('bash') }, async () => {
    const { out } = await run(['completion', 'bash']);
    const asked = cases.map(([words]) => {
      const given = ['sailring', ...words].map((word) => `'${word}'`).join(' ');
      return `COMP_WORDS=(${given}) COMP_CWORD=${words.length}; _sailring; echo "\${COMPREPLY[*]}"`;
    });
    const found = linesOf('bash', ['--norc'], [out, ...asked].join('\n'));
    assert.deepEqual(found, expected);
  });

  it('is understood by fish', { skip: without('fish') }, async () => {
    const { out } = await run(['completion', 'fish']);
    const asked = cases.map(
      ([words]) => `echo (complete -C 'sailring ${words.join(' ')}' | string split -f 1 \\t)`,
    );
    assert.deepEqual(linesOf('fish', ['--no-config'], [out, ...asked].join('\n')), expected);
  });

  it('is understood by zsh', { skip: without('zsh') }, async () => {
    const { out } = await run(['completion', 'zsh']);
    // Its completion runs in terminals alone: here these stand for what it would call.
    const asked = cases.map(([words]) => {
      const given = ['sailring', ...words].map((word) => `'${word}'`).join(' ');
      return `words=(${given}) CURRENT=${words.length + 1} PREFIX='${words.at(-1)}'; _sailring; echo`;
    });
    const stubs = [
      'offer() { for one in "$@"; do [[ $one == $PREFIX* ]] && echo -n "$one "; done; true }',
      'compdef() { : }; _files() { : }; compadd() { shift; offer "$@" }',
      '_describe() { local name=$argv[-1]; offer ${(P)name%%:*} }',
    ];
    assert.deepEqual(linesOf('zsh', ['-f'], [...stubs, out, ...asked].join('\n')), expected);
  });
});
