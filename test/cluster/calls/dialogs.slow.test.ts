// Also measures the memory of a table of the real size.
process.env['SAILRING_FULL'] = '1';
await import('./dialogs.test.ts');
