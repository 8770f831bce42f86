import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { mergeLeases, type Lease } from './lease.ts';
import { idLength, legLength, stages, type Stage } from './legs.ts';
import { dialogLimits } from './limits.ts';
import { awaitsCredentials, mergeTrunkLegs } from './trunk-legs.ts';

/*
 * The state of one call, which comprises all INVITE transactions and dialogs with the same Call-ID at one instance.
 *
 * Different peers see different messages of a call, in any order and some of them twice. Each message therefore only
 * advances one leg, which is an INVITE or a dialog, and two states merge by taking the later stage of each leg.
 */

/** A call as the shared table stores it. A message that does not show a member leaves it empty or 0. */
export type Call = readonly [
  /** The legs in sorted order; see legs.ts. */
  legs: string,
  /** The digest of the routing key that a rule or plug-in gave the call. */
  digest: KeyDigest,
  /** The Call-ID, truncated if it is very long. It lets an operator find a call that delays a drain. */
  callId: string,
  beganUnixMs: number,
  /** Changes when a message restarts the lifetime of the call. */
  refreshedUnixMs: number,
  /** 1 if the instance has forwarded the INVITE as a proxy, so that the call does not terminate there. */
  isProxied: 0 | 1,
  /**
   * The time of the initial INVITE that gave the call its routing key. The latest one wins, because a redirected call
   * keeps its Call-ID (RFC 3261 section 8.1.3.4). It is 0 for a re-INVITE, which only supplies a missing routing key.
   */
  keyedUnixMs: number,
  /** The INVITEs that came from a trunk or went to one; see trunk-legs.ts. It is omitted or empty if there are none. */
  trunkLegs?: readonly string[],
  /** Present until the call has ended. */
  lease?: Lease,
];

/** The position of each member of a {@link Call}. Released peers exchange the array, so no position may change. */
export const at = {
  legs: 0,
  digest: 1,
  callId: 2,
  beganUnixMs: 3,
  refreshedUnixMs: 4,
  isProxied: 5,
  keyedUnixMs: 6,
  trunkLegs: 7,
  lease: 8,
} as const;

/**
 * An INVITE without a response expires with the caller's Timer B (RFC 3261 section 17.1.1.2). A cancelled one expires
 * after the same time (section 9.1), and so does a 2xx without an ACK (section 13.3.1.4).
 */
const lifetimesMs: Readonly<Record<string, number>> = {
  [stages.trying]: transactionLimits.timeoutMs,
  [stages.ringing]: dialogLimits.earlyMs,
  [stages.cancelled]: transactionLimits.timeoutMs,
  [stages.presumed]: dialogLimits.confirmedMs,
  [stages.rejected]: 0,
  [stages.answered]: transactionLimits.timeoutMs,
  [stages.confirmed]: dialogLimits.confirmedMs,
  [stages.ended]: 0,
  [stages.challenged]: 0,
};

const noTrunkLegs: readonly string[] = [];

/** Returns a state that contributes nothing but legs. */
export function withLegs(legs: string): Call {
  return [legs, noDigest, '', 0, 0, 0, 0];
}

/** Adds a lease to a state that has no trunk legs. */
export function withLease(call: Call, lease: Lease): Call {
  const [legs, digest, callId, beganMs, refreshedMs, isProxied, keyedMs] = call;
  return [legs, digest, callId, beganMs, refreshedMs, isProxied, keyedMs, noTrunkLegs, lease];
}

export function hasTrunk(call: Call | undefined): boolean {
  return (call?.[at.trunkLegs] ?? noTrunkLegs).length > 0;
}

/** Returns the `dialogOf` each dialog that has not ended. */
export function liveDialogsOf([legs]: Call): string[] {
  const live = split(legs).filter((leg) => leg.startsWith('d') && leg[idLength] !== stages.ended);
  return live.map((leg) => leg.slice(1, idLength));
}

/** Returns the `inviteOf` each incoming INVITE that has had no response. */
export function silentInvitesOf([legs]: Call): string[] {
  const silent = split(legs).filter(
    (leg) => leg.startsWith('i') && leg[idLength] === stages.trying,
  );
  return silent.map((leg) => leg.slice(1, idLength));
}

export function isAnswered([legs]: Call): boolean {
  return legs.startsWith('d');
}

/** Returns the stage of the leg that `leg` names, or undefined if the call has no such leg. */
export function stageOf([legs]: Call, leg: string): string | undefined {
  const id = leg.slice(0, idLength);
  for (let start = 0; start < legs.length; start += legLength)
    if (legs.startsWith(id, start)) return legs[start + idLength];
  return undefined;
}

