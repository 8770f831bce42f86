/** Runs `sailring` as if the version of Node were one that is not tested. */
Object.defineProperty(process.versions, 'node', { value: '99.1.0' });
await import('../../src/main.ts');
