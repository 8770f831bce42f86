/** Runs several peers in one process. Usage: peers-together.ts FILE..., a configuration file for each. */
import { pino } from 'pino';
import { loadConfig } from '../../src/host/config/index.ts';
import { startPeer } from '../../src/host/peer/peer.ts';

const log = pino({ level: 'warn' });
for (const file of process.argv.slice(2)) {
  const read = loadConfig(file);
  if (!read.ok) throw new Error(`${file} cannot be used`);
  await startPeer(read.config, log);
}
console.log('ready');
