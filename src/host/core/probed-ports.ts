import { canonicalHost, isLoopback, isWildcard, parseHostPort } from '../config/address.ts';
import type { ListenAddress } from '../config/address.ts';
import type { Config } from '../config/index.ts';
import { receives } from '../config/sections/floating.ts';
import { parseAddress } from '../../base/network.ts';
import { pathLimits } from '../../observability/diagnostics/paths/limits.ts';
import { nameOfPort, type ProbedPort } from '../../observability/diagnostics/paths/ports.ts';
import type { FloatingPresence } from '../../observability/status/check.ts';

/** What a peer knows about its host. */
export interface Host {
  /** The IP address under which the other peers know the host. It stands for a wildcard address. */
  readonly address: string;
  readonly floating: readonly FloatingPresence[];
  /** Whether this process is not the first one of its peer, which lists the ports that they share. */
  readonly isFurtherWorker: boolean;
  /** Whether the peer serves SIP servers at `sip.internal`. */
  readonly isProxy: boolean;
  /** Whether the sidecar's SIP server is up. A server that is down has a problem of its own. */
  readonly isServerUp: boolean;
}

type Upstream = Extract<Config['application'], { kind: 'upstream' }>;
type Socket = ListenAddress & Pick<ProbedPort, 'role' | 'transport'>;

/** Lists the ports of a peer's host that should respond to a prober with the given IP address. */
export function probedPorts(config: Config, host: Host, prober: string): ProbedPort[] {
  const { sip, http } = config;
  // A listener for the PROXY protocol rejects all sources but its load balancers.
  const open = [...sip.listeners, ...http.listeners]
    .filter((it) => it.proxyProtocol.length === 0)
    .filter(({ isShared }) => isShared !== true || !host.isFurtherWorker);
  const listeners = open.map((listener): Socket => {
    const isUdp = 'transport' in listener && listener.transport === 'udp';
    const { address, port } = listener;
    return { role: 'client', transport: isUdp ? 'udp' : 'tcp', address, port };
  });
  const internal = canonicalHost(parseHostPort(sip.floating?.internal ?? '')?.host ?? '');
  const floating = {
    client: sip.floating?.public.map(canonicalHost) ?? [],
    proxy: host.isFurtherWorker ? [] : [internal],
    server: [],
  };
  const ports = [...listeners, ...serverSockets(config, host)].flatMap((socket): ProbedPort[] => {
    // A probe of an address that every host has would not leave the prober's host.
    const held = host.floating
      .filter(({ isSprayed }) => isSprayed !== true)
      .filter(({ address, isHeld }) => isHeld && receives(socket, address))
      .filter(({ address }) => floating[socket.role].some((it) => it === address));
    const required =
      socket.role === 'proxy' && !host.isFurtherWorker ? requiredAddress(config) : undefined;
    const isRequired = required !== undefined;
    const own =
      required ?? (isWildcard(socket.address) ? host.address : canonicalHost(socket.address));
    const isOwn = receives(socket, own) && !host.floating.some(({ address }) => address === own);
    return [
      // The proxy's socket responds from the host's own address, which the firewall of a prober may not let in.
      ...held.map(({ address }) => ({
        ...{ ...socket, address, isFloating: true },
        isRequired: isRequired && socket.transport === 'tcp',
      })),
      ...(isOwn ? [{ ...socket, address: own, isFloating: false, isRequired }] : []),
    ];
  });
  const isReachable = ({ address, port }: ProbedPort): boolean =>
    port !== 0 && (!isLoopback(address) || isLoopback(prober));
  const distinct = new Map(ports.filter(isReachable).map((port) => [nameOfPort(port), port]));
  return [...distinct.values()].slice(0, pathLimits.portsMax);
}

/** Returns the sidecar's SIP server, if its requests and their responses pass the holder of `sip.floating.internal`. */
function sidecarOf({ application, sip }: Config): Upstream['sip'] {
  const isShared = sip.floating?.internal !== undefined;
  return isShared && application.kind === 'upstream' ? application.sip : undefined;
}

/** Returns the IP address at which the sidecar servers of other hosts must reach `sip.internal`, if there is one. */
function requiredAddress(config: Config): string | undefined {
  const { advertise = '', port } = config.sip.internal;
  const advertised = sidecarOf(config) && parseHostPort(advertise);
  const isDirect = advertised?.port === port && parseAddress(advertised.host) !== undefined;
  return isDirect ? canonicalHost(advertised.host) : undefined;
}

/** The proxy closes a connection from a host without a known server, so TCP is probed only between sidecars. */
function serverSockets(config: Config, { isProxy, isServerUp }: Host): Socket[] {
  if (!isProxy) return [];
  const { address, port } = config.sip.internal;
  const server = sidecarOf(config);
  const transport = (server?.transport ?? 'udp') === 'udp' ? 'udp' : 'tcp';
  const proxy = { role: 'proxy', transport, address, port } as const;
  if (server === undefined || transport !== 'udp' || !isServerUp || !parseAddress(server.host))
    return [proxy];
  return [proxy, { role: 'server', transport, address: server.host, port: server.port }];
}
