import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { users } from './keys.ts';
import { httpPeer, startPeers } from './peers.ts';
import { answersOk, httpPorts, ports, until } from './ports.ts';
import type { SubjectPorts } from './ports.ts';
import { findProgram, loadCore, startProgram, subjectCore } from './processes.ts';
import type { Started } from './processes.ts';
import { startAccounting } from './rounds.ts';
import type { Figures, Subject } from './rounds.ts';
import type { ReportShape } from './report.ts';

const here = import.meta.dirname;
const build = join(here, 'build');
const names = {
  direct: 'no proxy',
  haproxy: 'HAProxy, one thread',
  nginx: 'nginx, one worker',
  bare: 'bare Node forwarder',
  heads: 'bare Node forwarder that reads heads',
  undici: 'node:http + undici dispatch',
  httpProxy3: 'http-proxy-3',
  fastify: '@fastify/http-proxy',
  local: 'Sailring, local',
  relayed: 'Sailring, relayed',
} as const;

/** Until wrk has read its list and opened its connections. */
const wrkStartMs = 200;

/** The warm-up before a subject's first run, in which V8 compiles the path of a request. */
const firstWarmupMs = 5_000;

/** How long a run is and how many connections are open at a time. */
export interface HttpLoad {
  readonly warmupMs: number;
  readonly measureMs: number;
  readonly window: number;
}

export const httpShape: ReportShape = {
  unit: 'request',
  bases: [[names.haproxy, 'HAProxy']],
  goals: [
    {
      name: 'local: rate ÷ HAProxy, one thread',
      subject: names.local,
      base: names.haproxy,
      figure: (local, haproxy) => local.rate / haproxy.rate,
      atLeast: 0.85,
    },
    {
      name: 'relayed: requests per core used ÷ local',
      subject: names.relayed,
      base: names.local,
      figure: (relayed, local) => local.cpuUs / relayed.cpuUs,
      atLeast: 0.6,
    },
  ],
};

/** The subjects of the HTTP measurement. Writes the list of users. */
export function httpSubjects(load: HttpLoad): readonly Subject[] {
  mkdirSync(build, { recursive: true });
  if (findProgram('wrk') === undefined) throw new Error('the load needs wrk (Debian package wrk)');
  writeFileSync(join(build, 'users.txt'), users());
  let origin: Promise<Started> | undefined;
  const starts: readonly (readonly [string, StartSubject | undefined, (string | undefined)?])[] = [
    [names.direct, undefined],
    [names.haproxy, startHaproxy, program('haproxy', 'haproxy')],
    [names.nginx, startNginx, program('nginx', 'nginx-light')],
    [names.bare, nodeProxy('tcp-forwarder.ts')],
    [names.heads, nodeProxy('head-forwarder.ts')],
    [names.undici, nodeProxy('undici-proxy.ts'), library('undici')],
    [names.httpProxy3, nodeProxy('http-proxy.ts'), library('http-proxy-3')],
    [names.fastify, nodeProxy('fastify-proxy.ts'), library('@fastify/http-proxy')],
    [names.local, (own) => startPeers([httpPeer('owner', 0, 0, own)])],
    // All keys belong to the peer `owner`; the load enters at `entry`.
    [
      names.relayed,
      (own) => startPeers([httpPeer('entry', 0, 0, own), httpPeer('owner', 1, 1, own)]),
    ],
  ];
  return starts.map(([name, start, missing], number) => {
    const own = httpPorts(number);
    const port = start === undefined ? ports.origins[0] : own.subject;
    let running: readonly Started[] | undefined;
    let nextLoad = { ...load, warmupMs: firstWarmupMs };
    return {
      name,
      missing,
      start: async () => {
        const server = await (origin ??= startOrigin());
        const programs = (await start?.(own)) ?? [server];
        await untilAnswering(programs[0] ?? server, port);
        running = programs;
      },
      measure: async () => {
        if (running === undefined) throw new Error('it was not started');
        const figures = await drive(running, port, nextLoad);
        nextLoad = load;
        return figures;
      },
    };
  });
}

