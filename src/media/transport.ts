import type { MediaProfile } from '../base/media-profile.ts';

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

const protocols = ['RTP/AVP', 'RTP/AVPF', 'RTP/SAVP', 'RTP/SAVPF'].concat([
  'UDP/TLS/RTP/SAVP',
  'UDP/TLS/RTP/SAVPF',
]);

const profileCodes = { rtp: '0', srtp: '2s', webrtc: '5dim' } as const;

export function transportOfProfile(profile: MediaProfile, isV6: boolean): TransportCode {
  return profileCodes[profile] + (isV6 ? 'v' : '');
}

/** Returns the transport of the first RTP stream that is not rejected, or undefined for an SDP without one, such as T.38. */
export function transportIn(sdp: string): TransportCode | undefined {
  const [head = '', ...streams] = sdp.split(/^(?=m=)/mu);
  const stream = streams.find((it) => /^m=\S+ [1-9]\S* \S*RTP\//u.test(it)) ?? '';
  const protocol = protocols.indexOf(stream.split(' ', 3)[2] ?? '');
  if (protocol < 0) return undefined;
  const text = stream + head;
  const letter = (pattern: RegExp, code: string): string => (pattern.test(text) ? code : '');
  return [
    protocol,
    letter(/^a=fingerprint:/mu, 'd') || letter(/^a=crypto:|^m=\S+ \S+ \S*SAVP/mu, 's'),
    letter(/^a=ice-ufrag:/mu, 'i'),
    letter(/^a=rtcp-mux$/mu, 'm'),
    /^c=IN (\S+)/mu.exec(text)?.[1] === 'IP6' ? 'v' : '',
  ].join('');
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
