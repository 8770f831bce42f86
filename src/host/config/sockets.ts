import { overlaps, type ListenAddress } from './address.ts';
import { formatPath, valueError, type ConfigError, type KeyPath } from './problem.ts';

/** The keys that define listening sockets. Both `Settings` and `Config` have this shape. */
interface ListenSettings extends Readonly<Record<'gossip' | 'link' | 'admin', ListeningSection>> {
  readonly sip: {
    readonly listeners: readonly (ListenAddress & { readonly transport: string })[];
    readonly internal: ListenAddress;
  };
  readonly http: { readonly listeners: readonly ListenAddress[] };
  readonly instances?: { readonly register: { readonly listen?: ListenAddress } } | undefined;
}

interface ListeningSection {
  readonly listen: ListenAddress;
}

export interface ListeningSocket {
  readonly section: string;
  readonly path: KeyPath;
  readonly listen: ListenAddress;
  readonly transports: readonly ('udp' | 'tcp')[];
}

/** Returns every address on which a peer listens. */
export function listenAddresses(settings: ListenSettings): ListeningSocket[] {
  const { sip, http, gossip, link, admin, instances } = settings;
  const heartbeats = instances?.register.listen;
  const one = (
    path: KeyPath,
    listen: ListenAddress,
    ...transports: ('udp' | 'tcp')[]
  ): ListeningSocket => ({ section: String(path[0]), path, listen, transports });
  return [
    ...sip.listeners.map((listener, at) =>
      one(['sip', 'listeners', at], listener, listener.transport === 'udp' ? 'udp' : 'tcp'),
    ),
    one(['sip', 'internal'], sip.internal, 'udp', 'tcp'),
    ...http.listeners.map((listener, at) => one(['http', 'listeners', at], listener, 'tcp')),
    one(['gossip', 'listen'], gossip.listen, 'udp', 'tcp'),
    one(['link', 'listen'], link.listen, 'tcp'),
    one(['admin', 'listen'], admin.listen, 'tcp'),
    ...(heartbeats === undefined
      ? []
      : [one(['instances', 'register', 'listen'], heartbeats, 'tcp')]),
  ];
}

/** Returns whether two sockets cannot both be bound. */
export function socketsConflict(one: ListeningSocket, other: ListeningSocket): boolean {
  const isOneTransport = one.transports.some((transport) => other.transports.includes(transport));
  return isOneTransport && overlaps(one.listen, other.listen);
}

/** Reports sockets that need the same port, which would otherwise fail only when the peer starts. */
export function portErrors(all: readonly ListeningSocket[]): ConfigError[] {
  return all.flatMap((later, at) => {
    const earlier = all.slice(0, at).find((other) => socketsConflict(other, later));
    if (earlier === undefined) return [];
    return [
      valueError(
        [...later.path, 'port'],
        `${formatPath(later.path)} and ${formatPath(earlier.path)} both use port ${later.listen.port}`,
        'give one of them another port',
      ),
    ];
  });
}

export function noListenerErrors({ http, sip }: ListenSettings): ConfigError[] {
  if (http.listeners.length > 0 || sip.listeners.length > 0) return [];
  return [
    {
      path: [],
      at: 'key',
      message: 'neither sip.listeners nor http.listeners has an entry',
      remedy: 'add one, for example sip: {listeners: [{transport: udp}]}',
    },
  ];
}

export function noAdvertise(section: 'gossip' | 'link', address: string): ConfigError {
  return valueError(
    [section, 'listen', 'address'],
    `other peers cannot connect to the wildcard address ${address}`,
    `add ${section}.advertise: host:port`,
  );
}
