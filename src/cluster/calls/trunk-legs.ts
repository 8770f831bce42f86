import { dialogLimits } from './limits.ts';
import { idLength, legLength, stages } from './legs.ts';

/*
 * The trunks of a tracked call. A trunk leg is an INVITE leg (legs.ts) followed by the name of the trunk from which the
 * INVITE came, or to which it went. A call can have several, because a proxy keeps the Call-ID when it forwards a call
 * from one trunk to another, or tries a second trunk. Unlike INVITE legs, trunk legs remain after the call is answered.
 */

/** Incoming calls come from the carrier, and outgoing calls go to it. */
export type TrunkDirection = 'incoming' | 'outgoing';

/** Names one direction of a trunk, which has its own counts and limits. The name begins like the kind of its legs. */
export function channelOf(trunk: string, direction: TrunkDirection): string {
  return direction[0]! + trunk;
}

export function channelOfLeg(trunkLeg: string): string {
  return trunkLeg[0]! + trunkLeg.slice(legLength);
}

export function splitChannel(channel: string): [trunk: string, direction: TrunkDirection] {
  return [channel.slice(1), channel.startsWith('i') ? 'incoming' : 'outgoing'];
}

/**
 * Returns the channels that a live call occupies. An answered call occupies the trunk that it came from even if its INVITE
 * had left this instance for a while.
 */
export function occupiedChannels(trunkLegs: readonly string[], isAnswered: boolean): string[] {
  const byChannel = Map.groupBy(trunkLegs, channelOfLeg);
  return [...byChannel].flatMap(([channel, legs]) => {
    const isOpen = legs.some((leg) => leg[idLength] === stages.trying);
    const isKept = isAnswered ? channel.startsWith('i') : awaitsCredentials(legs);
    return isOpen || isKept ? channel : [];
  });
}

/** Whether all INVITEs were challenged, so that another one with credentials is due (RFC 3261 section 22.2). */
export function awaitsCredentials(trunkLegs: readonly string[]): boolean {
  return trunkLegs.every((leg) => leg[idLength] === stages.challenged);
}

/**
 * Combines trunk legs, and ends those whose INVITE has failed.
 *
 * @param legs the legs of both states of the call
 */
export function mergeTrunkLegs(trunkLegs: readonly string[], legs: readonly string[]): string[] {
  const failures = [...legs, ...trunkLegs].filter((leg) => leg[idLength]! >= stages.rejected);
  const merged = trunkLegs.map((leg) => {
    // An INVITE that one trunk has rejected may go on to another one.
    const own = failures.filter(
      (other) =>
        other.startsWith(leg.slice(0, idLength)) &&
        ['', leg.slice(legLength)].includes(other.slice(legLength)),
    );
    return [leg, ...own].sort().at(-1)!.slice(0, legLength) + leg.slice(legLength);
  });
  const isOver = (leg: string): number => Number(leg[idLength] !== stages.trying);
  const openFirst = [...new Set(merged)].sort().sort((one, next) => isOver(one) - isOver(next));
  return openFirst.slice(0, dialogLimits.forksMax);
}
