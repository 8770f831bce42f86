import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { findProgram, loadCore, startProgram, subjectCore } from './processes.ts';
import type { Started } from './processes.ts';
import { isBound, sipPorts, until } from './ports.ts';
import type { SipPorts } from './ports.ts';
import { remoteSipPeer, settleMs, sipPeer, startAmong, startPeers } from './peers.ts';
import { dialogIdentities, ringNames } from './keys.ts';
import { startAccounting } from './rounds.ts';
import type { Figures, Round, Subject } from './rounds.ts';
import { report } from './report.ts';
import type { ReportShape } from './report.ts';
import { countSystemCalls } from './system-calls.ts';

const here = import.meta.dirname;
const build = join(here, 'build');
const names = {
  direct: 'no proxy',
  kamailio: 'Kamailio, stateless',
  stateful: 'Kamailio, stateful',
  bare: 'bare Node forwarder',
  local: 'Sailring, local',
  relayed: 'Sailring, relayed',
  remote: 'Sailring, remote servers',
  doubled: 'Sailring, two processes of one peer',
  crowded: 'Sailring, one peer in a ring of 20',
} as const;

/** Ports that calls come from, so that two processes of one peer get about as many each. */
const callerPorts = 16;

/** V8 goes on to compile for so long under load. */
const firstWarmupMs = 20_000;

/** Kamailio keeps a completed transaction for 5 s (`wt_timer`), so its table has its steady size only after that. */
export const transactionTableFillMs = 5_000;

/** The rate that stands for a closed loop, in which the subject sets the pace. */
const saturation = 0;

/** How long a run is and how many dialogs are open at a time. */
export interface SipLoad {
  readonly warmupMs: number;
  readonly measureMs: number;
  readonly window: number;
  /** The fixed rates, in calls per second, at which each subject is measured besides saturation. */
  readonly rates: readonly number[];
  readonly countsSystemCalls: boolean;
}

const cpuRatio = (subject: Figures, base: Figures): number => subject.cpuUs / base.cpuUs;

export const sipShape: ReportShape = {
  unit: 'packet',
  bases: [
    [names.kamailio, 'stateless'],
    [names.stateful, 'stateful'],
  ],
  goals: [
    {
      name: 'local: CPU ÷ Kamailio',
      subject: names.local,
      base: names.kamailio,
      figure: cpuRatio,
      atMost: 1.3,
    },
    {
      name: 'relayed: CPU of both peers ÷ Kamailio',
      subject: names.relayed,
      base: names.kamailio,
      figure: cpuRatio,
      atMost: 2.5,
    },
    {
      name: 'two processes: CPU ÷ one',
      subject: names.doubled,
      base: names.local,
      figure: cpuRatio,
      atMost: 1.15,
    },
  ],
};

export const ringShape: ReportShape = {
  unit: 'packet',
  bases: [[names.local, 'one peer alone']],
  goals: [
    {
      name: 'ring of 20: CPU ÷ alone',
      subject: names.crowded,
      base: names.local,
      figure: cpuRatio,
      atMost: 1.1,
    },
  ],
};

type Start = readonly [name: string, start: StartSubject, missing?: string | undefined];

const alone: Start = [
  names.local,
  (ports) => startPeers([sipPeer('owner', 0, ports, 1)], settleMs),
];

/** A peer in a ring of 20, and the same alone. */
export function ringSubjects(load: SipLoad): readonly Subject[] {
  return subjectsOf([alone, [names.crowded, startCrowded]], load);
}

export function sipSubjects(load: SipLoad): readonly Subject[] {
  const noKamailio =
    findProgram('kamailio') === undefined ? 'not installed (Debian package kamailio)' : undefined;
  return subjectsOf(
    [
      [names.direct, () => Promise.resolve([])],
      [names.kamailio, (ports) => startKamailio('kamailio', 256, ports), noKamailio],
      [names.bare, startForwarder],
      alone,
      // All keys belong to the peer `owner`; the load enters at `entry`.
      [
        names.relayed,
        (ports) =>
          startPeers([sipPeer('entry', 0, ports, 0), sipPeer('owner', 1, ports, 1)], settleMs),
      ],
      [
        names.remote,
        (ports) =>
          startPeers(
            [remoteSipPeer('entry', 0, ports), remoteSipPeer('owner', 1, ports)],
            settleMs,
          ),
      ],
      [names.doubled, startDoubled],
      // This subject frees its transactions after its runs. It comes last, so that it does so while no proxy is measured.
      [names.stateful, (ports) => startKamailio('kamailio-stateful', 4_096, ports), noKamailio],
    ],
    load,
  );
}

