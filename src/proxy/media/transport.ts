import type { MediaProfile } from '../../base/media-profile.ts';

/**
 * How a party exchanges RTP, in a form that is short enough for a Record-Route: the index of its protocol, followed by
 * `s` for SDES or `d` for DTLS, `i` for ICE, `m` for rtcp-mux, and `v` for IPv6. A phone may differ from its profile, for
 * example by using ICE with plain RTP.
 */
export type TransportCode = string;

export interface Transport {
  readonly protocol: string;
  readonly keys: 'none' | 'sdes' | 'dtls';
  readonly hasIce: boolean;
  readonly hasRtcpMux: boolean;
  readonly isV6: boolean;
}

/** Stands for the transport of an INVITE without an offer. */
export const noOffer = 'x';

const protocols = 'RTP/AVP RTP/AVPF RTP/SAVP RTP/SAVPF UDP/TLS/RTP/SAVP UDP/TLS/RTP/SAVPF'.split(
  ' ',
);

const profileCodes = { rtp: '0', srtp: '2s', webrtc: '5dim' } as const;

export function transportOfProfile(profile: MediaProfile, isV6: boolean): TransportCode {
  return profileCodes[profile] + (isV6 ? 'v' : '');
}

/** Returns the transport of the first RTP stream that is not rejected, or undefined for an SDP without one, such as T.38. */
export function transportIn(sdp: string): TransportCode | undefined {
  const [head = '', ...streams] = sdp.split(/^(?=m=)/mu);
  const stream = streams.find((it) => /^m=\S+ [1-9]\S* \S*RTP\//u.test(it)) ?? '';
  const text = stream + head;
  const sdes = /^a=crypto:|^m=\S+ \S+ \S*SAVP/mu.test(text) ? 'sdes' : 'none';
  return codeOf({
    protocol: stream.split(' ', 3)[2] ?? '',
    keys: /^a=fingerprint:/mu.test(text) ? 'dtls' : sdes,
    hasIce: /^a=ice-ufrag:/mu.test(text),
    hasRtcpMux: /^a=rtcp-mux$/mu.test(text),
    isV6: /^c=IN (\S+)/mu.exec(text)?.[1] === 'IP6',
  });
}

function codeOf({
  protocol,
  keys,
  hasIce,
  hasRtcpMux,
  isV6,
}: Transport): TransportCode | undefined {
  const letters = [
    { none: '', sdes: 's', dtls: 'd' }[keys],
    hasIce && 'i',
    hasRtcpMux && 'm',
    isV6 && 'v',
  ];
  const index = protocols.indexOf(protocol);
  return index < 0 ? undefined : `${index}${letters.filter(Boolean).join('')}`;
}

export function readTransport(code: TransportCode): Transport {
  const sdes = code.includes('s') ? 'sdes' : 'none';
  return {
    protocol: protocols[Number(code[0])] ?? 'RTP/AVP',
    keys: code.includes('d') ? 'dtls' : sdes,
    hasIce: code.includes('i'),
    hasRtcpMux: code.includes('m'),
    isV6: code.includes('v'),
  };
}

/** Returns the profile of the party that has written an SDP. */
export function profileOf(sdp: string): MediaProfile {
  if (!/^m=\S+ [1-9]\S* \S*SAVP/mu.test(sdp)) return 'rtp';
  return /^a=fingerprint:/mu.test(sdp) ? 'webrtc' : 'srtp';
}
