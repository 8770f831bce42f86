import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { after, describe, it } from 'node:test';

const root = join(import.meta.dirname, '..');
const config = '.dependency-cruiser.cjs';

interface Violation {
  readonly rule: { readonly name: string };
  readonly from: string;
  readonly to: string;
}

/** Runs the import rules over the source and the examples of a tree. */
async function cruise(tree: string): Promise<readonly Violation[]> {
  const program = join(root, 'node_modules/dependency-cruiser/bin/dependency-cruiser.mjs');
  const text = await new Promise<string>((resolve, reject) => {
    execFile(
      process.execPath,
      [program, '--config', config, '--output-type', 'json', 'src', 'examples', 'docs/examples'],
      { cwd: tree, maxBuffer: 64 * 1024 * 1024 },
      // Violations make the exit code; only output that cannot be read is a fault.
      (error, stdout, stderr) => {
        if (stdout === '') reject(error ?? new Error(stderr));
        else resolve(stdout);
      },
    );
  });
  const result = JSON.parse(text) as { summary: { violations: readonly Violation[] } };
  return result.summary.violations;
}

const layers = 'base protocol cluster proxy sessions observability host cli testing'.split(' ');

/** One forbidden import: the rule that must find it, the file that imports, the file imported. */
const planted: readonly (readonly [rule: string, from: string, to: string])[] = [
  ['no-circular', 'src/protocol/sip/day.ts', 'src/protocol/sip/night.ts'],
  ['no-unresolved', 'src/protocol/sip/lost.ts', './nowhere.ts'],
  ...layers
    .slice(1)
    .map(
      (upper, at) =>
        [
          'values-come-from-lower-layers',
          `src/${layers[at]}/looks-up.ts`,
          `src/${upper}/target.ts`,
        ] as const,
    ),
  ['values-come-from-lower-layers', 'src/base/reads-limits.ts', 'src/protocol/sip/limits.ts'],
  ['values-come-from-lower-layers', 'src/main.ts', 'src/testing/target.ts'],
  ['pure-code-names-no-host', 'src/proxy/sip-proxy/planted.ts', 'src/host/io/sip/target.ts'],
  ['protocols-stand-alone', 'src/protocol/sip/planted.ts', 'src/protocol/http/target.ts'],
  ['presence-has-one-entry', 'src/host/core/reads-detector.ts', 'src/cluster/presence/target.ts'],
  [
    'presence-sends-no-messages',
    'src/cluster/presence/planted.ts',
    'src/cluster/messages/target.ts',
  ],
  [
    'transactions-have-one-entry',
    'src/host/core/reaches-in.ts',
    'src/proxy/sip-proxy/transactions/target.ts',
  ],
  ['pure-code-does-no-io', 'src/protocol/sip/reads-files.ts', 'node:fs'],
  ['pure-code-does-no-io', 'src/cluster/view/reads-files.ts', 'node:fs'],
  ['pure-code-does-no-io', 'src/cluster/calls/opens-sockets.ts', 'node:dgram'],
  [
    'io-accept-uses-its-own-protocols',
    'src/host/io/accept/planted.ts',
    'src/protocol/sip/target.ts',
  ],
  [
    'io-application-uses-its-own-protocols',
    'src/host/io/application/planted.ts',
    'src/protocol/dcr/target.ts',
  ],
  [
    'io-discovery-uses-its-own-protocols',
    'src/host/io/discovery/planted.ts',
    'src/host/io/sip/target.ts',
  ],
  [
    'io-upstream-tls-uses-its-own-protocols',
    'src/host/io/upstream-tls/planted.ts',
    'src/protocol/sip/target.ts',
  ],
  ['io-dns-uses-its-own-protocols', 'src/host/io/dns/planted.ts', 'src/protocol/sip/target.ts'],
  [
    'io-gossip-uses-its-own-protocols',
    'src/host/io/gossip/planted.ts',
    'src/protocol/sip/target.ts',
  ],
  ['io-http-uses-its-own-protocols', 'src/host/io/http/planted.ts', 'src/host/io/sip/target.ts'],
  ['io-link-uses-its-own-protocols', 'src/host/io/link/planted.ts', 'src/host/io/http/target.ts'],
  [
    'io-node-internals-uses-its-own-protocols',
    'src/host/io/node-internals/planted.ts',
    'src/host/io/link/target.ts',
  ],
  ['io-rules-uses-its-own-protocols', 'src/host/io/rules/planted.ts', 'src/protocol/sip/target.ts'],
  ['io-sip-uses-its-own-protocols', 'src/host/io/sip/planted.ts', 'src/protocol/ring/target.ts'],
  [
    'io-sprayer-uses-its-own-protocols',
    'src/host/io/sprayer/planted.ts',
    'src/protocol/sip/target.ts',
  ],
  [
    'io-state-uses-its-own-protocols',
    'src/host/io/state/planted.ts',
    'src/protocol/gossip/target.ts',
  ],
  [
    'io-store-uses-its-own-protocols',
    'src/host/io/store/planted.ts',
    'src/protocol/gossip/target.ts',
  ],
  ['io-udp-uses-its-own-protocols', 'src/host/io/udp/planted.ts', 'src/protocol/sip/target.ts'],
  [
    'io-upstream-http-uses-its-own-protocols',
    'src/host/io/upstream-http/planted.ts',
    'src/protocol/sip/target.ts',
  ],
  [
    'io-upstream-sip-uses-its-own-protocols',
    'src/host/io/upstream-sip/planted.ts',
    'src/protocol/http/target.ts',
  ],
  ['core-does-no-io', 'src/host/core/planted.ts', 'src/host/io/link/target.ts'],
  ['core-does-no-io', 'src/host/features/one/uses-io.ts', 'src/host/io/link/target.ts'],
  ['pure-code-does-no-io', 'src/host/features/one/reads-files.ts', 'node:fs'],
  [
    'hosted-parts-are-imported-on-demand',
    'src/host/features/one/index.ts',
    'src/host/features/one/hosted/target.ts',
  ],
  ['only-the-list-knows-a-feature', 'src/host/core/knows.ts', 'src/host/features/one/target.ts'],
  ['only-tools-use-the-entry-for-tools', 'src/host/core/tool.ts', 'src/host/features/one/tools.ts'],
  ['features-stand-alone', 'src/host/features/other/knows.ts', 'src/host/features/one/target.ts'],
  ['config-stands-alone', 'src/host/config/planted.ts', 'src/protocol/sip/target.ts'],
  ['admin-uses-interfaces-from-peer', 'src/host/admin/planted.ts', 'src/host/io/link/target.ts'],
  ['cli-opens-no-peer-sockets', 'src/cli/planted.ts', 'src/host/io/gossip/target.ts'],
  ['demo-uses-the-public-interface', 'src/demo/planted.ts', 'src/sessions/module/interface.ts'],
  ['audio-uses-the-public-interface', 'src/audio/planted.ts', 'src/base/target.ts'],
  ['the-core-loads-no-audio', 'src/cli/speaks.ts', 'src/audio/target.ts'],
  ['examples-use-the-public-interface', 'examples/planted.ts', 'src/index.ts'],
  ['examples-use-the-public-interface', 'docs/examples/planted.mjs', 'src/base/target.ts'],
  ['no-unresolved', 'docs/examples/reaches-in.mjs', 'sailring/dist/base/target.js'],
  ['peer-is-the-top-of-the-host', 'src/host/admin/starts.ts', 'src/host/peer/peer.ts'],
  ['no-development-dependency-at-run-time', 'src/protocol/sip/generates.ts', 'fast-check'],
];