/** Returns one table for each fixed rate, and one for saturation. */
export function sipReport(
  subjects: readonly Subject[],
  rounds: readonly Round[],
  shape: ReportShape,
  rates: readonly number[],
): string {
  const tables = [...rates, saturation].map((rate) => {
    const suffix = runName('', rate);
    const atRate = subjects
      .filter(({ name }) => name.endsWith(suffix))
      .map((subject) => ({ ...subject, name: subject.name.slice(0, -suffix.length) }));
    const figures = rounds.map(
      (round): Round =>
        new Map(
          atRate.flatMap(({ name }) => {
            const run = round.get(runName(name, rate));
            return run === undefined ? [] : [[name, run] as const];
          }),
        ),
    );
    const fixed = { ...shape, goals: [], latencyBase: names.direct };
    return `###${suffix.replace('at', 'At')}\n\n${report(atRate, figures, rate === saturation ? shape : fixed)}`;
  });
  return tables.join('\n');
}

function runName(subject: string, rate: number): string {
  return `${subject} at ${rate === saturation ? 'saturation' : `${rate.toLocaleString('en-GB')} calls/s`}`;
}

function subjectsOf(starts: readonly Start[], load: SipLoad): readonly Subject[] {
  prepareLoad();
  return starts.flatMap(([name, start, missing], number) => {
    const ports = sipPorts(number);
    const startAll = async (): Promise<Running> => {
      const target = name === names.direct ? ports.callees[0] : ports.subject;
      // The callees come first: a subject that looks after them would else begin with servers that are gone.
      return { ...(await startCaller(ports, load.window, target)), subjects: await start(ports) };
    };
    let running: Promise<Running> | undefined;
    let isWarm = name === names.direct || name === names.kamailio || name === names.stateful;
    const warmupMs = name === names.stateful ? transactionTableFillMs : load.warmupMs;
    return [...load.rates, saturation].map((rate) => ({
      name: runName(name, rate),
      missing,
      start: async () => {
        await (running ??= startAll());
      },
      measure: async () => {
        if (running === undefined) throw new Error('it was not started');
        if (!isWarm) await measure(await running, saturation, 0, firstWarmupMs);
        isWarm = true;
        const figures = await measure(await running, rate, warmupMs, load.measureMs);
        if (!load.countsSystemCalls || name === names.direct) return figures;
        return { ...figures, ...(await measureSystemCalls(await running, rate, load.measureMs)) };
      },
    }));
  });
}

/** Versions of the programs of other projects that take part. */
export function sipVersions(): readonly string[] {
  const kamailio = findProgram('kamailio');
  if (kamailio === undefined) return [];
  const [line] = execFileSync(kamailio, ['-v'], { encoding: 'utf8' }).split('\n');
  return [(line ?? '').replace('version: ', '')];
}

const loadProgram = join(build, 'sip-load');
const identities = join(build, 'identities.txt');
let isPrepared = false;

/** Compiles the load program and writes the list of dialogs. */
function prepareLoad(): void {
  if (isPrepared) return;
  mkdirSync(build, { recursive: true });
  const compiler = findProgram('gcc');
  if (compiler === undefined) {
    throw new Error('the load program needs gcc (Debian packages gcc and libc6-dev)');
  }
  const source = join(here, 'load', 'sip-load.c');
  const isFresh =
    existsSync(loadProgram) && statSync(loadProgram).mtimeMs >= statSync(source).mtimeMs;
  if (!isFresh) execFileSync(compiler, ['-O2', '-Wall', '-Wextra', '-o', loadProgram, source]);
  writeFileSync(identities, dialogIdentities());
  isPrepared = true;
}

/** Starts the load program, which also plays the callees. */
export async function startCaller(
  ports: SipPorts,
  window: number,
  target: number,
): Promise<Omit<Running, 'subjects'>> {
  prepareLoad();
  const plan = join(build, `plan-${ports.subject}.txt`);
  const options = {
    target,
    caller: ports.caller,
    callers: callerPorts,
    sinks: ports.callees.join(','),
    ids: identities,
    window,
    plan,
  };
  const parameters = Object.entries(options).flatMap(([key, value]) => [`--${key}`, String(value)]);
  const caller = startProgram(loadProgram, parameters, loadCore);
  // Idle peers of a ring have the same core.
  setPriority(caller.pid, constants.priority.PRIORITY_LOW);
  await caller.line('ready');
  return { caller, plan };
}