/** Returns the legs of a call, each moved to a final stage or from `answered` to `confirmed`. */
export function advanced([legs]: Call, to: 'over' | 'confirmed'): string {
  const stageFor = (leg: string): Stage => {
    if (to === 'confirmed') return stages.confirmed;
    return leg.startsWith('d') ? stages.ended : stages.rejected;
  };
  return split(legs)
    .map((leg) => leg.slice(0, idLength) + stageFor(leg))
    .join('');
}

/**
 * Returns the time for which a call lasts without a further message, which is 0 if it has ended. Only the legs of the
 * first kind count. An instance that forks an incoming INVITE thus ends the call by rejecting it, even if a fork never
 * responds. A challenged call stays on its trunk for a moment, so that no other call takes its place.
 */
export function lifeMsOf(call: Call): number {
  const legs = call[at.legs];
  let lifeMs = 0;
  for (let start = 0; start < legs.length && legs[start] === legs[0]; start += legLength)
    lifeMs = Math.max(lifeMs, lifetimesMs[legs[start + idLength]!]!);
  if (lifeMs > 0 || !hasTrunk(call) || isAnswered(call)) return lifeMs;
  return awaitsCredentials(call[at.trunkLegs]!) ? dialogLimits.trunkChallengeMs : 0;
}

export function mergeCalls(known: Call, other: Call): Call {
  const isKnownKeyLater =
    known[at.keyedUnixMs] === other[at.keyedUnixMs]
      ? known[at.digest] > other[at.digest]
      : known[at.keyedUnixMs] > other[at.keyedUnixMs];
  const merged: [...Call] = [
    mergeLegs(known[at.legs], other[at.legs]),
    isKnownKeyLater ? known[at.digest] : other[at.digest],
    known[at.callId] > other[at.callId] ? known[at.callId] : other[at.callId],
    Math.min(
      known[at.beganUnixMs] || other[at.beganUnixMs],
      other[at.beganUnixMs] || known[at.beganUnixMs],
    ),
    Math.max(known[at.refreshedUnixMs], other[at.refreshedUnixMs]),
    known[at.isProxied] || other[at.isProxied],
    Math.max(known[at.keyedUnixMs], other[at.keyedUnixMs]),
  ];
  if (known[at.trunkLegs] !== undefined || other[at.trunkLegs] !== undefined)
    merged[at.trunkLegs] = trunkLegsOf(known, other);
  addLease(merged, mergeLeases(known[at.lease], other[at.lease]));
  return merged.every((member, index) => member === known[index]) ? known : merged;
}

/** The tombstone of an answered call needs no lease. */
function addLease(call: [...Call], lease: Lease | undefined): void {
  if (lease !== undefined && !(isAnswered(call) && lifeMsOf(call) === 0)) call[at.lease] = lease;
}

function trunkLegsOf(known: Call, other: Call): readonly string[] {
  const before = known[at.trunkLegs] ?? noTrunkLegs;
  if (!hasTrunk(known) && !hasTrunk(other)) return before;
  const merged = mergeTrunkLegs(
    [...before, ...(other[at.trunkLegs] ?? [])],
    split(known[at.legs] + other[at.legs]),
  );
  return merged.join() === before.join() ? before : merged;
}

/** Once a call has a dialog, its INVITEs no longer matter, so that re-INVITEs leave no trace. */
function mergeLegs(known: string, other: string): string {
  const [isKnownAnswered, isOtherAnswered] = [known.startsWith('d'), other.startsWith('d')];
  if (isKnownAnswered !== isOtherAnswered) return isKnownAnswered ? known : other;
  const isOneLeg = known.length === legLength && other.length === legLength;
  if (isOneLeg && known.startsWith(other.slice(0, idLength)))
    return known.charCodeAt(idLength) >= other.charCodeAt(idLength) ? known : other;
  const sorted = [...split(known), ...split(other)].sort();
  const legs = sorted.filter(
    (leg, index) => !sorted[index + 1]?.startsWith(leg.slice(0, idLength)),
  );
  const isOver = (leg: string): number => Number(lifetimesMs[leg[idLength]!] === 0);
  const kept = legs.toSorted((one, next) => isOver(one) - isOver(next));
  return kept.slice(0, dialogLimits.forksMax).sort().join('');
}

function split(legs: string): string[] {
  return legs.length === legLength ? [legs] : (legs.match(/.{15}/g) ?? []);
}
