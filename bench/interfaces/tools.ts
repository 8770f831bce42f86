/** The programs of other projects that the rows need: whether they are installed, and their versions. */
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findTool, toolVersion } from '../../test/support/tools.ts';
import { findProgram } from '../processes.ts';
import { asteriskVersion, hasAsterisk } from './asterisk.ts';

/** Git ignores this folder, and its packages are no dependencies of Sailring. */
export const toolsFolder: string = join(import.meta.dirname, '..', 'build', 'tools');

const packages = { workerd: '1.20270101.1', '@hono/node-server': '2.2.0', ioredis: '6.2.0' };

const debianPackages = {
  gcc: 'gcc libc6-dev',
  h2load: 'nghttp2-client',
  haproxy: 'haproxy',
  kamailio: 'kamailio',
  'kamailio-tls': 'kamailio-tls-modules',
  openssl: 'openssl',
  postgres: 'postgresql',
  'redis-server': 'redis-server',
};

type Package = keyof typeof packages;
type Program = keyof typeof debianPackages;
export type Tool = Package | Program | 'asterisk';

const isPackage = (tool: Tool): tool is Package => tool in packages;

export function installPackages(): void {
  if ((Object.keys(packages) as Package[]).every(hasPackage)) return;
  mkdirSync(toolsFolder, { recursive: true });
  const pinned = Object.entries(packages).map(([name, version]) => `${name}@${version}`);
  const flags = ['--save-exact', '--ignore-scripts', '--no-audit', '--no-fund'];
  // Standard output is reserved for the tables.
  execFileSync('npm', ['install', '--prefix', toolsFolder, ...flags, ...pinned], {
    stdio: ['ignore', 2, 2],
  });
}

/** Returns how to install a tool, or undefined if it is installed. */
export function installHint(tool: Tool): string | undefined {
  if (tool === 'asterisk')
    return hasAsterisk()
      ? undefined
      : 'Asterisk (run .ci/install-asterisk DIR and set ASTERISK_ROOT=DIR)';
  if (isPackage(tool)) return hasPackage(tool) ? undefined : `${tool} (add --install)`;
  return hasProgram(tool) ? undefined : `${tool} (apt-get install ${debianPackages[tool]})`;
}

function hasPackage(name: Package): boolean {
  const path = join(toolsFolder, 'node_modules', name, 'package.json');
  if (!existsSync(path)) return false;
  return (JSON.parse(readFileSync(path, 'utf8')) as { version: string }).version === packages[name];
}

function hasProgram(name: Program): boolean {
  if (name === 'kamailio-tls') return globSync('/usr/lib/*/kamailio/modules/tls.so').length > 0;
  return (name === 'postgres' ? findTool(name) : findProgram(name)) !== undefined;
}

/** Returns the names and versions of those tools that are part of a subject. */
export function versionsOf(tools: ReadonlySet<Tool>): readonly string[] {
  const printed: Partial<Record<Tool, readonly [string, () => string | undefined]>> = {
    asterisk: ['Asterisk', asteriskVersion],
    haproxy: ['HAProxy', () => toolVersion('haproxy')],
    kamailio: ['Kamailio', () => toolVersion('kamailio')],
    postgres: ['PostgreSQL', () => toolVersion('postgres')],
    'redis-server': ['Redis', () => execFileSync('redis-server', ['-v'], { encoding: 'utf8' })],
  };
  return [...tools].flatMap((tool) => {
    // workerd names its releases by their date.
    if (isPackage(tool))
      return `${tool} ${packages[tool].replace(/^1\.(\d{4})(\d\d)(\d\d).*/, '$1-$2-$3')}`;
    const [name, print] = printed[tool] ?? [];
    return name === undefined ? [] : `${name} ${/\d+(\.\d+)+/.exec(print?.() ?? '')?.[0] ?? ''}`;
  });
}
