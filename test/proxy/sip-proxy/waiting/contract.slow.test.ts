// Also fills the queue of every kind.
process.env['SAILRING_FULL'] = '1';
await import('./contract.test.ts');
