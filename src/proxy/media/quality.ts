import type { Counters } from '../../base/counters.ts';
import { dictionaryOf, listOf, numberOf, textOf, type Dictionary } from './ng-codec.ts';
import { isConfirmed, otherSide, sides, type SessionState, type Side } from './session.ts';

/* Reads the audio quality of a session from the engine's reply to `query`. */

/** The figures are averages of the parties' RTCP reports, and each is that of the worse direction. */
export interface Quality {
  readonly packetLossPercent: number | undefined;
  readonly jitterMs: number | undefined;
  readonly mos: number | undefined;
  /** The party from which the engine has never received audio, or whose packets it has dropped. */
  readonly silent: 'caller' | 'callee' | 'both' | undefined;
}

/** The time after the last SDP that the parties get to start their audio. */
const startSeconds = 5;

/** A party that sends more packets than this is not only sending RTCP. */
const rtcpPerSecondMax = 2;

/** This many packets are 5 s of audio. A few packets are also dropped when keys change. */
const droppedPacketsMax = 250;

export function qualityOf(state: SessionState, unixMs: number): Quality {
  const sources = dictionaryOf(state.reply['SSRC']);
  const streams = sides.flatMap((side) => audioOf(state, side)).flatMap(streamsOf);
  const figures = streams.map((stream) => {
    // rtpengine 12 lists the sources of a stream, with the latest one first.
    const { SSRC = stream['SSRC'] } = dictionaryOf(listOf(stream['ingress SSRCs'])[0]);
    const average = dictionaryOf(dictionaryOf(sources[String(SSRC)])['average MOS']);
    const tenths = numberOf(average['MOS']) ?? 0;
    return {
      packetLossPercent: numberOf(average['packet loss']),
      jitterMs: numberOf(average['jitter']),
      mos: tenths > 0 ? tenths / 10 : undefined,
    };
  });
  const parties = {
    [state.session.callerSide]: 'caller',
    [otherSide[state.session.callerSide]]: 'callee',
  } as const;
  return worstOf([
    ...figures,
    ...silentSides(state, unixMs).map((side) => ({ silent: parties[side] })),
  ]);
}

/** Combines the directions of a session, or the sessions of a call. */
export function worstOf(all: readonly Partial<Quality>[]): Quality {
  const sorted = (figure: Exclude<keyof Quality, 'silent'>): number[] =>
    all.flatMap((it) => it[figure] ?? []).sort((one, other) => one - other);
  const [silent, further] = new Set(all.flatMap((it) => it.silent ?? []));
  return {
    packetLossPercent: sorted('packetLossPercent').at(-1),
    jitterMs: sorted('jitterMs').at(-1),
    mos: sorted('mos')[0],
    silent: further === undefined ? silent : 'both',
  };
}

export function countSilence(state: SessionState, unixMs: number, counters: Counters): void {
  const [side, further] = silentSides(state, unixMs);
  if (side !== undefined) counters.count('media_silent', further === undefined ? side : 'both');
}

/** Returns the number of audio packets that the engine has received from one side. */
export function packetsFrom(state: SessionState, side: Side): number {
  const streams = audioOf(state, side).flatMap(streamsOf);
  return streams.reduce(
    (sum, it) => sum + (numberOf(dictionaryOf(it['stats'])['packets']) ?? 0),
    0,
  );
}

/** What the engine has received at the RTP ports of both sides. */
export interface Reception {
  readonly packets: number;
  readonly lastPacketUnixSeconds: number;
  readonly isEncrypted: boolean;
}

/** Returns undefined if the call is on hold. */
export function receptionOf(state: SessionState): Reception | undefined {
  const audio = sides.flatMap((side) => audioOf(state, side));
  if (!audio.every(isTwoWay)) return undefined;
  const streams = audio.map((media) => streamsOf(media)[0] ?? {});
  const counts = streams.map(({ stats }) => numberOf(dictionaryOf(stats)['packets']) ?? 0);
  return {
    packets: counts.reduce((sum, count) => sum + count, 0),
    lastPacketUnixSeconds: Math.max(...streams.map((it) => numberOf(it['last packet']) ?? 0)),
    isEncrypted: streams.some((it) => 'crypto suite' in it),
  };
}

/** Lists the sides whose audio has not passed the engine, although both have agreed to send and have had the time. */
function silentSides(state: SessionState, unixMs: number): Side[] {
  const audio = sides.flatMap((side) => audioOf(state, side));
  if (!isConfirmed(state) || audio.length < sides.length || !audio.every(isTwoWay)) return [];
  // While audio flows, its last packet gives the time on the engine's own clock.
  const nowSeconds = audio.some(hasCodec)
    ? Math.max(...audio.flatMap(streamsOf).map((it) => numberOf(it['last packet']) ?? 0))
    : unixMs / 1_000;
  const secondsSince = (member: string): number =>
    nowSeconds - (numberOf(state.reply[member]) ?? Infinity);
  if (secondsSince('last signal') < startSeconds) return [];
  const hasSent = (media: Dictionary): boolean => {
    const [stream = {}] = streamsOf(media);
    if (isDropped(stream)) return false;
    const { packets } = dictionaryOf(stream['stats']);
    return hasCodec(media) || (numberOf(packets) ?? 0) > rtcpPerSecondMax * secondsSince('created');
  };
  return sides.filter((side) => !audioOf(state, side).some(hasSent));
}

/**
 * A packet that the engine cannot decrypt counts only as an error. One with an unlisted payload type, such as comfort
 * noise, does no harm, and counts as both an error and a packet. rtpengine 10.5 also counts the drops of
 * `strict-source` in both ways, so with that flag any error may be a drop.
 */
function isDropped({ stats, flags }: Dictionary): boolean {
  const { packets, errors } = dictionaryOf(stats);
  const isStrict = listOf(flags).map(textOf).includes('strict source address');
  const harmlessMax = isStrict ? 0 : (numberOf(packets) ?? 0);
  return (numberOf(errors) ?? 0) > Math.max(droppedPacketsMax, harmlessMax);
}

/**
 * The packet count includes multiplexed RTCP, whereas the engine names a codec only after RTP. It omits the name again
 * if a later offer removes that codec.
 */
function hasCodec({ codec }: Dictionary): boolean {
  return codec !== undefined;
}

/** A rejected stream has no port, and older phones put a call on hold with the address 0.0.0.0 (RFC 3264 section 8.4). */
function isTwoWay(media: Dictionary): boolean {
  const flags = listOf(media['flags']).map(textOf);
  const [stream = {}] = streamsOf(media);
  const isHeld =
    textOf(dictionaryOf(stream['advertised endpoint'])['address']) === '0.0.0.0' &&
    !flags.includes('ICE');
  return flags.includes('send') && flags.includes('recv') && 'local port' in stream && !isHeld;
}

function audioOf({ medias }: SessionState, side: Side): Dictionary[] {
  return medias[side].filter(({ type }) => textOf(type) === 'audio');
}

function streamsOf({ streams }: Dictionary): Dictionary[] {
  return listOf(streams).map(dictionaryOf);
}
