// Cancels 10,000 requests on one HTTP/2 session.
process.env['SAILRING_FULL'] = '1';
await import('./http2-failures.test.ts');