/** Gives the programs whose processor time counts. */
type StartSubject = (ports: SipPorts) => Promise<readonly Started[]>;

/** A subject that waits for calls, with what makes and answers them. */
export interface Running {
  readonly caller: Started;
  /** The file from which the caller reads the rate and the length of its next run. */
  readonly plan: string;
  readonly subjects: readonly Pick<Started, 'pid'>[];
}

interface LoadResult {
  readonly seconds: number;
  readonly packets: number;
  readonly lost: number;
  readonly bad: number;
  readonly p99Us: number;
}

/** Makes one run of calls. The figures are for a packet. */
export async function measure(
  { caller, plan, subjects }: Running,
  rate: number,
  warmupMs: number,
  measureMs: number,
): Promise<Figures & { readonly packets: number }> {
  writeFileSync(plan, `${rate} ${warmupMs} ${measureMs}\n`);
  process.kill(caller.pid, 'SIGUSR1');
  await caller.line('measure');
  const used = startAccounting(subjects.map((subject) => subject.pid));
  const line = await caller.line('{');
  const { subjectSeconds, foreignCores } = used();
  const result = JSON.parse(line) as LoadResult;
  if (result.packets === 0) throw new Error(`nothing came through\n${caller.output()}`);
  return {
    packets: result.packets,
    rate: result.packets / result.seconds,
    cpuUs: (subjectSeconds / result.packets) * 1e6,
    p99Us: result.p99Us,
    failed: result.lost + result.bad,
    foreignCores,
  };
}

/** Counting slows every system call down, so it gets a run of its own. */
async function measureSystemCalls(
  running: Running,
  rate: number,
  measureMs: number,
): Promise<Pick<Figures, 'systemCalls'>> {
  const pids = running.subjects.map(({ pid }) => pid);
  const play = async (): Promise<number> => (await measure(running, rate, 0, measureMs)).packets;
  return { systemCalls: await countSystemCalls(pids, play) };
}

/** @param defines the macros of the configuration, each as `NAME` or `NAME=VALUE` */
export async function startKamailio(
  name: string,
  sharedMiB: number,
  { subject, callees }: SipPorts,
  defines: readonly string[] = [],
): Promise<readonly Started[]> {
  const folder = join(build, `${name}-${subject}`);
  mkdirSync(folder, { recursive: true });
  const template = readFileSync(join(here, 'peers', `${name}.cfg`), 'utf8');
  const config = join(folder, 'kamailio.cfg');
  writeFileSync(
    config,
    template.replaceAll('SIP_PORT', String(subject)).replaceAll('WORK_DIR', folder),
  );
  const destinations = callees.map((port) => `1 sip:127.0.0.1:${port}`).join('\n');
  writeFileSync(join(folder, 'dispatcher.list'), `${destinations}\n`);
  // With the allocator `fm` for shared memory, a stateful Kamailio becomes several times slower within a few rounds.
  const memory = ['-m', String(sharedMiB), '-M', '8', '-x', 'tlsf', '-X', 'fm'];
  const files = ['-f', config, '-P', join(folder, 'kamailio.pid'), '-Y', folder];
  const macros = defines.flatMap((define) => ['-A', define]);
  const kamailio = startProgram(
    'kamailio',
    [...files, ...macros, '-DD', '-E', ...memory],
    subjectCore,
  );
  await until('Kamailio', kamailio, () => isBound('udp', subject));
  return [kamailio];
}

async function startForwarder({ subject, callees }: SipPorts): Promise<readonly Started[]> {
  const program = join(here, 'subjects', 'udp-forwarder.ts');
  const parameters = [program, subject, ...callees].map(String);
  const forwarder = startProgram(process.execPath, parameters, subjectCore);
  await forwarder.line('ready');
  return [forwarder];
}

function startDoubled(ports: SipPorts): Promise<readonly Started[]> {
  const { settings, ...file } = sipPeer('owner', 0, ports, 1);
  return startPeers([{ ...file, settings: { ...settings, processes: 2 } }], settleMs);
}

/** All keys belong to the first peer, where the load enters. */
async function startCrowded(ports: SipPorts): Promise<readonly Started[]> {
  const [file, ...others] = ringNames.map((name, index) =>
    sipPeer(name, index, ports, index === 0 ? 1 : 0),
  );
  if (file === undefined) throw new Error('a ring has peers');
  return [await startAmong(file, others, settleMs)];
}
