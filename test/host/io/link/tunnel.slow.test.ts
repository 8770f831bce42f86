// Passes 10,000 messages, and opens and aborts 1,000 tunnels, through two peers.
process.env['SAILRING_FULL'] = '1';
await import('./tunnel.test.ts');
