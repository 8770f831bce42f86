/** Measures the CPU cost and the timing of `sailring/audio`, beside an Asterisk that plays a file to the same callers. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { udpLine } from '../test/support/phone-lines.ts';
import { Phone } from '../test/support/phone.ts';
import { toneFile } from '../test/support/tone.ts';
import { startAsterisk } from './interfaces/asterisk.ts';
import { temporaryFolder } from './interfaces/site.ts';
import { installHint, versionsOf } from './interfaces/tools.ts';
import { sipPeer, startPeers } from './peers.ts';
import { ports, sipPorts } from './ports.ts';
import { startProgram } from './processes.ts';
import { spread, table } from './report.ts';
import { startAccounting, type Progress } from './rounds.ts';
import { compiledLoad } from './sip.ts';

const callCount = 100;
const frameMs = 20;
const warmUpMs = 4_000;
/** The callers' ports are above those of the subjects, and below the ephemeral ones. */
const firstRtpPort = 27_000;
/** A run fails if a smaller share of the expected packets arrives with sound. */
const loudShareMin = 0.97;

interface Row {
  readonly load: string;
  readonly subject: 'Asterisk' | 'one peer';
  readonly pid: number;
  readonly port: number;
  /** The user that the callers dial. */
  readonly user: string;
  readonly runs: Run[];
}

interface Run {
  readonly cores: number;
  readonly foreignCores: number;
  readonly loudShare: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

async function startPeerRows(): Promise<Row[]> {
  const sound = join(temporaryFolder(), 'tone.wav');
  writeFileSync(sound, toneFile(440, 5));
  const service = join(import.meta.dirname, 'subjects', 'echo-service.ts');
  await startProgram(process.execPath, [service, String(ports.origins[0])], undefined).line(
    'ready',
  );
  const own = sipPorts(0);
  const file = sipPeer('peer-0', 0, own, 0);
  const module = join(import.meta.dirname, 'peers', 'audio.mjs');
  const application = {
    kind: 'embedded',
    module,
    store: 'memory',
    audio: { ports: '22000-24999' },
  };
  const [peer] = await startPeers([
    {
      ...file,
      settings: { ...file.settings, application },
      environment: { BENCH_SOUND: sound, BENCH_SERVICE: `ws://127.0.0.1:${ports.origins[0]}` },
      usesAllCores: true,
    },
  ]);
  const loads = {
    file: 'hear a file',
    stream: 'have a stream each',
    blocked: 'have a stream each, and a handler blocks',
  };
  return Object.entries(loads).map(([user, load]) => {
    return { load, subject: 'one peer', pid: peer!.pid, port: own.subject, user, runs: [] };
  });
}

/** The file outlasts a run, because Asterisk interrupts its schedule when it opens the next one. */
async function startAsteriskRow(measureMs: number): Promise<Row> {
  const own = sipPorts(1);
  const { pid } = await startAsterisk(own, toneFile(440, 60 + Math.ceil(measureMs / 1_000)));
  const port = own.subject;
  return { load: 'hear a file', subject: 'Asterisk', pid, port, user: 'file', runs: [] };
}

/** Places a call, and returns its two RTP ports as the load program takes them. */
async function dial({ port, user }: Row, rtpPort: number, ends: AsyncDisposableStack) {
  const socket = ends.use(createSocket('udp4').bind(0, '127.0.0.1'));
  await once(socket, 'listening');
  const line = udpLine(socket, '127.0.0.1', port);
  const sdp = `v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 127.0.0.1\r\nt=0 0\r\nm=audio ${rtpPort} RTP/AVP 0\r\n`;
  const phone = new Phone({ user: 'caller', domain: `127.0.0.1:${port}`, password: '', line, sdp });
  const callId = await phone.call(user);
  ends.defer(async () => {
    await phone.hangUp(callId);
  });
  return `${rtpPort}:${/^m=audio (\d+)/mu.exec(phone.remoteSdp(callId))![1]}`;
}

async function measure(row: Row, loadProgram: string, measureMs: number): Promise<Run> {
  await using ends = new AsyncDisposableStack();
  const calls: string[] = [];
  for (let at = 0; at < callCount; at++) calls.push(await dial(row, firstRtpPort + 2 * at, ends));
  const load = startProgram(loadProgram, [`${warmUpMs}`, `${measureMs}`, ...calls], undefined);
  await load.line('measuring');
  const used = startAccounting([row.pid]);
  const [, , loudPackets, p99Us, maxUs] = (await load.line('result ')).split(' ').map(Number);
  const { subjectSeconds, foreignCores } = used();
  await load.ended;
  return {
    cores: (subjectSeconds * 1_000) / measureMs,
    foreignCores,
    loudShare: loudPackets! / ((callCount * measureMs) / frameMs),
    p99Ms: p99Us! / 1_000,
    maxMs: maxUs! / 1_000,
  };
}

function report(rows: readonly Row[], reference: Row | undefined): string {
  const cells = rows.map(({ load, subject, runs }) => {
    const ratios = runs.map(({ cores }, round) => cores / (reference?.runs[round]?.cores ?? NaN));
    const figure = (name: keyof Run, digits: number): string =>
      spread(
        runs.map((run) => run[name]),
        digits,
      );
    const ratio = reference === undefined || subject === 'Asterisk' ? '' : spread(ratios);
    return [load, subject, figure('cores', 2), ratio, figure('p99Ms', 1)];
  });
  return table([`${callCount} calls that`, 'subject', 'cores', 'CPU ratio', 'p99 late, ms'], cells);
}

export async function runAudio(
  rounds: number,
  measureMs: number,
  progress: Progress,
): Promise<{ text: string; exitCode: number; versions: readonly string[] }> {
  const loadProgram = compiledLoad('rtp-load');
  const hint = installHint('asterisk');
  if (hint !== undefined) progress(`the reference is omitted, because it needs ${hint}`);
  const reference = hint === undefined ? await startAsteriskRow(measureMs) : undefined;
  const rows = [...(reference === undefined ? [] : [reference]), ...(await startPeerRows())];
  for (let round = 1; round <= rounds; round++) {
    for (const row of rows) {
      const run = await measure(row, loadProgram, measureMs);
      row.runs.push(run);
      const figures = Object.entries(run).map(
        ([name, value]: [string, number]) => `${name} ${value.toFixed(3)}`,
      );
      progress(`round ${round}: ${row.subject}, ${row.user}: ${figures.join(', ')}`);
    }
  }
  const failures = rows
    .filter(({ runs }) => runs.some(({ loudShare }) => loudShare < loudShareMin))
    .map(({ subject, load }) => `${subject} has lost audio of the calls that ${load}.`);
  return {
    text: [report(rows, reference), ...failures].join('\n\n'),
    exitCode: failures.length > 0 ? 1 : 0,
    versions: versionsOf(new Set(reference === undefined ? [] : ['asterisk'])),
  };
}
