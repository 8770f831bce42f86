import type { Evidence, Suspect, Violation, ViolationKind } from './evidence.ts';
import type { TrackedCall } from './workload.ts';

/** A loss that the design accepts. */
export interface Exception {
  readonly name: string;
  readonly kinds: readonly ViolationKind[];
  covers(suspect: Suspect, evidence: Evidence, violation: Violation): boolean;
}

/** The time after the end of a fault until gossip and probes have reported it to all peers. */
export const noticeMs = 2_000;
/** The time that a peer needs to pass a call event on to the other peers. */
export const passOnMs = 100;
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
