// Repeats the race for the lock often enough to meet its rare orders.
process.env['SAILRING_FULL'] = '1';
await import('./folder-lock.test.ts');
