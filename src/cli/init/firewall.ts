import { canonicalHost, isLoopback, parseHostPort } from '../../host/config/address.ts';
import { dnsNamesOf, processConfig, type Config } from '../../host/config/index.ts';
import { processLimits } from '../../host/config/limits.ts';
import { audioPortsOf } from '../../host/config/sections/audio.ts';
import { listenAddresses, type ListeningSocket } from '../../host/config/sockets.ts';
import { enginePorts } from './engine-files.ts';
import { type SetUp, floatingAddresses } from './set-up.ts';
import type { ResolvedHost } from './site.ts';

/* Derives the firewall openings of a site from the resolved configuration of its hosts. */

const sources = {
  clients: 'clients',
  servers: 'your servers',
  hosts: 'the other hosts',
  operators: 'operators, Prometheus and health checks',
} as const;

interface Server {
  readonly host: string;
  readonly port: number;
  /** Only a SIP server has a transport. */
  readonly transport?: string;
}

interface Opening {
  readonly source: keyof typeof sources;
  /** A port with its transport, as `5060/udp`, or an IP protocol. */
  readonly port: string;
}

/** Returns what the firewall of a host must let in, with one line for each kind of source. */
export function hostOpenings(host: ResolvedHost, setUp: SetUp): string[] {
  const openings = [
    ...host.processes.flatMap(peerOpenings),
    ...sidecarOpenings(host),
    ...engineOpenings(host, setUp),
    ...(floatingAddresses(setUp).length > 0 ? opened('hosts', ['VRRP (IP protocol 112)']) : []),
  ];
  const lines = [...Map.groupBy(openings, ({ source }) => source)].map(
    ([source, group]) => `to ${sources[source]}: ${portList(group)}`,
  );
  return [...lines, ...workerNote(host.config), ...mediaNote(host), ...audioNote(host)];
}

/** Returns the ports at which the peers of a host reach servers on other machines, with one line for each server. */
export function serverOpenings(host: ResolvedHost): string[] {
  const { instances } = host.config;
  const listed = instances.list.flatMap(({ sip, http }) => [sip, http]);
  const servers = [...upstreamsOf(host.config), ...listed]
    .filter((server) => server !== undefined)
    .filter((server) => !isLoopback(server.host) && !isAt(host, server.host));
  const discovered = dnsNamesOf(instances).map(({ name, type, port, transport, httpPort }) => {
    const ports = [
      ...(port === undefined ? [] : serverPorts({ port, transport })),
      ...(httpPort === undefined ? [] : serverPorts({ port: httpPort })),
      ...(type === 'srv' ? ['the ports of its SRV records'] : []),
    ];
    return `${name}: ${ports.join(', ')}`;
  });
  const byAddress = [...Map.groupBy(servers, (server) => server.host)].map(
    ([address, group]) => `${address}: ${[...new Set(group.flatMap(serverPorts))].join(' ')}`,
  );
  return [...byAddress, ...discovered];
}

function opened(source: Opening['source'], ports: readonly string[]): Opening[] {
  return ports.map((port) => ({ source, port }));
}

function portList(openings: readonly Opening[]): string {
  return [...new Set(openings.map(({ port }) => port))].join(' ');
}

function isAt({ address }: ResolvedHost, other: string): boolean {
  return canonicalHost(address) === canonicalHost(other);
}

/** A SIP server on UDP also gets large requests over TCP (RFC 3261 section 18.1.1). */
function serverPorts({ port, transport }: Omit<Server, 'host'>): string[] {
  return transport === 'udp' ? [`${port}/udp`, `${port}/tcp`] : [`${port}/tcp`];
}

function peerOpenings(config: Config): Opening[] {
  return listenAddresses(config)
    .filter(({ listen }) => !isLoopback(listen.address) && listen.port !== 0)
    .flatMap((socket) =>
      opened(
        sourceOf(socket),
        socket.transports.map((each) => `${socket.listen.port}/${each}`),
      ),
    );
}

function sourceOf({ section, path, listen }: ListeningSocket): Opening['source'] {
  if (section === 'admin') return 'operators';
  if (section === 'gossip' || section === 'link') return 'hosts';
  const isInternal = 'type' in listen && listen.type === 'internal';
  return path[1] === 'listeners' && !isInternal ? 'clients' : 'servers';
}

function upstreamsOf({ application }: Config): Server[] {
  const servers = application.kind === 'upstream' ? [application.sip, application.http] : [];
  return servers.filter((server) => server !== undefined);
}

/** The other peers send directly to a sidecar server when they adopt it from a failed peer. */
function sidecarOpenings(host: ResolvedHost): Opening[] {
  const own = upstreamsOf(host.config).filter((server) => isAt(host, server.host));
  return opened('hosts', own.flatMap(serverPorts));
}

function engineOpenings(host: ResolvedHost, { hasEngines }: SetUp): Opening[] {
  const control = (host.config.media?.engines ?? [])
    .map(({ address }) => parseHostPort(address)!)
    .filter((engine) => isAt(host, engine.host))
    .map(({ port }) => `${port}/udp`);
  const media = hasEngines === true ? [`${enginePorts.media}/udp`] : [];
  return [...opened('hosts', control), ...opened('clients', media), ...opened('servers', media)];
}

/** The number of worker processes is known only on the host. */
function workerNote(config: Config): string[] {
  if (config.processes !== 'auto') return [];
  const first = new Set(peerOpenings(config).map(({ port }) => port));
  const own = peerOpenings(processConfig(config, 2, 2)).filter(({ port }) => !first.has(port));
  return [
    `likewise for the second worker process, and ${processLimits.portStep} higher for each further one: ${portList(own)}`,
  ];
}

/** Only the SIP server's own configuration has its RTP ports. */
function mediaNote(host: ResolvedHost): string[] {
  const { application } = host.config;
  const sip = application.kind === 'upstream' ? application.sip : undefined;
  if (sip === undefined || !(isLoopback(sip.host) || isAt(host, sip.host))) return [];
  return [`to ${mediaSenders(host.config)}: the RTP ports of your SIP server`];
}

/** The module's files are not known here, so it is unknown whether it has audio. */
function audioNote({ config }: ResolvedHost): string[] {
  const { application, sip } = config;
  if (application.kind !== 'embedded' || sip.listeners.length === 0) return [];
  const { portMin, portMax } = audioPortsOf(application.audio);
  const isCertain = application.audio !== undefined || application.module === 'demo';
  return [
    `to ${mediaSenders(config)}${isCertain ? '' : ', if the module uses audio'}: ${portMin}-${portMax}/udp, at the host's own address`,
  ];
}

function mediaSenders({ media }: Config): string {
  return (media?.engines.length ?? 0) > 0 ? 'rtpengine on every host' : 'clients';
}
