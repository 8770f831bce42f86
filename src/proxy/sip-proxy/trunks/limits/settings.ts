import type { TrunkDirection } from '../../../../cluster/calls/trunk-legs.ts';

export type LimitName = 'callsMax' | 'callsPerSecond';

/** The limits of one direction of a trunk. */
export interface ChannelLimits extends Readonly<Partial<Record<LimitName, number>>> {
  readonly status?: number;
  /** `recovery/duration/` enforces it. */
  readonly callDurationMs?: number;
}

/** The `limits` of a trunk. `config/sections/trunk-limits.ts` describes the keys. */
export type TrunkLimitSettings = ChannelLimits &
  Readonly<Partial<Record<TrunkDirection | 'total', ChannelLimits>>>;

export interface LimitedTrunk {
  readonly name: string;
  readonly limits?: TrunkLimitSettings;
}

/** Returns the limits of one direction while the other one has no calls. */
export function limitsOf(
  trunk: LimitedTrunk | undefined,
  direction: TrunkDirection,
): ChannelLimits {
  const limits = { ...trunk?.limits, ...trunk?.limits?.[direction] };
  const totalMax = trunk?.limits?.total?.callsMax;
  return totalMax === undefined
    ? limits
    : { ...limits, callsMax: Math.min(totalMax, limits.callsMax ?? Infinity) };
}

export function countsCalls({ limits }: LimitedTrunk): boolean {
  if (limits === undefined) return false;
  return [limits, limits.incoming, limits.outgoing, limits.total].some(
    (it) => (it?.callsMax ?? it?.callsPerSecond) !== undefined,
  );
}

export function hasCallDuration({ limits }: LimitedTrunk): boolean {
  return (
    (limits?.callDurationMs ??
      limits?.incoming?.callDurationMs ??
      limits?.outgoing?.callDurationMs) !== undefined
  );
}

export const otherDirection = { incoming: 'outgoing', outgoing: 'incoming' } as const;

/** The usage of one direction of a trunk, as `status`, the metrics and `explain` show it. */
export interface TrunkUsage extends Readonly<Partial<Record<LimitName, number>>> {
  /** The ringing and answered calls in the whole cluster. */
  readonly calls: number;
  /** The calls that this process has rejected as the trunk's coordinator. */
  readonly rejected: Readonly<Record<LimitName, number>>;
}

/**
 * The reason why a call may exceed the limits of its trunk.
 *
 * - `exempt`: It dials an emergency number to which no limit applies.
 * - `extra`: It dials an emergency number that may be an extension, so the coordinator allows only `extraCallsMax` more.
 * - `marked`: A header claims an emergency, so the ingress peer allows only `extraCallsMax` more, and only at a low rate.
 */
export type Urgency = 'exempt' | 'extra' | 'marked';

/** An initial INVITE on a trunk with limits. */
export interface NewCall {
  readonly trunk: LimitedTrunk;
  readonly direction: TrunkDirection;
  /** The `callName` of the Call-ID. */
  readonly call: string;
  /** A hash that is equal for the retransmissions of the INVITE. */
  readonly invite: string;
  readonly urgency: Urgency | undefined;
}

/** Enforces the limits of all trunks; see limiter.ts. */
export interface TrunkAdmission {
  /** @param done called once, possibly synchronously, with the limit that rejects the call, or when the call may be sent */
  admit(call: NewCall, done: (exceeded: LimitName | undefined) => void): void;
  /** Keeps the place of an admitted call that has not been sent yet. */
  renew(call: NewCall): void;
  usageOf(trunk: LimitedTrunk, direction: TrunkDirection): TrunkUsage;
}
