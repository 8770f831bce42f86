import { splitAddress } from './wire.ts';

/** Returns an SDP with one audio stream at an `ip:port`. */
export function sdpAt(endpoint: string, protocol = 'RTP/AVP', version = 1): string {
  const { address, port } = splitAddress(endpoint);
  const session = [
    'v=0',
    `o=- ${port} ${version} IN IP4 ${address}`,
    's=-',
    `c=IN IP4 ${address}`,
    't=0 0',
  ];
  const keys = protocol.includes('TLS')
    ? ['a=fingerprint:sha-256 00', 'a=ice-ufrag:0000', 'a=rtcp-mux']
    : [];
  return [...session, `m=audio ${port} ${protocol} 0`, ...keys, ''].join('\r\n');
}

/** Returns the `ip:port` to which the receiver of an SDP sends its media. */
export function endpointOf(sdp = ''): string | undefined {
  return /^c=IN IP4 (\S+)[^]*^m=audio (\d+)/mu.exec(sdp)?.slice(1).join(':');
}

export function protocolOf(sdp = ''): string | undefined {
  return /^m=audio \d+ (\S+)/mu.exec(sdp)?.[1];
}
