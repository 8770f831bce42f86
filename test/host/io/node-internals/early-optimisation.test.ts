import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { it } from 'node:test';

const subject = import.meta.resolve('../../../../src/host/io/node-internals/early-optimisation.ts');

/** Returns whether V8 has optimised a function after 300 calls, and what the process has written to standard error. */
function afterCalls(preparation: string): [boolean, string] {
  const script = `const { optimiseEarly } = await import(${JSON.stringify(subject)});
    ${preparation}
    function sumOf(one, other) { return one + other; }
    for (let at = 0; at < 300; at++) Reflect.apply(sumOf, undefined, [at, 1]);`;
  const flags = ['--trace-opt', '--no-concurrent-recompilation', '--input-type=module'];
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, '-e', script]);
  return [String(stdout).includes('sumOf'), String(stderr)];
}

it('V8 knows the flags, and optimises sooner with them', () => {
  assert.deepEqual(afterCalls(''), [false, '']);
  assert.deepEqual(afterCalls('optimiseEarly();'), [true, '']);
});
