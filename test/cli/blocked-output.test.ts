import assert from 'node:assert/strict';
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { describe, it, type TestContext } from 'node:test';
import { outputLimits } from '../../src/cli/limits.ts';
import { freeBasePort, freeSipPorts, freeTcpPort } from '../support/free-port.ts';
import { main } from '../support/program.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const linux = { skip: process.platform !== 'linux' && 'needs Linux' };
const floodLines = (2 * outputLimits.bufferBytesMax) / 1_024;

/** On SIGWINCH this module prints more than the buffer holds. It also prints while it loads. */
const noisyModule = `
export * from ${JSON.stringify(new URL('../../src/demo/conference.ts', import.meta.url).href)};
console.log('loading');
process.on('SIGWINCH', () => {
  for (let n = 0; n < ${floodLines}; n++) console.error('x'.repeat(1023));
});`;

interface Given {
  readonly folder: string;
  readonly admin: string;
  readonly start: readonly string[];
}

async function setUp(t: TestContext): Promise<Given> {
  const folder = fs.mkdtempSync(join(tmpdir(), 'sailring-test-'));
  t.after(() => {
    fs.rmSync(folder, { recursive: true });
  });
  const port = await freeTcpPort();
  const file = join(folder, 'peer.yaml');
  fs.writeFileSync(join(folder, 'noisy.mjs'), noisyModule);
  fs.writeFileSync(
    file,
    `
name: peer-1
drainTimeoutMs: 0
dataDir: data
admin: { listen: { port: ${port} } }
gossip: { listen: { port: 0 } }
link: { listen: { port: 0 } }
stamps: { keys: [{ id: a, secret: a-secret-that-nobody-may-see }] }
sip: { listeners: [{ transport: udp, port: 0 }], internal: { port: 0 } }
application: { kind: embedded, module: ./noisy.mjs, store: memory }
`,
  );
  return { folder, admin: `http://127.0.0.1:${port}`, start: ['start', '--json', '-c', file] };
}

type Output = number | 'pipe' | 'ignore';

function run(t: TestContext, args: readonly string[], out: Output, err: Output): ChildProcess {
  const child = spawn(process.execPath, [main, ...args], { stdio: ['ignore', out, err] });
  t.after(() => child.kill('SIGKILL'));
  return child;
}

function open(t: TestContext, path: string, flags: string | number): number {
  const descriptor = fs.openSync(path, flags);
  t.after(() => {
    fs.closeSync(descriptor);
  });
  return descriptor;
}

