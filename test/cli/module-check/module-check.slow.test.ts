import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { check, type CheckOptions } from '../../../src/cli/commands/check.ts';
import { errorsInto } from '../../../src/cli/doctor/cluster.ts';
import { cliLimits } from '../../../src/cli/limits.ts';
import { applicationModule } from '../../../src/cli/module-check/module-kinds.ts';
import { topLevelFailure } from '../../../src/cli/module-check/trial-load.ts';
import { temporaryTree, type FileTree } from '../../support/file-tree.ts';
import { lowerLimits } from '../../support/lower-limits.ts';

const good = 'export const createApplication = () => process.exit(7);';

/** Returns the exit code and the messages, and asserts that the module has created no file. */
async function checked(
  t: TestContext,
  code: string,
  files?: FileTree,
  options?: CheckOptions,
): Promise<string> {
  const folder = temporaryTree(t, {
    'peer.yaml':
      'sip: { listeners: [{ transport: udp }] }\napplication: { kind: embedded, module: app.mjs }',
    'app.mjs': `${code}\n${good}`,
    ...files,
  });
  const before = readdirSync(folder);
  const lines: string[] = [];
  const exitCode = await check(join(folder, 'peer.yaml'), errorsInto(lines), options);
  assert.deepEqual(readdirSync(folder), before);
  return [exitCode, ...lines].join(' ');
}

const withEnum = { 'state.ts': 'export enum State { Free }' };
const unit = { 'sailring.service': 'Environment=NODE_OPTIONS=--experimental-transform-types' };

// prettier-ignore
const cases: readonly [name: string, code: string, expected: RegExp, files?: FileTree][] = [
  ['passes a timer and output', 'setInterval(() => {}, 9); console.error(1);', /^0$/u],
  ['passes a file of variables', 'process.loadEnvFile(import.meta.dirname + "/env"); JSON.parse(process.env.PORT_OF_APP);', /^0$/u, { env: 'PORT_OF_APP=1' }],
  ['passes a test for the main script', 'process.argv[1].endsWith("app.mjs");', /^0$/u],
  ['warns of an export that is undefined', '', /^0 .*not a function/u, { 'app.mjs': 'export let createApplication;' }],
  ['rejects a syntax error', '\n}', /^1 .*Unexpected token.*app\.mjs:2/u],
  ['rejects an enum', 'import "./state.ts";', /^1 .*enum.*state\.ts:1/u, withEnum],
  ['rejects an unknown name', 'import { Session } from "node:os";', /^1 .*'Session'/u],
  ['rejects a missing export', '', /^1 .*exports no createApplication/u, { 'app.mjs': '' }],
  ['rejects a missing file', 'import "./gone.mjs";', /^1 .*gone\.mjs.*check the path/u],
  ['rejects an undeclared package', 'import "store";', /^1 .*'store'/u],
  ['warns of a declared package', 'import "store/x";', /^0 .*warning.*'store'/u, { 'package.json': '{"dependencies":{"store":"1"}}' }],
  ['warns of a package before install.sh', 'import "store";', /^0 .*warning.*'store'/u, { 'install.sh': '' }],
  ['warns of an absolute import', 'import "/opt/absent/x.mjs";', /^0 .*warning.*absent/u],
  ['warns if the unit has a loader', 'import "./state.ts";', /^0 .*Node options/u, { ...withEnum, ...unit }],
  ['warns of a missing variable', 'JSON.parse(process.env.ABSENT);', /^0 .*fails with SyntaxError/u],
  ['rejects an undefined name', 'import "./state.ts"; __dirname;', /^1 .*__dirname is not defined/u, { 'state.ts': 'export {};' }],
  ['rejects an export that is no function', '', /^1 .*not a function/u, { 'app.mjs': 'export const createApplication = {};' }],
  ['warns of an undefined name that a variable avoids', 'import { env } from "node:process"; env.ABSENT ?? __dirname;', /^0 .*__dirname/u],
  ['warns of an exit', 'import fs from "node:fs"; process.on("exit", () => fs.mkdirSync(import.meta.dirname + "/x")); process.exit(0);', /^0 .*exits with code 0/u],
  ['binds no port', 'import net from "node:net"; net.createServer().listen(0, "127.0.0.1");', /^0 .*listens/u],
  ['opens no connection', 'import net from "node:net"; net.connect(import.meta.dirname + "/socket");', /^0 .*opens a connection/u],
  ['writes no file', 'import fs from "node:fs"; fs.writeFileSync(import.meta.dirname + "/x", "");', /^0 .*writes a file/u],
  ['opens no database', 'import { DatabaseSync } from "node:sqlite"; new DatabaseSync(import.meta.dirname + "/x");', /^0 .*opens a database/u],
];

describe('sailring check with a module', () => {
  for (const [name, code, expected, files] of cases)
    it(name, async (t) => assert.match(await checked(t, code, files), expected));

  it('runs no code for doctor', async (t) => {
    assert.equal(await checked(t, 'process.exit(3);', {}, { runsTopLevel: false }), '0');
  });

  it('checks the module of --application', async (t) => {
    const application = join(temporaryTree(t, { 'next.mjs': '}' }), 'next.mjs');
    assert.match(await checked(t, '', {}, { application }), /^1 .*next\.mjs/u);
  });

  it('ends top-level code that never finishes', async (t) => {
    lowerLimits(t, cliLimits, { moduleCheckMs: 200 });
    const module = join(temporaryTree(t, { 'app.mjs': 'for (;;);' }), 'app.mjs');
    assert.match(
      (await topLevelFailure(module, applicationModule))!.text,
      /has not finished within 0\.2 s/u,
    );
  });
});
