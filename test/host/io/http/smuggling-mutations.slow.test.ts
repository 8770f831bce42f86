// Tries four times as many mutations as the quick suite.
process.env['SAILRING_FULL'] = '1';
await import('./smuggling-mutations.test.ts');
