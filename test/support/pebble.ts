import { spawn, type ChildProcess } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { makeCertificate } from './certificate.ts';
import { stopAfter } from './cluster.ts';
import { DnsServer } from './dns-server.ts';
import { freeSipPorts } from './free-port.ts';
import { findTool } from './tools.ts';
import { asked } from './waiting.ts';

export interface Pebble {
  readonly directory: string;
  /** The certificate file of the directory's server. */
  readonly ca: string;
  readonly child: ChildProcess;
}

/** Starts the test CA of Let's Encrypt, for which example.com is this host. */
export async function startPebble(
  t: TestContext,
  folder: string,
  settings: object,
  env: Record<string, string>,
): Promise<Pebble> {
  const { certificate, key: privateKey } = await makeCertificate(folder, 'pebble');
  const dns = await DnsServer.start(t);
  dns.addresses('example.com', 'A', ['127.0.0.1']);
  const listenAddress = `127.0.0.1:${(await freeSipPorts(1))[0]}`;
  const file = join(folder, 'pebble.json');
  await writeFile(
    file,
    JSON.stringify({ pebble: { listenAddress, certificate, privateKey, ...settings } }),
  );
  const child = spawn(findTool('pebble')!, ['-config', file, '-dnsserver', dns.address], {
    // A reused authorization would let a renewal skip its challenge.
    env: { PEBBLE_VA_NOSLEEP: '1', PEBBLE_AUTHZREUSE: '0', ...env },
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  stopAfter(t, child);
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  await asked(() => output.includes('Listening on'));
  return { directory: `https://${listenAddress}/dir`, ca: certificate, child };
}
