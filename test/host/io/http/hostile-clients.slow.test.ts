// Opens 2,000 silent connections at once.
process.env['SAILRING_FULL'] = '1';
await import('./hostile-clients.test.ts');
