import type { MediaProfile } from '../base/media-profile.ts';
import { dictionaryOf, listOf, textOf, type Dictionary } from './ng-codec.ts';

/*
 * Translates a media profile into rtpengine's flags. The flags of an offer describe the party that receives it. An
 * answer needs none of them, because the engine answers each offer in kind.
 */

interface Transport {
  readonly protocol: string;
  readonly keys: 'none' | 'sdes' | 'dtls';
  readonly hasIce: boolean;
  readonly hasRtcpMux: boolean;
}

const transports: Readonly<Record<MediaProfile, Transport>> = {
  rtp: { protocol: 'RTP/AVP', keys: 'none', hasIce: false, hasRtcpMux: false },
  srtp: { protocol: 'RTP/SAVP', keys: 'sdes', hasIce: false, hasRtcpMux: false },
  webrtc: { protocol: 'UDP/TLS/RTP/SAVPF', keys: 'dtls', hasIce: true, hasRtcpMux: true },
};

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
 * With `port-latching`, a party keeps its port when another fork answers or when its re-INVITE is rejected.
 * `allow-asymmetric-codecs` keeps a codec that the answer gives another payload type (RFC 3264 section 6.1).
 * `strict-source` keeps a third party from injecting media once the engine has learned the party's address.
 */
export function commonFlags(followSource = false): { replace: string[]; flags: string[] } {
  const source = followSource ? 'media-handover' : 'strict-source';
  return {
    replace: ['origin', 'session-connection', 'sdp-version'],
    flags: ['trust-address', 'port-latching', 'allow-asymmetric-codecs', source],
  };
}

/**
 * @param medias the receiver's streams, if it has sent an SDP. A later offer keeps what they have negotiated, because a
 *   phone may differ from its profile, for example by using ICE with plain RTP.
 */
export function offerFlags(
  profile: MediaProfile,
  isV6: boolean,
  medias: readonly Dictionary[],
  followSource: boolean | undefined,
): Dictionary {
  const common = commonFlags(followSource);
  const streams = medias.filter(({ protocol }) => textOf(protocol).includes('RTP/'));
  // A phone may have offered RTP and SRTP as two streams, of which one was rejected.
  const media = streams.find(hasPort) ?? streams[0];
  const { protocol, keys, hasIce, hasRtcpMux } = media ? transportOf(media) : transports[profile];
  const family = textOf(dictionaryOf(listOf(media?.['streams'])[0])['family']);
  return {
    ...common,
    ...keyFlags[keys],
    // A browser rejects a stream without an identifier (RFC 8829 section 5.2.1).
    ...(keys === 'dtls' && { flags: [...common.flags, 'generate-mid'] }),
    'transport-protocol': protocol,
    ICE: hasIce ? 'force' : 'remove',
    'rtcp-mux': hasRtcpMux ? ['require', 'accept'] : ['demux'],
    'address-family': (family === '' ? isV6 : family === 'IPv6') ? 'IP6' : 'IP4',
  };
}

function hasPort({ streams }: Dictionary): boolean {
  return Boolean(dictionaryOf(listOf(streams)[0])['local port']);
}

function transportOf(media: Dictionary): Transport {
  const flags = listOf(media['flags']).map(textOf);
  const protocol = textOf(media['protocol']);
  const keys = flags.includes('DTLS-SRTP') ? 'dtls' : 'sdes';
  return {
    protocol,
    keys: protocol.includes('SAVP') ? keys : 'none',
    hasIce: flags.includes('ICE'),
    hasRtcpMux: flags.includes('rtcp-mux'),
  };
}

/** Returns the profile of the party that has written an SDP. */
export function profileOf(sdp: string): MediaProfile {
  if (!/^m=\S+ [1-9]\S* \S*SAVP/mu.test(sdp)) return 'rtp';
  return /^a=fingerprint:/mu.test(sdp) ? 'webrtc' : 'srtp';
}