/** Starts a subject, and returns the programs whose processor time counts. */
type StartSubject = (own: SubjectPorts) => Promise<readonly Started[]>;

/** Versions of the programs of other projects that take part. */
export function httpVersions(): readonly string[] {
  // Each prints it on another stream.
  const version = (name: string): string[] => {
    const path = findProgram(name);
    if (path === undefined) return [];
    const text = execFileSync('sh', ['-c', '"$0" -v 2>&1', path], { encoding: 'utf8' });
    return [text.split('\n', 1)[0]!.replace(/ - https:.*/, '')];
  };
  return [...version('haproxy'), ...version('nginx')];
}

function program(name: string, debian: string): string | undefined {
  return findProgram(name) === undefined ? `not installed (Debian package ${debian})` : undefined;
}

function library(name: string): string | undefined {
  try {
    createRequire(import.meta.url).resolve(name);
    return undefined;
  } catch {
    return `not installed (npm install --no-save ${name})`;
  }
}

async function drive(subjects: readonly Started[], port: number, load: HttpLoad): Promise<Figures> {
  const wrk = (ms: number): Started =>
    startProgram(
      'wrk',
      [
        '-t1',
        `-c${load.window}`,
        `-d${Math.ceil(ms / 1_000)}s`,
        '-s',
        join(here, 'load/requests.lua'),
        `http://127.0.0.1:${port}/`,
      ],
      loadCore,
      { BENCH_USERS: join(build, 'users.txt') },
    );
  // A run of its own: what a compiler still had to learn is not measured.
  await wrk(load.warmupMs).ended;
  const measured = wrk(load.measureMs);
  await delay(wrkStartMs);
  const used = startAccounting(subjects.map((subject) => subject.pid));
  // Short of the end, while wrk still drives.
  const partSeconds = (load.measureMs - 2 * wrkStartMs) / 1_000;
  await delay(partSeconds * 1_000);
  const { subjectSeconds, foreignCores } = used();
  await measured.ended;
  const text = measured.output();
  const rate = Number(/Requests\/sec:\s+([\d.]+)/.exec(text)?.[1]);
  if (!(rate > 0)) throw new Error(`wrk reported no rate\n${text}`);
  const bad = Number(/Non-2xx or 3xx responses: (\d+)/.exec(text)?.[1] ?? 0);
  const errors = /Socket errors: (.*)/.exec(text)?.[1]?.match(/\d+/g) ?? [];
  return {
    rate,
    cpuUs: (subjectSeconds / (rate * partSeconds)) * 1e6,
    failed: errors.reduce((sum, count) => sum + Number(count), bad),
    foreignCores,
  };
}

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
  return answering(
    startProgram(nginx, ['-c', configure('nginx-origin.conf', ports.origins[0])], loadCore),
    [...ports.origins],
  );
}

async function startHaproxy({ subject }: SubjectPorts): Promise<readonly Started[]> {
  const haproxy = findProgram('haproxy') ?? 'haproxy';
  const config = configure('haproxy.cfg', subject);
  return [
    await answering(startProgram(haproxy, ['-db', '-q', '-f', config], subjectCore), [subject]),
  ];
}

async function startNginx({ subject }: SubjectPorts): Promise<readonly Started[]> {
  const nginx = findProgram('nginx') ?? 'nginx';
  const config = configure('nginx-proxy.conf', subject);
  return [await answering(startProgram(nginx, ['-c', config], subjectCore), [subject])];
}

function nodeProxy(file: string): StartSubject {
  return async ({ subject }) => {
    const parameters = [join(here, 'subjects', file), subject, ...ports.origins].map(String);
    const proxy = startProgram(process.execPath, parameters, subjectCore);
    await proxy.line('ready');
    return [proxy];
  };
}

async function answering(started: Started, listening: readonly number[]): Promise<Started> {
  for (const port of listening) await untilAnswering(started, port);
  return started;
}

async function untilAnswering(started: Started, port: number): Promise<void> {
  await until(`an answer at port ${port}`, started, () =>
    answersOk(`http://127.0.0.1:${port}/?user=user0`),
  );
}