/** Imports that the rules must allow. */
const allowed: readonly (readonly [from: string, to: string])[] = [
  ['src/host/peer/peer.ts', 'src/host/io/sip/target.ts'],
  ['src/proxy/sip-proxy/parses.ts', 'src/protocol/sip/target.ts'],
  ['src/proxy/sip-proxy/routes.ts', 'src/cluster/routing/target.ts'],
  ['src/host/config/checks.ts', 'src/protocol/sip/limits.ts'],
  ['src/protocol/dcr/hashes.ts', 'node:crypto'],
  ['src/host/io/sip/adapts.ts', 'src/protocol/sip/target.ts'],
  ['src/host/io/sip/accepts.ts', 'src/host/io/accept/target.ts'],
  ['src/host/io/link/relays.ts', 'src/cluster/routing/target.ts'],
  ['src/host/io/gossip/writes-addresses.ts', 'src/host/io/address.ts'],
  ['src/host/features/index.ts', 'src/host/features/one/target.ts'],
  ['src/host/features/one/hosted/reads-files.ts', 'node:fs'],
  ['src/host/config/sections/bounds.ts', 'src/host/features/one/limits.ts'],
  ['src/demo/serves.ts', 'src/index.ts'],
  ['examples/serves.ts', 'sailring'],
  ['docs/examples/serves.mjs', 'sailring'],
  ['src/cli/sprays.ts', 'src/host/io/sprayer/target.ts'],
  ['src/cli/starts.ts', 'src/host/peer/peer.ts'],
  ['src/testing/assembles.ts', 'src/host/peer/peer.ts'],
];

