import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { PeerStatus } from '../../../src/host/admin/index.ts';
import { TestNetwork, type Station } from '../../support/namespaces.ts';
import { main } from '../../support/program.ts';
import { asked } from '../../support/waiting.ts';

/*
 * Emulates a container engine. A container is a process in its own network and mount namespaces, with a hard limit of
 * 1,024 open files and only the environment that its recipe gives it. It has its own /etc and /dev/shm.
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
  return `drainTimeoutMs: 20s\n${config.replace(/^drainTimeoutMs:.*/mu, '')}`;
}

export interface ContainerSpec {
  readonly name: string;
  /** Replaces the image's ENTRYPOINT and CMD. */
  readonly entrypoint?: readonly string[] | undefined;
  /** Replaces the image's CMD. */
  readonly args: readonly string[] | undefined;
  readonly env: Readonly<Record<string, string>>;
  /** The content of each mounted file, by its absolute path below /etc. */
  readonly files: Readonly<Record<string, string>>;
  /** Whether the container shares its data volume with the others. */
  readonly sharesData?: boolean;
  /** An address of the container to which the test's process has no route. */
  readonly privateAddress?: string;
}

export class Container {
  readonly station: Station;
  /** Resolves with the exit code after the container's address has disappeared. */
  readonly exited: Promise<number | null>;
  /** Runs a command in the container and returns its output. Rejects unless the exit code is 0. */
  readonly exec: (words: readonly string[]) => Promise<string>;
  readonly #child: ChildProcess;
  #output = '';

  constructor(
    station: Station,
    child: ChildProcess,
    exec: (words: readonly string[]) => Promise<string>,
  ) {
    this.station = station;
    this.#child = child;
    this.exec = exec;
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
      assert.equal(this.#child.exitCode ?? this.#child.signalCode, null, this.#output);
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
        await this.exec(['sailring', 'status', '--json']),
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

  run(spec: ContainerSpec): Container {
    const { name, entrypoint, args, env: given, files, privateAddress, sharesData } = spec;
    const data = this.pathIn(sharesData === true ? 'volume' : name, 'state');
    // The image has the folder /data.
    mkdirSync(data, { recursive: true });
    const station = this.#stationOf(name);
    if (privateAddress !== undefined)
      execFileSync('ip', [
        ...['-n', station.namespace],
        ...['address', 'add', `${privateAddress}/24`, 'dev', 'eth0'],
      ]);
    const script = [...this.#mounts(name, files, '/dev/shm'), 'ulimit -n 1024', 'exec "$@"'].join(
      ' && ',
    );
    const options = {
      cwd: join(this.#image, instruction('WORKDIR')),
      env: {
        PATH: `${this.#image}/usr/local/bin:${dirname(process.execPath)}:/usr/bin:/bin`,
        NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
        // The container shares the host's file system, so its home folder must not be the user's.
        XDG_STATE_HOME: data,
        ...given,
      },
    };
    const inside = (words: readonly string[]): [string, string[]] =>
      this.network.command(station, 'sh', ['-c', script, 'sh', ...words]);
    const words = [
      ...(entrypoint ?? (JSON.parse(instruction('ENTRYPOINT')) as string[])),
      ...(args ?? (entrypoint ? [] : (JSON.parse(instruction('CMD')) as string[]))),
    ];
    return this.#start(station, inside, words, options);
  }

  /** Runs an installed program in a pod's network and with the pod's host name, as user 1000 with its own /tmp. */
  runServer(pod: string, command: readonly string[], files: ContainerSpec['files']): Container {
    const station = this.#stationOf(pod);
    const mounts = this.#mounts(`${pod}-${command[0]!}`, files, '/tmp');
    const asUser = 'setpriv --reuid 1000 --regid 1000 --clear-groups --pdeathsig keep';
    const script = [...mounts, `hostname ${pod}`, `exec ${asUser} "$@"`].join(' && ');
    // In a PID namespace, the server's worker processes die with its main process.
    const isolated = ['--uts', '--pid', '--kill-child', 'sh', '-c', script, 'sh'];
    const inside = (words: readonly string[]): [string, string[]] =>
      this.network.command(station, 'unshare', [...isolated, ...words]);
    return this.#start(station, inside, command, { cwd: '/', env: { PATH: '/usr/sbin:/usr/bin' } });
  }

  #stationOf(name: string): Station {
    return this.network.stations.find((one) => one.name === name)!;
  }

  /** Writes a container's /etc and one writable folder, and returns the commands that mount them. */
  #mounts(name: string, files: ContainerSpec['files'], writable: string): string[] {
    const ofImage = { '/etc/nsswitch.conf': 'hosts: files dns\n' };
    for (const [path, text] of Object.entries({ ...ofImage, ...files }))
      write(this.pathIn(name, path), text);
    mkdirSync(this.pathIn(name, writable), { recursive: true });
    chmodSync(this.pathIn(name, writable), 0o1777);
    return ['/etc', writable].map((path) => `mount --bind ${this.pathIn(name, path)} ${path}`);
  }

  #start(
    station: Station,
    inside: (words: readonly string[]) => [string, string[]],
    words: readonly string[],
    options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv },
  ): Container {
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
    write(
      join(this.#image, instruction('WORKDIR'), 'dist/main.js'),
      `${shebang!}\nimport(${JSON.stringify(pathToFileURL(main).href)});\n`,
    );
    symlinkSync(join(repository, 'deploy'), join(this.#image, instruction('WORKDIR'), 'deploy'));
    mkdirSync(join(this.#image, 'usr/local/bin'), { recursive: true });
    execFileSync('sh', ['-c', instruction('RUN').replaceAll(' /', ` ${this.#image}/`)]);
  }
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
