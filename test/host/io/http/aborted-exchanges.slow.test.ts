// Aborts 10,000 exchanges, which is enough to show a leak in the heap.
process.env['SAILRING_FULL'] = '1';
await import('./aborted-exchanges.test.ts');
