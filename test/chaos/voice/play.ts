import assert from 'node:assert/strict';
import { withAudio } from '../../../src/audio/index.ts';
import { simulate } from '../../../src/testing/index.ts';
import { ModuleCluster } from '../../../src/testing/module-cluster.ts';
import { seededRandom } from '../../../src/testing/seeded-random.ts';
import { inject, type VoiceHistory } from './histories.ts';
import { Parties, type Leg } from './parties.ts';
import { VoiceService } from './service.ts';
import { Wiretap } from './wiretap.ts';

const rules = `<user-centric-rules><sip-rules>
  <header name="To" return="request.to.uri.user"><exist/></header>
</sip-rules></user-centric-rules>`;

/** The time within which the callers dial. */
const diallingMs = 3_000;
/** The time after the last fault within which every call has its audio again. A lost request takes 32 s to time out. */
const recoveryMsMax = { single: 12_000, overlapping: 45_000 };
/** The time for which the audio must then last. */
const stableMs = 2_000;
/** The longest silence of a dialogue: the rest of an interrupted entry, and then a timeout. */
const silenceMsMax = 6_000;
/** The time after the last BYE within which all is released. */
const releaseMsMax = 40_000;

export interface VoiceOutcome {
  /** Each line begins with the kind of its violation. */
  readonly violations: readonly string[];
  readonly faults: readonly string[];
  readonly figures: Readonly<Record<string, number>>;
  /** Returns the hops of the calls that the violations name. */
  readonly trace: () => string;
}

const isUp = ({ call }: Leg): boolean => call.state === 'established';
const nameOf = ({ role, call }: Leg): string => `${role} <${call.callId}>`;

export async function playVoice(history: VoiceHistory): Promise<VoiceOutcome> {
  const random = seededRandom(history.options.seed);
  const service = new VoiceService();
  const module = withAudio(() => service.create());
  const cluster = await simulate(module, { rules, ...history.options });
  assert.ok(cluster instanceof ModuleCluster);
  const { trace } = cluster.simulation;
  const wiretap = new Wiretap(cluster);
  const parties = new Parties(cluster, wiretap, random);
  const hops = new EventTarget();
  trace.onHop = () => hops.dispatchEvent(new Event('hop'));
  const acting = Promise.all(history.roles.map((role) => parties.act(role, diallingMs)));
  const [faults] = await Promise.all([
    Promise.all(history.faults.map((fault) => inject(cluster, fault, random, hops))),
    cluster.run(diallingMs),
  ]);
  parties.isCalm = true;

  // A partition counts as several faults (docs/reference/guarantees.md).
  const isSingle = faults.length === 1 && history.faults[0]!.kind !== 'partition';
  const limitMs = recoveryMsMax[isSingle ? 'single' : 'overlapping'];
  const { recoveryMs, silent } = await recovery(cluster, parties, wiretap, limitMs);
  parties.isOver = true;
  const violations: string[] = [];
  // Several faults can destroy both copies of a dialog. Its party finds that out only with a request of its own.
  const isLost = async ({ call }: Leg): Promise<boolean> =>
    !isSingle && (await call.send({ method: 'OPTIONS' })).status === 481;
  const lost = new Set<Leg['call']>();
  for (const [leg, senders] of silent)
    if (await isLost(leg)) lost.add(leg.call);
    else violations.push(`no-audio: ${nameOf(leg)} has the senders [${senders.join()}]`);
  const hungUp = parties.callers.filter((leg) => leg.call.status === 200 && !isUp(leg));
  if (isSingle) violations.push(...hungUp.map((leg) => `hung-up: ${nameOf(leg)}`));

  const ending = parties.legs.filter((it) => parties.callers.includes(it) || lost.has(it.call));
  await Promise.all([acting, ...ending.filter(isOpen).map(({ call }) => call.hangUp())]);
  // An answer may have crossed a CANCEL.
  await Promise.all(parties.callers.filter(isUp).map(({ call }) => call.hangUp()));
  const left = (): string[] => leftovers(parties, wiretap, service);
  for (let waitedMs = 0; waitedMs < releaseMsMax && left().length > 0; waitedMs += 500)
    await cluster.run(500);
  for (const leg of parties.legs.filter(isUp))
    if (await isLost(leg)) await leg.call.hangUp().then(() => lost.add(leg.call));
  const wrong = [...service.entries.difference(parties.keyed)];
  const isSplit = history.faults.some(({ kind }) => kind === 'partition');
  for (const entry of isSplit ? [] : wrong)
    violations.push(`wrong-entry: ${entry} is none of ${[...parties.keyed].join(' ')}`);
  violations.push(...left(), ...mistakes(cluster, parties, wiretap, service));

  const callIds = violations.join().matchAll(/<(\S+)>/gu);
  const named = new Set(Array.from(callIds, ([, callId]) => callId!));
  return {
    violations,
    faults,
    figures: {
      splitEntries: isSplit ? wrong.length : 0,
      answered: parties.callers.filter(({ call }) => call.status === 200).length,
      transfers: parties.legs.length - parties.callers.length,
      entries: service.entries.size,
      hungUp: hungUp.length,
      lost: lost.size,
      recoveryMs: silent.length > 0 ? 0 : recoveryMs,
    },
    trace: () => Array.from(named, (callId) => trace.ofCall(callId)).join('\n\n'),
  };
}

