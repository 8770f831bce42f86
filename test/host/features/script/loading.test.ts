import assert from 'node:assert/strict';
import { rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { combinedDigest } from '../../../../src/cluster/state/index.ts';
import { hostScript } from '../../../../src/host/features/script/hosted/index.ts';
import { loadScript } from '../../../../src/host/features/script/hosted/load-script.ts';
import { scriptLimits } from '../../../../src/host/features/script/limits.ts';
import { Counters } from '../../../../src/base/counters.ts';
import { temporaryTree } from '../../../support/file-tree.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';
import { asked } from '../../../support/waiting.ts';

const sip = 'export function sip() {}\n';

function scriptFile(t: TestContext, text: string): string {
  const files = { 'route.ts': text, 'package.json': '{"type":"module"}', 'types.ts': 'export {}' };
  return join(temporaryTree(t, files), 'route.ts');
}

describe('loading a routing script', () => {
  for (const [text, message] of [
    [`${sip}export function htpp() {}`, /exports htpp, .*did you mean http\?/u],
    [`${sip}export function handleWeb() {}`, /exports handleWeb, .*remove the word "export"/u],
    [`${sip}export const http = undefined;`, /exports a http that is not a function/u],
    ['export default { sip() {} };', /export each function by its name/u],
    ['export function close() {}', /exports neither sip nor http/u],
    [`import { Row } from './types.ts';${sip}`, /route\.ts cannot be loaded: .*"import type"/u],
  ] as const)
    it(`rejects ${JSON.stringify(text)}`, async (t) => {
      await assert.rejects(
        loadScript(scriptFile(t, text), () => undefined),
        message,
      );
    });

  it('accepts a script for HTTP alone, and imports it again only after a change', async (t) => {
    const file = scriptFile(t, 'export function http() {}');
    const first = await loadScript(file, assert.fail);
    assert.equal(await loadScript(file, assert.fail, first), first);
    writeFileSync(file, sip);
    assert.ok('sip' in (await loadScript(file, assert.fail, first)).script);
  });

  it('imports it again after a change in a file that it imports', async (t) => {
    const folder = temporaryTree(t, {
      'route.mjs': "export { sip } from './lib.mjs';",
      'lib.mjs':
        "import table from './t.json' with { type: 'json' }; export const sip = () => table;",
      't.json': '{ "status": 403 }',
    });
    const file = join(folder, 'route.mjs');
    const first = await loadScript(file, assert.fail);
    assert.equal(await loadScript(file, assert.fail, first), first);
    writeFileSync(join(folder, 't.json'), '{ "status": 404 }');
    const { script } = await loadScript(file, assert.fail, first);
    assert.deepEqual([first.script.sip(), script.sip()], [{ status: 403 }, { status: 404 }]);
  });

  it('has a digest of its own files, but neither of their folder nor of packages', async (t) => {
    const digestOf = async (changed: Record<string, string> = {}): Promise<string> => {
      const folder = temporaryTree(t, {
        'route.mjs': "import 'driver'; export { sip } from './lib/a.mjs';",
        'lib/a.mjs': `import '../b.mjs'; ${sip}`,
        'b.mjs': '',
        'node_modules/driver/package.json': '{ "version": "1.0.0" }',
        'node_modules/driver/index.js': '',
        ...changed,
      });
      return (await loadScript(join(folder, 'route.mjs'), assert.fail)).digest;
    };
    const digest = await digestOf();
    assert.notEqual(await digestOf({ 'b.mjs': '// edited' }), digest);
    assert.equal(
      await digestOf({ 'node_modules/driver/package.json': '{ "version": "2.0.0" }' }),
      digest,
    );
  });

  it('follows a symbolic link that has been switched to another release', async (t) => {
    const release = (name: string) => ({
      [`${name}/route.mjs`]: "import status from './lib.cjs'; export const sip = () => status;",
      [`${name}/lib.cjs`]: `module.exports = '${name}';`,
    });
    const folder = temporaryTree(t, { ...release('one'), ...release('two') });
    const current = join(folder, 'current');
    symlinkSync('one', current);
    const first = await loadScript(join(current, 'route.mjs'), assert.fail);
    rmSync(current);
    symlinkSync('two', current);
    const { script } = await loadScript(join(current, 'route.mjs'), assert.fail, first);
    assert.deepEqual([first.script.sip(), script.sip()], ['one', 'two']);
  });

  it('gives up on top-level code that hangs, and discards the script if it ends later', async (t) => {
    lowerLimits(t, scriptLimits, { loadMs: 20 });
    const gate = Promise.withResolvers();
    Reflect.set(globalThis, 'scriptGate', gate.promise);
    t.after(() => Reflect.deleteProperty(globalThis, 'scriptGate'));
    const discarded = Promise.withResolvers<object>();
    const file = scriptFile(t, `await globalThis.scriptGate;${sip}`);
    await assert.rejects(loadScript(file, discarded.resolve), /has not loaded within 0\.02 s/u);
    gate.resolve();
    assert.ok('sip' in (await discarded.promise));
  });

  it('gives each combination of a prefix table and a script its own digest', () => {
    const further = [[], ['AAAAA'], ['BBBBB'], ['AAAAA', 'BBBBB'], ['AAAAA', 'CCCCC']];
    const digests = further.map((each) => combinedDigest('12345678', each));
    assert.deepEqual(digests.slice(0, 2), ['12345678', '1234AAAA']);
    assert.equal(new Set(digests).size, further.length);
  });
});

describe('closing a routing script', () => {
  async function hosted(t: TestContext, closeBody = '') {
    const closed: string[] = [];
    Reflect.set(globalThis, 'closedScripts', closed);
    t.after(() => Reflect.deleteProperty(globalThis, 'closedScripts'));
    const textOf = (name: string): string =>
      `${sip}export function close() { closedScripts.push('${name}'); ${closeBody} }`;
    const file = scriptFile(t, textOf('first'));
    const config = { rules: { script: file, scriptTimeoutMs: 2_000 } };
    const counters = new Counters();
    const log = { warn: () => undefined, error: console.error };
    const part = await hostScript(
      { use: () => undefined } as never,
      { node: { config, world: { counters } }, log } as never,
    );
    const prepare = (name: string, undo = new DisposableStack(), more = '') => {
      writeFileSync(file, textOf(name) + more);
      return part.prepareReload(config, undo);
    };
    return { closed, counters, part, prepare };
  }

  it('closes the new script of a rejected reload, and keeps the running one', async (t) => {
    const { closed, counters, prepare } = await hosted(t);
    const undo = new DisposableStack();
    await prepare('second', undo);
    undo.dispose();
    await assert.rejects(prepare('third', undefined, ';export const sipp = 1'));
    await asked(() => closed.length === 2);
    assert.deepEqual(closed, ['second', 'third']);
    assert.equal(counters.get('script_faults', 'load'), 1);
  });

  it('closes a replaced script at the stop too, and does not wait for ever', async (t) => {
    lowerLimits(t, scriptLimits, { closeMs: 10 });
    const { closed, counters, part, prepare } = await hosted(t, 'return new Promise(() => {});');
    assert.deepEqual((await prepare('second'))(), ['rules.script']);
    assert.deepEqual(closed, []);
    await part.services[0]!.stop();
    assert.deepEqual(closed, ['first', 'second']);
    assert.equal(counters.get('script_faults', 'close'), 2);
  });
});
