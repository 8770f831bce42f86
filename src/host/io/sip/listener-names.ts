import { formatHostPort } from '../../../base/network.ts';
import { isWildcard, parseHostPort } from '../../config/address.ts';
import type { SipListenerConfig } from '../../config/config.ts';
import type { ListenerNames, SipTransport } from '../../../proxy/sip-proxy/arrival.ts';

type ListenerTransport = SipListenerConfig['transport'];

/** The name of each transport in a Via header. */
export const viaTransports: Readonly<Record<ListenerTransport, SipTransport>> = {
  udp: 'UDP',
  tcp: 'TCP',
  tls: 'TLS',
  ws: 'WS',
  wss: 'WSS',
};

/**
 * Returns the transport that clients use to reach a listener. For example, clients of a TCP listener use TLS if a load
 * balancer terminates TLS for it.
 */
export function clientTransport({
  transport,
  advertisedTransport,
}: SipListenerConfig): ListenerTransport {
  return advertisedTransport ?? transport;
}

/**
 * Returns the addresses under which a bound listener appears in Via and Record-Route. A listener on a wildcard address
 * or behind a TLS terminator has no usable address of its own, so only its advertised address is used.
 * @param port the bound port
 * @param publicAddress the sprayer's `host:port`, which internal listeners do not use
 */
export function listenerNames(
  listener: SipListenerConfig,
  port: number,
  publicAddress: string | undefined,
): ListenerNames {
  const { type, transport, address } = listener;
  const bound = formatHostPort(address, port);
  const shown = type === 'internal' ? undefined : publicName(transport, port, publicAddress);
  const advertised = listener.advertise ?? shown ?? bound;
  const isHidden = isWildcard(address) || listener.advertisedTransport !== undefined;
  return {
    type,
    transport: viaTransports[clientTransport(listener)],
    advertised,
    own: isHidden ? advertised : bound,
    isV6: address.includes(':'),
    ...(listener.name === undefined ? {} : { name: listener.name }),
    ...(listener.media === undefined ? {} : { media: listener.media }),
    ...(listener.mediaOptions === undefined ? {} : { mediaOptions: listener.mediaOptions }),
    ...(listener.trunksOnly === true ? { trunksOnly: true } : {}),
  };
}

/** Returns a listener's public name. UDP and TCP use the public port; other transports keep their own port. */
function publicName(
  transport: ListenerTransport,
  port: number,
  publicAddress: string | undefined,
): string | undefined {
  if (publicAddress === undefined || transport === 'udp' || transport === 'tcp') {
    return publicAddress;
  }
  const parsed = parseHostPort(publicAddress);
  return parsed && formatHostPort(parsed.host, port);
}
