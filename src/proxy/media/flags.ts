import type { MediaOptions } from '../../base/media-profile.ts';
import type { Transport } from './transport.ts';

/* Translates what is known about the two parties into rtpengine's flags. */

/** Members of a command. The members of `flags` are combined, whereas a later set replaces any other member. */
export interface FlagSet {
  readonly flags: readonly string[];
  readonly [member: string]: unknown;
}

/** By default rtpengine offers twelve suites, which fill a datagram and include two without encryption. */
const unwantedSuites = [
  ...['AEAD_AES_256_GCM', 'AEAD_AES_128_GCM'],
  ...['AES_256_CM', 'AES_192_CM', 'F8_128', 'NULL'].flatMap((cipher) => [
    `${cipher}_HMAC_SHA1_80`,
    `${cipher}_HMAC_SHA1_32`,
  ]),
].map((suite) => `no-${suite}`);

const keyFlags = { none: {}, sdes: { DTLS: 'off', SDES: unwantedSuites }, dtls: { SDES: ['off'] } };

/**
 * Returns the flags that describe the sender of an SDP.
 *
 * With `port-latching`, a party keeps its port when another fork answers or when its re-INVITE is rejected.
 * Without `media-handover`, the engine keeps sending to the source that it has learned after the latest SDP.
 */
export function senderFlags({ asymmetric, followSource }: MediaOptions): FlagSet {
  return {
    replace: ['origin', 'session-connection', 'sdp-version'],
    flags: [
      'trust-address',
      'port-latching',
      ...(asymmetric === true ? ['asymmetric'] : []),
      ...(followSource === true ? ['media-handover'] : []),
    ],
  };
}

/**
 * Returns the flags that describe the receiver of an offer. An answer needs none, because the engine answers in kind.
 * @param canBundle whether the engine knows BUNDLE (RFC 9143)
 */
export function receiverFlags(transport: Transport, canBundle: boolean): FlagSet {
  const { protocol, keys, hasIce, hasRtcpMux, isV6 } = transport;
  return {
    ...keyFlags[keys],
    // With optional SRTP, a plain protocol has keys (RFC 8643).
    ...(keys !== 'none' && !protocol.includes('SAVP') && { OSRTP: ['offer'] }),
    ...(canBundle && { bundle: keys === 'dtls' && hasIce ? ['accept', 'offer'] : ['accept'] }),
    // A browser rejects a stream without an identifier (RFC 8829 section 5.2.1).
    flags: keys === 'dtls' ? ['generate-mid'] : [],
    'transport-protocol': protocol,
    ICE: hasIce ? 'force' : 'remove',
    'rtcp-mux': hasRtcpMux ? ['require', 'accept'] : ['demux'],
    'address-family': isV6 ? 'IP6' : 'IP4',
  };
}

export function transcodes(flags: readonly string[] = []): boolean {
  return flags.some((flag) => /transcod|^codec-(?:accept|consume)/u.test(flag));
}

/**
 * Reads `mediaOptions.flags`. `NAME=VALUE` replaces a member of the command. Options for codecs and SRTP become the flag
 * `NAME-VALUE` instead, which adds to the peer's own options. Only offers change codecs.
 */
export function operatorFlags(written: readonly string[] = [], type: 'offer' | 'answer'): FlagSet {
  const all = written
    .map((flag) => flag.replace(/^(codec-\w+|transcode|SDES|OSRTP)=/u, '$1-'))
    .filter((flag) => type === 'offer' || !/^(?:codec-)?(?:transcode|mask)-/u.test(flag));
  const members = all.flatMap((flag) => {
    const [, name, value] = /^([\w-]+)=(.*)/u.exec(flag) ?? [];
    // rtpengine 10.5 ignores `rtcp-mux` unless it is a list.
    return name === undefined ? [] : [[name, name === 'rtcp-mux' ? [value] : value] as const];
  });
  return { ...Object.fromEntries(members), flags: all.filter((flag) => !/^[\w-]+=/u.test(flag)) };
}

export function combined(...sets: readonly FlagSet[]): FlagSet {
  return sets.reduce((all, set) => ({ ...all, ...set, flags: [...all.flags, ...set.flags] }));
}
