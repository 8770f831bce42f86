import type { Evidence, Suspect, Violation, ViolationKind } from '../evidence.ts';
import type { TrackedCall } from '../workload.ts';

/** The kinds of violation that follow from a physical reason, with the test of whether that reason has struck a suspect. */
export interface Consequence {
  readonly kinds: readonly ViolationKind[];
  covers(suspect: Suspect, evidence: Evidence, violation: Violation): boolean;
}

/** The time after the end of a fault until gossip and probes have reported it to all peers. */
export const noticeMs = 2_000;
/** The time that a peer needs to pass a call event on to the other peers. */
export const passOnMs = 100;
/** The time until a client notices that the host at the other end of its connection has lost power. */
export const resetMs = 3_000;
/** The violations that follow if a request leaves its instance. */
export const ofFailover: readonly ViolationKind[] = [
  'split-conference',
  'answered-twice',
  'bye-missed',
  'left-ringing',
];
/** The time that a message may spend in a real peer on a busy machine. */
const transitMsMax = 300;

/** Whether a peer handled a message of a call in a period. Without insight, any message of the call may have passed it. */
export function hasHandled(
  { insight, rig }: Evidence,
  peer: string,
  { callId }: TrackedCall,
  fromMs: number,
  toMs: number,
): boolean {
  return (
    insight.hasHandled(peer, callId, fromMs, toMs) ??
    rig.journal.exchanges
      .filter((exchange) => exchange.callId === callId)
      .flatMap(({ sent, replies }) => (sent === undefined ? replies : [sent, ...replies]))
      .some(({ atMs }) => fromMs - transitMsMax <= atMs && atMs <= toMs)
  );
}

/** Returns the calls from which a call of a split conference is apart. The last suspect is the call that went astray. */
export function rivalsOf(suspect: Suspect, { suspects = [] }: Violation): TrackedCall[] {
  const rivals = suspect === suspects.at(-1) ? suspects.slice(0, -1) : suspects.slice(-1);
  return rivals.map(({ call }) => call!);
}
