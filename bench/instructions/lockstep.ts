/**
 * Runs peers under callgrind, one at a time and on a virtual clock. A peer runs only between a command from here and
 * the moment when its event loop is idle again; lockstep.c is the other end of that protocol.
 */
import { readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { knowsAll, settleMs, written } from '../peers.ts';
import type { PeerFile } from '../peers.ts';
import { answersOk, isBound, until } from '../ports.ts';
import { startProgram } from '../processes.ts';
import type { Started } from '../processes.ts';
import { instructionsIn } from './figures.ts';

export interface Setup {
  /** The `src/main.ts` to measure. */
  readonly program: string;
  /** The compiled lockstep.c. */
  readonly library: string;
  /** A temporary folder for control sockets and Node's compile cache. */
  readonly folder: string;
}

const startCounting = 254;
const stopCounting = 255;

/** Idle time passes in steps shorter than any gossip or link timeout. */
const idleStepMs = 100;
/** Virtual time in which a cluster must form. */
const joinTimeoutMs = 30_000;
/** Real time in which a peer must start or become idle; valgrind is slow on a busy machine. */
const realTimeoutMs = 900_000;
const pollMs = 20;

const nodeFlags = [
  // The compiler and the garbage collector run on the main thread, at points that depend only on the program.
  '--single-threaded',
  '--random-seed=1',
  '--hash-seed=1',
  // Many small scavenges fall into a measurement, so one more or fewer hardly matters. Full collections are rare.
  '--min-semi-space-size=2',
  '--max-semi-space-size=2',
  '--initial-old-space-size=1024',
  '--no-memory-reducer',
  '--no-incremental-marking',
  // Otherwise buffer memory triggers a full collection in some runs, which discards optimized code and adds 7 %.
  '--external-memory-accounted-in-global-limit',
  // Hot functions reach the top compiler tier after a short warm-up.
  '--invocation-count-for-maglev=100',
  '--invocation-count-for-turbofan=500',
];

const callgrindFlags = [
  '--tool=callgrind',
  '--quiet',
  '--vgdb=no',
  '--instr-atstart=no',
  // One late optimization costs as much as hundreds of messages, so counting pauses inside the optimizing compilers.
  '--toggle-collect=v8::internal::Compiler::CompileOptimized*',
  // The same holds for a full collection.
  '--toggle-collect=v8::internal::Heap::MarkCompact()',
  '--collect-atstart=yes',
];

const cacheEnvironment = ({ folder }: Setup): Record<string, string> => ({
  NODE_COMPILE_CACHE: join(folder, 'compile-cache'),
  NODE_OPTIONS: '',
});

/** Starts a peer once without valgrind, under which stripping types and parsing the source would take minutes. */
export async function fillCompileCache(setup: Setup, file: PeerFile): Promise<void> {
  const parameters = [
    ...nodeFlags,
    setup.program,
    'start',
    '-c',
    written({ ...file, program: setup.program }),
  ];
  const peer = startProgram(process.execPath, parameters, undefined, cacheEnvironment(setup));
  await until(`peer ${file.name}`, peer, () => answersOk(readyUrl(file)));
  // Node writes the cache when the process exits, so the peer must not be killed by force.
  process.kill(peer.pid, 'SIGTERM');
  await peer.ended;
}

const readyUrl = (file: PeerFile): string => `http://127.0.0.1:${file.adminPort}/readyz`;

class Peer {
  readonly process: Started;
  readonly profile: string;
  #socket: Socket | undefined;
  #onIdle: ((hadEvents: boolean) => void) | undefined;
  #onExit: ((error: Error) => void) | undefined;
  #exit: Error | undefined;
  /** Resolves when the event loop is idle for the first time. */
  readonly loaded: Promise<unknown>;

  constructor(setup: Setup, file: PeerFile, profile: string) {
    const path = join(setup.folder, `${file.adminPort}.socket`);
    const server = createServer((socket) => {
      server.close();
      this.#socket = socket;
      socket.on('data', (report: Buffer) => this.#onIdle?.(report[0] === 1));
      // The exit handler below reports the failure together with the peer's output.
      socket.on('error', () => undefined);
    }).listen(path);
    // Callgrind appends the number of the dump.
    this.profile = `${profile}.1`;
    rmSync(this.profile, { force: true });
    const node = [
      process.execPath,
      ...nodeFlags,
      setup.program,
      'start',
      '-c',
      written({ ...file, program: setup.program }),
    ];
    this.process = startProgram(
      'valgrind',
      [...callgrindFlags, `--callgrind-out-file=${profile}`, ...node],
      undefined,
      {
        ...file.environment,
        ...cacheEnvironment(setup),
        LD_PRELOAD: setup.library,
        LOCKSTEP_SOCKET: path,
        UV_USE_IO_URING: '0',
      },
    );
    void this.process.ended.then(() => {
      this.#exit = new Error(`peer ${file.name} exited:\n${this.process.output()}`);
      this.#onExit?.(this.#exit);
    });
    this.loaded = this.#idle();
  }

  /** Lets the peer run until it is idle. Resolves with whether it handled any I/O. */
  run(command: number): Promise<boolean> {
    this.#socket?.write(Uint8Array.of(command));
    return this.#idle();
  }

  #idle(): Promise<boolean> {
    let timer: NodeJS.Timeout | undefined;
    return new Promise<boolean>((resolve, reject) => {
      if (this.#exit !== undefined) reject(this.#exit);
      this.#onIdle = resolve;
      this.#onExit = reject;
      timer = setTimeout(() => {
        const hint =
          'look for a loop that waits for the clock, which stands still while a peer runs';
        reject(new Error(`a peer was not idle after ${realTimeoutMs / 1_000} s; ${hint}`));
      }, realTimeoutMs);
    }).finally(() => clearTimeout(timer));
  }
}

export class LockstepCluster {
  readonly #peers: Peer[] = [];

  /** Starts the peers and runs them until the ring has converged. Each callgrind profile's path begins with `prefix`. */
  async start(setup: Setup, files: readonly PeerFile[], prefix: string): Promise<void> {
    for (const file of files) {
      const peer = new Peer(setup, file, `${prefix}-${file.name}.callgrind`);
      this.#peers.push(peer);
      await peer.loaded;
      const deadlineMs = performance.now() + realTimeoutMs;
      while (!isBound('tcp', file.adminPort)) {
        if (performance.now() > deadlineMs)
          throw new Error(`peer ${file.name} did not open its admin port`);
        if (!(await peer.run(0))) await delay(pollMs);
      }
      await this.#idleUntil(`peer ${file.name} was not ready`, async () => {
        const response = await fetch(readyUrl(file));
        await response.arrayBuffer();
        return response.ok;
      });
    }
    for (const { name, adminPort } of files) {
      await this.#idleUntil(`peer ${name} had no link to the other peer`, () =>
        knowsAll(adminPort, files.length, files.length),
      );
    }
    // While the ring converges, peers query each other about every new request.
    await this.#idleFor(settleMs + 5_000);
  }

  /** Advances the clock and runs the peers in turn until none has anything left to do. */
  async run(advanceMs: number): Promise<void> {
    for (const peer of this.#peers) await peer.run(advanceMs);
    // Each peer may have sent something to the other.
    for (let isBusy = this.#peers.length > 1; isBusy;) {
      isBusy = false;
      for (const peer of this.#peers) isBusy = (await peer.run(0)) || isBusy;
    }
  }

  /** Returns the instructions that each peer executed during `work`. */
  async count(work: () => Promise<void>): Promise<readonly number[]> {
    for (const peer of this.#peers) await peer.run(startCounting);
    await work();
    for (const peer of this.#peers) await peer.run(stopCounting);
    return this.#peers.map(({ profile }) => instructionsIn(readFileSync(profile, 'latin1')));
  }

  /** What the peers have logged. */
  output(): string {
    return this.#peers.map((peer) => peer.process.output()).join('');
  }

  async stop(): Promise<void> {
    for (const peer of this.#peers) {
      // A peer cannot drain while its clock stands still.
      if (!peer.process.hasEnded()) process.kill(peer.process.pid, 'SIGKILL');
      await peer.process.ended;
    }
  }

  async #idleFor(durationMs: number): Promise<void> {
    for (let ms = 0; ms < durationMs; ms += idleStepMs) await this.run(idleStepMs);
  }

  /** Queries the peers once a virtual second. The clock stands still while a query is pending. */
  async #idleUntil(failure: string, query: () => Promise<boolean>): Promise<void> {
    for (let ms = 0; ms < joinTimeoutMs; ms += 1_000) {
      await this.#idleFor(1_000);
      const pending = query();
      const settled = Promise.allSettled([pending]).then(() => true);
      while (!(await Promise.race([settled, delay(pollMs, false)]))) await this.run(0);
      if (await pending) return;
    }
    throw new Error(`${failure} after ${joinTimeoutMs / 1_000} s of virtual time`);
  }
}
