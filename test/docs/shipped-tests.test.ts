/* Runs the tests that ship with the examples. They import the package by name, but a clone has no built files. */
import { registerHooks } from 'node:module';

const source = import.meta.resolve('../../src/testing/index.ts');
const hooks = registerHooks({
  resolve: (name, context, next) => next(name === 'sailring/testing' ? source : name, context),
});
try {
  await import(import.meta.resolve('../../docs/examples/queue.test.mjs'));
  await import(import.meta.resolve('../../docs/examples/prepaid/prepaid.test.ts'));
} finally {
  hooks.deregister();
}