/** Opens a named pipe that is full and that nobody reads. */
function fullPipe(t: TestContext, path: string): number {
  execFileSync('mkfifo', [path]);
  const filler = open(t, path, fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
  assert.throws(() => {
    for (;;) fs.writeSync(filler, '\n'.repeat(4_096));
  }, /EAGAIN/u);
  return open(t, path, 'w');
}

async function lineWith(input: Readable, text: string): Promise<string> {
  for await (const line of createInterface({ input })) if (line.includes(text)) return line;
  assert.fail(`the output ended without "${text}"`);
}

async function ready(child: ChildProcess, admin: string): Promise<void> {
  await asked(async () => {
    assert.equal(child.exitCode, null);
    return (await fetch(`${admin}/readyz`).catch(() => undefined))?.status === 200;
  });
}

async function dropped(admin: string, reason: string): Promise<number> {
  const page = await (await fetch(`${admin}/metrics`)).text();
  const pattern = new RegExp(`^sailring_log_drops_total\\{reason="${reason}"\\} (\\d+)$`, 'mu');
  return Number(pattern.exec(page)?.[1]);
}

async function floodUntilDropped(pid: number, admin: string): Promise<void> {
  process.kill(pid, 'SIGWINCH');
  await asked(async () => (await dropped(admin, 'buffer-full')) > 0);
}

async function assertStops(child: ChildProcess): Promise<void> {
  child.kill('SIGTERM');
  assert.deepEqual(await once(child, 'exit'), [0, null]);
}

describe('a peer whose output is blocked', () => {
  it('serves and stops while its pipe is full', linux, async (t) => {
    const { folder, admin, start } = await setUp(t);
    const pipe = fullPipe(t, join(folder, 'log'));
    const child = run(t, start, pipe, pipe);
    await ready(child, admin);
    await assertStops(child);
  });

  it(
    'does not wait if another process makes the pipe blocking just before a write',
    linux,
    async (t) => {
      const { folder } = await setUp(t);
      const source = (file: string): string =>
        JSON.stringify(import.meta.resolve(`../../src/${file}`));
      // The handle has no effect, as if another process undid each call at once.
      const script = `
      import { Counters } from ${source('base/counters.ts')};
      import { BufferedOutput } from ${source('cli/buffered-output.ts')};
      new BufferedOutput({ fd: 3, _handle: { setBlocking() {} } }, new Counters()).write(Buffer.from('line\\n'));`;
      const pipe = fullPipe(t, join(folder, 'log'));
      const child = spawn(process.execPath, ['-e', script], {
        stdio: ['ignore', 'ignore', 'inherit', pipe],
      });
      t.after(() => child.kill('SIGKILL'));
      assert.deepEqual(await once(child, 'exit'), [0, null]);
    },
  );

  it('delivers the buffered lines and reports the dropped ones later', linux, async (t) => {
    const { folder, admin, start } = await setUp(t);
    const path = join(folder, 'log');
    const child = run(t, start, 'ignore', fullPipe(t, path));
    await ready(child, admin);
    await floodUntilDropped(child.pid!, admin);
    const reader = new Socket({ fd: fs.openSync(path, 'r'), writable: false });
    t.after(() => reader.destroy());
    let delivered = 0;
    let reported = 0;
    for await (const line of createInterface({ input: reader })) {
      if (line === 'x'.repeat(1023)) delivered++;
      else if (line !== '') reported = (JSON.parse(line) as { dropped?: number }).dropped ?? 0;
      if (reported > 0) break;
    }
    assert.equal(reported, await dropped(admin, 'buffer-full'));
    assert.equal(delivered + reported, floodLines);
  });

  it('serves after another process has made the shared pipe blocking', linux, async (t) => {
    const { folder, admin, start } = await setUp(t);
    const pipe = fullPipe(t, join(folder, 'log'));
    const child = run(t, start, 'ignore', pipe);
    await ready(child, admin);
    // Starting a process clears O_NONBLOCK on the descriptors that it inherits.
    execFileSync('true', { stdio: ['ignore', 'ignore', pipe] });
    await floodUntilDropped(child.pid!, admin);
    await assertStops(child);
  });

  it('serves and stops while its log socket is not read', linux, async (t) => {
    const { admin, start } = await setUp(t);
    const child = run(t, start, 'ignore', 'pipe');
    await ready(child, admin);
    await floodUntilDropped(child.pid!, admin);
    await assertStops(child);
  });

  it('serves while its terminal is stopped', linux, async (t) => {
    if (!requireTool('script', t)) return;
    const { admin, start } = await setUp(t);
    const command = [process.execPath, main, ...start].map((word) => `"${word}"`);
    const terminal = spawn('script', ['-qc', `exec ${command.join(' ')}`, '/dev/null']);
    t.after(() => terminal.kill('SIGKILL'));
    const { pid } = JSON.parse(await lineWith(terminal.stdout, '{"pid"')) as { pid: number };
    t.after(() => process.kill(pid, 'SIGKILL'));
    terminal.kill('SIGSTOP');
    await floodUntilDropped(pid, admin);
  });

  it('serves and counts the lost lines while the disk is full', linux, async (t) => {
    const { admin, start } = await setUp(t);
    const full = open(t, '/dev/full', 'w');
    const child = run(t, start, full, full);
    await ready(child, admin);
    await asked(async () => (await dropped(admin, 'write-failed')) > 0);
    await assertStops(child);
  });

  it('serves and counts the lost lines after the reader has closed the pipe', linux, async (t) => {
    const { admin, start } = await setUp(t);
    const child = run(t, start, 'ignore', 'pipe');
    child.stderr!.destroy();
    await ready(child, admin);
    await asked(async () => (await dropped(admin, 'write-failed')) > 0);
    await assertStops(child);
  });
});

describe('a log file', () => {
  it('has the last lines of a process that exits abruptly', linux, async (t) => {
    const { folder, start } = await setUp(t);
    const farewell = "for (const n of [1, 2, 3]) console.error('line', n); process.exit(7);";
    fs.writeFileSync(join(folder, 'noisy.mjs'), farewell);
    const path = join(folder, 'log');
    const child = run(t, start, 'ignore', open(t, path, 'a'));
    assert.deepEqual(await once(child, 'exit'), [7, null]);
    assert.match(fs.readFileSync(path, 'utf8'), /line 2\nline 3\n/u);
  });
});

describe('a supervisor whose output is blocked', () => {
  for (const kind of ['pipe', 'disk'])
    it(`runs a cluster, loses a peer and stops while the ${kind} is full`, linux, async (t) => {
      const { folder } = await setUp(t);
      const log = kind === 'pipe' ? fullPipe(t, join(folder, 'log')) : open(t, '/dev/full', 'w');
      const base = String(await freeBasePort(2));
      const options = ['--peers', '2', '--base-port', base, '--json'];
      const module = ['--application', join(folder, 'noisy.mjs')];
      const child = run(t, ['cluster', ...options, ...module], 'pipe', log);
      const { peers } = JSON.parse(await lineWith(child.stdout!, '"peers"')) as {
        peers: { pid: number; admin: string }[];
      };
      process.kill(peers[0]!.pid, 'SIGKILL');
      await asked(() => Promise.resolve(!fs.existsSync(`/proc/${peers[0]!.pid}`)));
      await ready(child, peers[1]!.admin);
      await assertStops(child);
    });

  it('does not take the output of a module for the ready line of a worker', linux, async (t) => {
    const { folder, start } = await setUp(t);
    const file = join(folder, 'peer.yaml');
    const ports = await freeSipPorts(6, 2);
    const text = fs
      .readFileSync(file, 'utf8')
      .replaceAll(/port: \d+/gu, () => `port: ${ports.pop()}`);
    fs.writeFileSync(file, text);
    const child = run(t, [...start, '--processes', '2'], 'pipe', fullPipe(t, join(folder, 'log')));
    await lineWith(child.stdout!, '"processes"');
    await assertStops(child);
  });
});

describe('a peer whose dataDir does not respond', () => {
  it('starts, serves and stops with exit code 0', linux, async (t) => {
    const { folder, admin, start } = await setUp(t);
    fs.mkdirSync(join(folder, 'data'));
    // Opening a named pipe without a writer blocks the thread, as a dead NFS server does.
    execFileSync('mkfifo', [join(folder, 'data', 'lock'), join(folder, 'data', 'gossip-keys')]);
    const child = run(t, start, 'ignore', 'pipe');
    await lineWith(child.stderr!, 'dataDir does not respond');
    await ready(child, admin);
    await assertStops(child);
  });
});
