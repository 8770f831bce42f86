import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { PeerStatus } from '../../../src/admin/index.ts';
import { TestNetwork, type Station } from '../../support/namespaces.ts';
import { asked } from '../../support/waiting.ts';

/*
 * Emulates a container engine. A container is a process in its own network and mount namespaces, with a hard limit of
 * 1,024 open files and only the environment that its recipe gives it. Its mounts are files below a folder of its own.
 * The image is the source tree with the Dockerfile's entry point and its `sailring` command.
 */

export const repository = join(import.meta.dirname, '../../..');
export const shipped = (path: string): string => readFileSync(join(repository, path), 'utf8');

const lastStage = shipped('Dockerfile')
  .split(/^FROM /mu)
  .at(-1)!;
const instruction = (name: string): string =>
  new RegExp(`^${name} (.+)$`, 'mu').exec(lastStage)![1]!;

/** On a busy test machine, a drain could wait for minutes for an INVITE that was retransmitted to another peer. */
export function forBusyMachine(config: string): string {
  return `drainTimeoutMs: 20s\n${config}`;
}

export interface ContainerSpec {
  readonly name: string;
  /** Replaces the image's CMD. */
  readonly args: readonly string[] | undefined;
  readonly env: Readonly<Record<string, string>>;
  /** The content of each mounted file, by its absolute path in the container. */
  readonly files: Readonly<Record<string, string>>;
  /** An address of the container to which the test's process has no route. */
  readonly privateAddress?: string;
}

export class Container {
  readonly station: Station;
  /** Resolves with the exit code after the container's address has disappeared. */
  readonly exited: Promise<number | null>;
  readonly #child: ChildProcess;
  readonly #exec: (words: readonly string[]) => Promise<string>;
  #output = '';

  constructor(
    station: Station,
    child: ChildProcess,
    exec: (words: readonly string[]) => Promise<string>,
  ) {
    this.station = station;
    this.#child = child;
    this.#exec = exec;
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (data: Buffer) => (this.#output += data.toString()));
    this.exited = new Promise((resolve) => {
      child.once('exit', (code) => {
        execFile('ip', ['-n', station.namespace, 'address', 'flush', 'eth0'], () => resolve(code));
      });
    });
  }

  get output(): string {
    return this.#output;
  }

  /** Waits for the ready line. */
  started(): Promise<void> {
    return asked(() => {
      assert.equal(this.#child.exitCode, null, this.#output);
      return /^\S+ (?:\S+ )?ready\b/mu.test(this.#output);
    });
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Runs `sailring status` in the container until it shows links to this many other peers. */
  linkedTo(peers: number): Promise<void> {
    return asked(async () => {
      const { members } = JSON.parse(
        await this.#exec(['sailring', 'status', '--json']),
      ) as PeerStatus;
      return members.filter(({ link }) => link === 'up').length === peers;
    });
  }
}

export class Engine {
  readonly network: TestNetwork;
  readonly #t: TestContext;
  readonly #folder = mkdtempSync(join(tmpdir(), 'sailring-containers-'));
  readonly #image = join(this.#folder, 'image');
  readonly #containers: Container[] = [];

  constructor(t: TestContext, names: readonly string[]) {
    this.#t = t;
    t.after(async () => {
      for (const container of this.#containers) container.signal('SIGKILL');
      await Promise.all(this.#containers.map(({ exited }) => exited));
      rmSync(this.#folder, { recursive: true });
    });
    this.network = new TestNetwork(t, names);
    this.#buildImage();
  }

  /** Returns the host's path of a path in a container. */
  pathIn(name: string, path: string): string {
    return join(this.#folder, name, path);
  }

  run({ name, args, env: given, files, privateAddress }: ContainerSpec): Container {
    const station = this.network.stations.find((one) => one.name === name)!;
    if (privateAddress !== undefined)
      execFileSync('ip', [
        ...['-n', station.namespace],
        ...['address', 'add', `${privateAddress}/24`, 'dev', 'eth0'],
      ]);
    for (const [path, text] of Object.entries(files)) write(this.pathIn(name, path), text);
    const mounts = ['/etc/hosts', '/etc/resolv.conf']
      .filter((path) => path in files)
      .map((path) => `mount --bind ${this.pathIn(name, path)} ${path}`);
    const script = [...mounts, 'ulimit -n 1024', 'exec "$@"'].join(' && ');
    const options = {
      cwd: join(this.#image, instruction('WORKDIR')),
      env: {
        PATH: `${this.#image}/usr/local/bin:${dirname(process.execPath)}:/usr/bin:/bin`,
        NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
        ...given,
      },
    };
    const inside = (words: readonly string[]): [string, string[]] =>
      this.network.command(station, 'sh', ['-c', script, 'sh', ...words]);
    const words = [
      ...(JSON.parse(instruction('ENTRYPOINT')) as string[]),
      ...(args ?? (JSON.parse(instruction('CMD')) as string[])),
    ].map((word) => (word.startsWith('/') ? this.pathIn(name, word) : word));
    const container = new Container(station, spawn(...inside(words), options), async (command) => {
      const { signal } = this.#t;
      return (await promisify(execFile)(...inside(command), { ...options, signal })).stdout;
    });
    this.#containers.push(container);
    return container;
  }

  /** Writes `dist/main.js` as the compiler does, with a shebang and not executable, and runs the RUN instruction. */
  #buildImage(): void {
    const [shebang] = shipped('src/main.ts').split('\n');
    const main = pathToFileURL(join(repository, 'src/main.ts')).href;
    write(
      join(this.#image, instruction('WORKDIR'), 'dist/main.js'),
      `${shebang!}\nimport(${JSON.stringify(main)});\n`,
    );
    mkdirSync(join(this.#image, 'usr/local/bin'), { recursive: true });
    execFileSync('sh', ['-c', instruction('RUN').replaceAll(' /', ` ${this.#image}/`)]);
  }
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
