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
 * `strict-source` keeps a third party from injecting media once the engine has learned the party's address.
 */
export const commonFlags = {
  replace: ['origin', 'session-connection', 'sdp-version'],
  flags: ['trust-address', 'port-latching', 'strict-source'],
} as const;

/**
 * @param medias the receiver's streams, if it has sent an SDP. A later offer keeps what they have negotiated, because a
 *   phone may differ from its profile, for example by using ICE with plain RTP.
 */
export function offerFlags(
  profile: MediaProfile,
  isV6: boolean,
  medias: readonly Dictionary[],
): Dictionary {
  const media = medias.find(({ protocol }) => textOf(protocol).includes('RTP/'));
  const { protocol, keys, hasIce, hasRtcpMux } = media ? transportOf(media) : transports[profile];
  const family = textOf(dictionaryOf(listOf(media?.['streams'])[0])['family']);
  return {
    ...commonFlags,
    ...keyFlags[keys],
    // A browser rejects a stream without an identifier (RFC 8829 section 5.2.1).
    ...(keys === 'dtls' && { flags: [...commonFlags.flags, 'generate-mid'] }),
    'transport-protocol': protocol,
    ICE: hasIce ? 'force' : 'remove',
    'rtcp-mux': hasRtcpMux ? ['require', 'accept'] : ['demux'],
    'address-family': (family === '' ? isV6 : family === 'IPv6') ? 'IP6' : 'IP4',
  };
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
