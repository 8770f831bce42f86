import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { parseDnsName } from './dns-name.ts';

/** Parses a hosts file into a map from names to addresses, in the order of the file. */
export function parseHosts(text: string): ReadonlyMap<string, readonly string[]> {
  const hosts = new Map<string, string[]>();
  for (const line of text.split('\n')) {
    const [address = '', ...names] = line.replace(/#.*$/, '').trim().split(/\s+/);
    if (isIP(address) === 0) continue;
    for (const word of names) {
      const name = parseDnsName(word);
      if (name === undefined) continue;
      const addresses = hosts.getOrInsert(name, []);
      if (!addresses.includes(address)) addresses.push(address);
    }
  }
  return hosts;
}

/** Reads the machine's hosts file. A missing file yields an empty map. */
export function readHosts(path = '/etc/hosts'): ReadonlyMap<string, readonly string[]> {
  try {
    return parseHosts(readFileSync(path, 'utf8'));
  } catch (error) {
    // A container may have no hosts file.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return new Map();
    throw error;
  }
}