/** A tree in a temporary directory with the project's own rules and one file for each import. */
function plantTree(imports: readonly (readonly [from: string, to: string])[]): string {
  const tree = mkdtempSync(join(tmpdir(), 'sailring-architecture-'));
  for (const file of [config, 'tsconfig.json', 'package.json']) {
    cpSync(join(root, file), join(tree, file));
  }
  symlinkSync(join(root, 'node_modules'), join(tree, 'node_modules'));
  const write = (path: string, text: string): void => {
    mkdirSync(join(tree, dirname(path)), { recursive: true });
    writeFileSync(join(tree, path), text);
  };
  for (const [from, to] of imports) {
    const isLocal = to.startsWith('src/');
    if (isLocal) write(to, `export const target: string = '${to}';\n`);
    const path = isLocal ? `./${relative(dirname(from), to)}` : to;
    write(from, `import * as found from '${path}';\nexport const used = found;\n`);
  }
  return tree;
}

describe('The import rules', () => {
  const trees: string[] = [];
  after(() => {
    for (const tree of trees) rmSync(tree, { recursive: true });
  });
  const plant = (imports: readonly (readonly [string, string])[]): string => {
    const tree = plantTree(imports);
    trees.push(tree);
    return tree;
  };

  it('a tree that keeps the rules passes', async () => {
    assert.deepEqual(await cruise(plant(allowed)), []);
  });

  it('know every folder of the source', () => {
    const folders = readdirSync(join(root, 'src')).filter((name) => !name.endsWith('.ts'));
    assert.deepEqual(folders.toSorted(), [...layers, 'audio', 'demo'].toSorted());
  });

  it('every rule has a planted violation', () => {
    const rules = createRequire(import.meta.url)(join(root, config)) as {
      forbidden: readonly { name: string }[];
    };
    assert.deepEqual(
      [...new Set(rules.forbidden.map((rule) => rule.name))].sort(),
      [...new Set(planted.map(([rule]) => rule))].sort(),
    );
  });

  it('every planted violation is found, by its rule', async () => {
    const tree = plant([
      ...planted.map(([, from, to]) => [from, to] as const),
      ['src/protocol/sip/night.ts', 'src/protocol/sip/day.ts'],
      ['src/protocol/sip/day.ts', 'src/protocol/sip/night.ts'],
    ]);
    // The second half of the cycle imports only a type, which must be found as well.
    writeFileSync(
      join(tree, 'src/protocol/sip/night.ts'),
      "export type { used } from './day.ts';\n",
    );
    const violations = await cruise(tree);
    for (const [rule, from, to] of planted) {
      const found = violations.some(
        (violation) =>
          violation.rule.name === rule &&
          violation.from === from &&
          (violation.to === to ||
            violation.to === to.replace('node:', '') ||
            violation.to.includes(`node_modules/${to}/`)),
      );
      assert.ok(found, `${rule} did not find ${from} -> ${to}`);
    }
  });
});

interface Diagnostic {
  readonly filename: string;
  readonly code: string;
}