function isOpen({ call }: Leg): boolean {
  return ['calling', 'ringing', 'established'].includes(call.state);
}

/** Waits until all calls have had one sender for a while, and a sound from it. Returns those that have not, with their senders. */
async function recovery(
  cluster: ModuleCluster,
  parties: Parties,
  wiretap: Wiretap,
  limitMs: number,
): Promise<{ recoveryMs: number; silent: [Leg, string[]][] }> {
  const { clock } = cluster.simulation;
  const calmAtMs = clock.nowMs;
  const brokenAtMs = new Map<string, number>();
  const sinceOf = ({ endpoint }: Leg): number => brokenAtMs.get(endpoint) ?? calmAtMs;
  for (;;) {
    await cluster.run(100);
    const legs = parties.legs.filter(isUp);
    for (const { endpoint } of legs)
      if (!wiretap.isConnected(endpoint)) brokenAtMs.set(endpoint, clock.nowMs);
    const hasSpeaker = legs.some((it) => it.role === 'speaker' && wiretap.isConnected(it.endpoint));
    const hears = (leg: Leg): boolean =>
      leg.role === 'speaker' ||
      (leg.role === 'muted' && !hasSpeaker) ||
      wiretap.at(leg.endpoint).soundAtMs > sinceOf(leg) + stableMs / 2;
    const silent = legs.filter(
      (leg) => sinceOf(leg) > Math.min(clock.nowMs - stableMs, calmAtMs + limitMs) || !hears(leg),
    );
    if (silent.length === 0 || clock.nowMs > calmAtMs + limitMs + silenceMsMax)
      return {
        recoveryMs: Math.round(Math.max(calmAtMs, ...legs.map(sinceOf)) - calmAtMs),
        silent: silent.map((leg) => [leg, wiretap.sendersTo(leg.endpoint)]),
      };
  }
}

function leftovers(
  parties: Parties,
  { bound, streamCount }: Wiretap,
  service: VoiceService,
): string[] {
  const runs = [...service.runs].filter(([, process]) => process.isRunning);
  return [
    ...Array.from(bound, (port) => `port-left: ${port}`),
    ...(streamCount > 0 ? [`stream-left: ${streamCount}`] : []),
    ...parties.legs.filter(isOpen).map((leg) => `call-left: ${nameOf(leg)}`),
    ...runs.map(([{ dialog }]) => `dialogue-left: <${dialog.callId}>`),
  ];
}

function* mistakes(
  cluster: ModuleCluster,
  { callers }: Parties,
  wiretap: Wiretap,
  { confirmed, booked }: VoiceService,
): Iterable<string> {
  for (const entry of confirmed.difference(booked)) yield `step-skipped: "${entry}" is not booked`;
  for (const leg of callers)
    if (leg.role === 'speaker' && wiretap.at(leg.endpoint).soundAtMs > 0)
      yield `muted-heard: by ${nameOf(leg)}`;
  for (const { level, instance, message, callId } of cluster.logs)
    if (level === 'error') yield `error-logged: ${instance} <${callId}> ${message}`;
  for (const { name, defects } of cluster.simulation.peers.values())
    for (const defect of defects)
      if (defect instanceof Error) yield `error-logged: ${name} ${defect.stack}`;
}
