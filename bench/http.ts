/** The web servers behind the HTTP proxies, and the configuration files of other programs. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { answersOk, ports, until } from './ports.ts';
import { findProgram, loadCore, startProgram, type Started } from './processes.ts';

const here = import.meta.dirname;
const build = join(here, 'build');

/** Fills in a configuration of bench/peers and says where the result stands. */
export function configure(
  name: string,
  port: number,
  more: Readonly<Record<string, string>> = {},
): string {
  const folder = join(build, 'http');
  mkdirSync(folder, { recursive: true });
  const path = join(folder, `${port}-${name}`);
  const template = readFileSync(join(here, 'peers', name), 'utf8');
  const text = Object.entries(more)
    .reduce((filled, [word, value]) => filled.replaceAll(word, value), template)
    .replaceAll('WORK_DIR', folder)
    .replaceAll('SUBJECT_PORT', String(port))
    .replaceAll('ORIGIN_PORT_1', String(ports.origins[0]))
    .replaceAll('ORIGIN_PORT_2', String(ports.origins[1]));
  writeFileSync(path, text);
  return path;
}

/** The server behind the subject: nginx where it is installed, else node:http. It runs on the load's core. */
export async function startOrigin(): Promise<Started> {
  const nginx = findProgram('nginx');
  if (nginx === undefined) {
    const parameters = [join(here, 'subjects/origin.ts'), ...ports.origins.map(String)];
    const origin = startProgram(process.execPath, parameters, loadCore);
    await origin.line('ready');
    return origin;
  }
  const config = configure('nginx-origin.conf', ports.origins[0]);
  const origin = startProgram(nginx, ['-c', config], loadCore);
  for (const port of ports.origins)
    await until(`nginx at port ${port}`, origin, () => answersOk(`http://127.0.0.1:${port}/`));
  return origin;
}