/** Lints a tree that has only these files, with the project's own command. Returns the rules that each file breaks. */
function lint(files: Readonly<Record<string, string>>): Record<string, string[]> {
  const tree = mkdtempSync(join(tmpdir(), 'sailring-lint-'));
  try {
    const projects = ['tsconfig.json', 'test/tsconfig.json', 'bench/tsconfig.json'];
    for (const name of ['oxlint.config.ts', 'package.json', '.gitignore', ...projects])
      cpSync(join(root, name), join(tree, name));
    symlinkSync(join(root, 'node_modules'), join(tree, 'node_modules'));
    for (const [path, code] of Object.entries(files)) {
      mkdirSync(dirname(join(tree, path)), { recursive: true });
      writeFileSync(join(tree, path), code);
    }
    const args = ['run', '--silent', 'lint', '--', '--format=json', ...Object.keys(files)];
    const { stdout } = spawnSync('npm', args, { cwd: tree, encoding: 'utf8' });
    const { diagnostics } = JSON.parse(stdout) as { diagnostics: Diagnostic[] };
    const rulesOf = (path: string): string[] =>
      diagnostics.filter(({ filename }) => filename === path).map(({ code }) => code);
    return Object.fromEntries(Object.keys(files).map((path) => [path, rulesOf(path)]));
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}

describe('The lint rules', () => {
  const folders = [
    'base',
    'protocol/sip',
    'cluster',
    'proxy/sip-proxy',
    'sessions/catalog',
    'sessions/module',
    'sessions/recovery',
    'sessions/replication',
    'sessions/store',
    'observability/status',
    'host/core',
  ];
  const impure = [
    'setTimeout(step, 5)',
    'setInterval(step, 5)',
    'setImmediate(step)',
    'queueMicrotask(step)',
    'new Date()',
    'Date.now()',
    'performance.now()',
    'Math.random()',
    'process.env',
    "console.log('here')",
    'crypto.randomUUID()',
    "fetch('http://localhost')",
  ];

  const returning = (expression: string): string =>
    `export function step(): unknown {\n  return ${expression};\n}\n`;
  const digest = "type KeyDigest = 'a';\nexport const digest = String(1) as KeyDigest;\n";
  const floating = 'Promise.resolve(1);\n';
  const unsafe = "export const count: number = JSON.parse('1');\n";
  // This code passes only with Node's types and with `noUncheckedIndexedAccess`.
  const indexed = "export const first: string = process.argv[0] ?? '';\n";

  it('find the clock, timers, randomness and the process in pure code', () => {
    const files = folders.flatMap((folder) =>
      impure.map(
        (expression, at) => [`src/${folder}/planted-${at}.ts`, returning(expression)] as const,
      ),
    );
    for (const [path, rules] of Object.entries(lint(Object.fromEntries(files))))
      assert.match(`${path}: ${rules.join()}`, /no-restricted-(globals|properties)/);
  });

  it('apply to the right files, and know the types in the tests too', () => {
    const cases: readonly (readonly [path: string, code: string, ...rules: string[]])[] = [
      ['src/host/io/sip/timer.ts', returning('setTimeout(step, Math.random())')],
      [
        'src/protocol/sip/given.ts',
        'export const step = (random: () => number) => Math.floor(random());\n',
      ],
      ['src/cluster/routing/routing-key.ts', digest],
      ['src/protocol/sip/digest.ts', digest, 'eslint-js(no-restricted-syntax)'],
      [
        'src/host/io/http/server.ts',
        "export { get } from 'node:http';\n",
        'eslint(no-restricted-imports)',
      ],
      ['src/protocol/sip/loose.ts', 'export type Loose = any;\n', 'typescript(no-explicit-any)'],
      ['src/protocol/sip/floating.ts', floating, 'typescript(no-floating-promises)'],
      ...['test/docs', 'bench'].flatMap((folder): typeof cases => [
        [`${folder}/floating.ts`, floating, 'typescript(no-floating-promises)'],
        [`${folder}/unsafe.ts`, unsafe, 'typescript(no-unsafe-assignment)'],
        [`${folder}/indexed.ts`, indexed],
      ]),
    ];
    assert.deepEqual(
      lint(Object.fromEntries(cases.map(([path, code]) => [path, code]))),
      Object.fromEntries(cases.map(([path, , ...rules]) => [path, rules])),
    );
  });
});

/** Words of unfinished work, spelled in halves so that this file passes its own test. */
const unfinishedWords: readonly string[] = ['TO-DO', 'FIX-ME', 'X-XX', 'HA-CK'].map((halves) =>
  halves.replace('-', ''),
);
const unfinished = new RegExp(`\\b(?:${unfinishedWords.join('|')})\\b`);

/** What a file of the tree does wrong; see CONTRIBUTING. */
function untidy(path: string, text: string): readonly string[] {
  const found: string[] = [];
  const name = basename(path);
  if (!/^[a-z0-9]+(?:-[a-z0-9]+)*(?:(?:\.slow)?\.test|\.d)?\.ts$/.test(name)) found.push('name');
  if (/(?:^|-)(?:utils?|helpers?|managers?|common|misc)(?:-|\.)/.test(name)) found.push('vague');
  if (unfinished.test(text)) found.push('unfinished');
  // Node loads a test reporter by its default export.
  const needsDefault = ['test/support/reporter.ts', 'test/support/failure-summary.ts'].includes(
    path,
  );
  if (!needsDefault && /^\s*export\s+default\b/m.test(text)) found.push('default export');
  return found;
}

describe('the tree is tidy', () => {
  const files = ['src', 'test', 'bench'].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.ts') && !path.startsWith('build/'))
      .map((path) => join(folder, path)),
  );

  it('no file of src, test and bench breaks a house rule', () => {
    assert.ok(files.length > 0);
    const faults = files
      .map((path) => [path, untidy(path, readFileSync(join(root, path), 'utf8'))] as const)
      .filter(([, found]) => found.length > 0);
    assert.deepEqual(faults, []);
  });

  const bad: readonly (readonly [fault: string, path: string, text: string])[] = [
    ['name', 'src/protocol/sip/viaHeader.ts', ''],
    ['name', 'src/protocol/sip/Via.ts', ''],
    ['vague', 'src/protocol/sip/utils.ts', ''],
    ['vague', 'src/protocol/sip/via-helper.ts', ''],
    ['vague', 'src/host/io/link/link-manager.ts', ''],
    ['default export', 'src/protocol/sip/via.ts', 'export default 1;\n'],
  ];
  for (const [fault, path, text] of bad) {
    it(`finds ${fault} in ${basename(path)}`, () => {
      assert.deepEqual(untidy(path, text), [fault]);
    });
  }

  for (const word of unfinishedWords) {
    it(`finds the word ${word}`, () => {
      assert.deepEqual(untidy('src/protocol/sip/via.ts', `// ${word}: later\n`), ['unfinished']);
    });
  }
});
