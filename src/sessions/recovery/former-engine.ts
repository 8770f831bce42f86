import { versionOf, withVersionStep, laterStepAt } from '../../proxy/media/sdp-edits.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import { recoveryLimits } from './limits.ts';
import { sessionOf, type MediaParts } from './media-session.ts';
import type { Call, Facts, Task } from './saved-calls.ts';

/*
 * An engine that looks dead or stalled may still relay its calls. A move therefore keeps the former session until both
 * sides have accepted the new one. After a rejection the call returns to it, which loses nothing if the engine is dead.
 */

export function leavingOf({ relayedSdp = '' }: Call, engine: string): Facts['leaving'] {
  return { engine, sdpHash: hash64(relayedSdp) };
}

/**
 * Gives a call its former engine back after a rejected offer, unless an offer of the call itself has moved both sides meanwhile.
 * @returns the offer that returns the server, if that has moved already
 */
export function returnToFormer(call: Call, { cause, step }: Task, parts: MediaParts): Task | null {
  const { leaving, relayedSdp = '' } = call;
  const anchored = cause === 'engine' && step <= 1 ? sessionOf(call, parts) : undefined;
  if (anchored === undefined || leaving?.sdpHash !== hash64(relayedSdp)) return null;
  parts.changes.add(anchored, { engine: leaving.engine });
  return step === 1 && relayedSdp !== '' ? { cause, step: 2, isReturn: true } : null;
}

/**
 * Whether the server has had to return from the latest move. The call was silent meanwhile, so that move is not repeated
 * while the engine only looks dead.
 */
export function hasReturned({ leaving, task }: Call): boolean {
  return Boolean(leaving) && !task;
}

/** Returns the SDP that the server had before a move, with a version above that of the new engine (RFC 3264 section 8). */
export function formerSdpOf({ relayedSdp = '', partySdp = '' }: Call, unixMs: number): string {
  const lead = BigInt(versionOf(partySdp) ?? 0) - BigInt(versionOf(relayedSdp) ?? 0);
  const step = Number(lead) + laterStepAt(unixMs) + recoveryLimits.offersMax;
  return withVersionStep(relayedSdp, Math.max(step, 1));
}

/** Ends a move that both sides have accepted. */
export function releaseFormer(call: Call, parts: MediaParts): void {
  const { calls, engines, releases } = parts;
  const [anchored, former] = [sessionOf(call, parts), engines.named(call.leaving?.engine ?? '')];
  calls.update(call.instance, call.key, { leaving: null });
  if (anchored === undefined || former === undefined) return;
  const { engine, callId, session } = anchored;
  if (former.address !== engine.address || former === engine.twin)
    releases.releaseAt(former, { callId, session }, { isDue: () => true, isDueWithoutQuery: true });
}
