/* Runs the tests that ship with the examples. */
import '../support/package-names.ts';

await import(import.meta.resolve('../../docs/examples/queue.test.mjs'));
await import(import.meta.resolve('../../docs/examples/prepaid/prepaid.test.ts'));
await import(import.meta.resolve('../../docs/examples/appointments/appointments.test.ts'));
