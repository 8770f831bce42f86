/** Runs load/sip-load.c and Kamailio. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { dialogIdentities } from './keys.ts';
import { isBound, until, type SipPorts } from './ports.ts';
import { findProgram, loadCore, startProgram, subjectCore, type Started } from './processes.ts';
import { startAccounting, type Figures } from './rounds.ts';

const here = import.meta.dirname;
const build = join(here, 'build');

const callerPorts = 16;
const openCalls = 48;
const packetsPerCall = 5;

/** Kamailio keeps a completed transaction for 5 s (`wt_timer`), so its table has its steady size only after that. */
export const transactionTableFillMs = 5_000;

const identities = join(build, 'identities.txt');
let preparedLoad: string | undefined;

/** Compiles a program of the folder `load` unless it is up to date, and returns its path. */
export function compiledLoad(name: string): string {
  mkdirSync(build, { recursive: true });
  const compiler = findProgram('gcc');
  if (compiler === undefined) {
    throw new Error('the load program needs gcc (Debian packages gcc and libc6-dev)');
  }
  const [source, program] = [join(here, 'load', `${name}.c`), join(build, name)];
  const isFresh = existsSync(program) && statSync(program).mtimeMs >= statSync(source).mtimeMs;
  if (!isFresh) execFileSync(compiler, ['-O2', '-Wall', '-Wextra', '-o', program, source]);
  return program;
}

/** Compiles the load program, writes the list of dialogs, and returns the program's path. */
function prepareLoad(): string {
  const program = compiledLoad('sip-load');
  writeFileSync(identities, dialogIdentities());
  return program;
}

/** The load program, which also plays the callees. */
export interface Caller {
  readonly program: Started;
  /** The file from which the program reads the length of its next run. */
  readonly plan: string;
}

export async function startCaller(ports: SipPorts): Promise<Caller> {
  const loadProgram = (preparedLoad ??= prepareLoad());
  const plan = join(build, `plan-${ports.subject}.txt`);
  const options = {
    target: ports.subject,
    caller: ports.caller,
    callers: callerPorts,
    sinks: ports.callees.join(','),
    ids: identities,
    window: openCalls,
    plan,
  };
  const parameters = Object.entries(options).flatMap(([key, value]) => [`--${key}`, String(value)]);
  const program = startProgram(loadProgram, parameters, loadCore);
  await program.line('ready');
  return { program, plan };
}

interface LoadResult {
  readonly seconds: number;
  readonly packets: number;
  readonly lost: number;
  readonly bad: number;
}

/** Saturates the processes with calls. */
export async function playCalls(
  { program, plan }: Caller,
  pids: readonly number[],
  warmupMs: number,
  measureMs: number,
): Promise<Figures> {
  writeFileSync(plan, `${warmupMs} ${measureMs}\n`);
  process.kill(program.pid, 'SIGUSR1');
  await program.line('measure');
  const used = startAccounting(pids);
  const line = await program.line('{');
  const { subjectSeconds, foreignCores } = used();
  const { seconds, packets, lost, bad } = JSON.parse(line) as LoadResult;
  if (packets === 0) throw new Error(`nothing came through\n${program.output()}`);
  const done = packets / packetsPerCall;
  return {
    done,
    rate: done / seconds,
    cpuUs: (1e6 * subjectSeconds) / done,
    failed: lost + bad,
    foreignCores,
  };
}

/**
 * Starts a Kamailio on each port. A single one gets one core. Several use all cores, and accept each other's Route.
 *
 * @param defines the macros of the configuration, each as `NAME` or `NAME=VALUE`
 */
export function startKamailios(
  ports: readonly number[],
  callees: readonly number[],
  defines: readonly string[],
): Promise<readonly Started[]> {
  const template = readFileSync(join(here, 'peers', 'kamailio-stateful.cfg'), 'utf8');
  const destinations = callees.map((port) => `1 sip:127.0.0.1:${port}\n`).join('');
  // With the allocator `fm` for shared memory, Kamailio becomes several times slower within a few rounds.
  const memory = ['-m', '4096', '-M', '8', '-x', 'tlsf', '-X', 'fm'];
  const macros = defines.flatMap((define) => ['-A', define]);
  const aliases = ports.map((port) => `--alias=127.0.0.1:${port}`);
  async function start(port: number): Promise<Started> {
    const folder = join(build, `kamailio-${port}`);
    mkdirSync(folder, { recursive: true });
    const config = join(folder, 'kamailio-stateful.cfg');
    writeFileSync(
      config,
      template.replaceAll('SIP_PORT', String(port)).replaceAll('WORK_DIR', folder),
    );
    writeFileSync(join(folder, 'dispatcher.list'), destinations);
    const files = ['-f', config, '-Y', folder];
    const kamailio = startProgram(
      'kamailio',
      [...files, ...macros, ...aliases, '-DD', '-E', ...memory],
      ports.length === 1 ? subjectCore : undefined,
    );
    await until('Kamailio', kamailio, () => isBound('udp', port));
    return kamailio;
  }
  return Promise.all(ports.map(start));
}
