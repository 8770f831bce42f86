import { execFileSync } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { TestContext } from 'node:test';
import { suite } from './suite.ts';

/** nginx forwards UDP and TCP only with this module. */
export const nginxStreamModule = '/usr/lib/nginx/modules/ngx_stream_module.so';

export type ToolName =
  | 'baresip'
  | 'certbot'
  | 'chromium'
  | 'conntrack'
  | 'curl'
  | 'docker-compose'
  | 'etcd'
  | 'gcc'
  | 'git'
  | 'h2load'
  | 'haproxy'
  | 'ip'
  | 'kamailio'
  | 'keepalived'
  | 'linphonec'
  | 'nft'
  | 'nginx'
  | 'nginx-stream'
  | 'nsd'
  | 'openssl'
  | 'pebble'
  | 'pgbouncer'
  | 'postgres'
  | 'promtool'
  | 'rtpengine'
  | 'script'
  | 'serf'
  | 'sipp'
  | 'sipsak'
  | 'sqlite3';

interface Tool {
  readonly debian: string;
  /** How the program tells its version. */
  readonly version?: readonly string[];
  /** What shows that it is there, where it is no program. */
  readonly file?: string;
}

/** Programs that some tests need beside Node and npm, and the Debian package of each. */
const tools: Readonly<Record<ToolName, Tool>> = {
  baresip: { debian: 'baresip-core', version: ['-h'] },
  certbot: { debian: 'certbot' },
  chromium: { debian: 'chromium', version: ['--version'] },
  conntrack: { debian: 'conntrack', version: ['--version'] },
  curl: { debian: 'curl', version: ['--version'] },
  'docker-compose': { debian: 'docker-compose', version: ['version', '--short'] },
  etcd: { debian: 'etcd-server', version: ['--version'] },
  gcc: { debian: 'gcc', version: ['--version'] },
  git: { debian: 'git', version: ['--version'] },
  h2load: { debian: 'nghttp2-client', version: ['--version'] },
  haproxy: { debian: 'haproxy', version: ['-v'] },
  ip: { debian: 'iproute2', version: ['-V'] },
  kamailio: { debian: 'kamailio', version: ['-v'] },
  keepalived: { debian: 'keepalived', version: ['-v'] },
  linphonec: { debian: 'linphone-cli', version: ['-v'] },
  nft: { debian: 'nftables', version: ['-v'] },
  nginx: { debian: 'nginx-light', version: ['-v'] },
  'nginx-stream': { debian: 'libnginx-mod-stream', file: nginxStreamModule },
  nsd: { debian: 'nsd', version: ['-v'] },
  openssl: { debian: 'openssl', version: ['version'] },
  pebble: { debian: 'pebble' },
  pgbouncer: { debian: 'pgbouncer', version: ['--version'] },
  postgres: { debian: 'postgresql', version: ['--version'] },
  promtool: { debian: 'prometheus', version: ['--version'] },
  rtpengine: { debian: 'rtpengine-daemon', version: ['--version'] },
  script: { debian: 'bsdutils', version: ['--version'] },
  serf: { debian: 'serf', version: ['version'] },
  sipp: { debian: 'sip-tester', version: ['-v'] },
  sipsak: { debian: 'sipsak', version: ['-V'] },
  sqlite3: { debian: 'sqlite3', version: ['--version'] },
};

/**
 * Whether a test that needs `name` can run. Where the program is missing the test is skipped with a
 * word that names it and its Debian package, and the answer is false; with SAILRING_REQUIRE_TOOLS=1
 * the test fails instead.
 *
 * @example if (!requireTool('sipp', t)) return;
 */
export function requireTool(name: ToolName, t: TestContext): boolean {
  if (findTool(name) !== undefined) return true;
  return missing(`${name} is not installed (Debian package ${tools[name].debian})`, t);
}

/**
 * Skips a test for what this machine lacks, or fails it with SAILRING_REQUIRE_TOOLS=1.
 *
 * @param word what is missing and how to get it
 */
export function missing(word: string, t: TestContext): false {
  if (process.env['SAILRING_REQUIRE_TOOLS'] === '1') throw new Error(word);
  t.skip(word);
  return false;
}

/** Programs that Debian does not package in a usable version, and the conda-forge package of each. */
const optionalTools = { kubectl: 'kubernetes-client', 'kube-apiserver': 'kubernetes-server' };

/** Like {@link requireTool}, but a missing program fails only the release suite, because CI cannot always install it. */
export function optionalTool(name: keyof typeof optionalTools, t: TestContext): boolean {
  if (findProgram(name) !== undefined) return true;
  const message = `NOT TESTED: ${name} is not on the PATH (conda-forge package ${optionalTools[name]})`;
  if (suite === 'release') throw new Error(message);
  t.skip(message);
  return false;
}

/** Absolute path of a program or module, or undefined. The sbin folders are searched even when PATH lacks them. */
export function findTool(name: ToolName): string | undefined {
  const { file } = tools[name];
  if (file !== undefined) return existsSync(file) ? file : undefined;
  return findProgram(name);
}

function findProgram(name: string): string | undefined {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/sbin'];
  // Debian keeps PostgreSQL's programs in a folder for each version.
  return [...globSync('/usr/lib/postgresql/*/bin'), ...folders]
    .filter((folder) => folder !== '')
    .map((folder) => join(folder, name))
    .find((path) => existsSync(path));
}

/** First line that the program prints about its version, for the report of a test or a measurement. */
export function toolVersion(name: ToolName): string | undefined {
  const path = findTool(name);
  const { version } = tools[name];
  if (path === undefined || version === undefined) return undefined;
  // Some print it on stderr, and some end with an exit code of their own.
  const shell = '"$@" 2>&1 || true';
  const text = execFileSync('sh', ['-c', shell, 'sh', path, ...version], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  return text.split('\n').find((line) => line.trim() !== '');
}
