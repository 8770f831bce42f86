import { isIPv4 } from 'node:net';
import { formatHostPort } from '../../base/network.ts';
import { isLoopback, parseHostPort } from '../../host/config/address.ts';
import type { Config } from '../../host/config/index.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { type Edit, type Files, shipped } from './shipped.ts';
import type { ResolvedHost, Site } from './site.ts';

/* Generates the files of a front end. It listens on the ports of the first host's listeners. */

/** The kinds of listener, in the order of the generated sections. */
const kinds = ['udp', 'sip', 'http', 'sips', 'wss', 'ws', 'https'] as const;
const sipKinds = { udp: 'udp', tcp: 'sip', tls: 'sips', ws: 'ws', wss: 'wss' } as const;

export interface ClientPort {
  readonly kind: (typeof kinds)[number];
  readonly port: number;
  readonly hasProxyProtocol: boolean;
}

/** Returns the ports that clients on other machines use. */
export function clientPorts({ sip, http, gossip }: Config): ClientPort[] {
  const isTrial = isLoopback(gossip.listen.address);
  const listeners = [
    ...sip.listeners
      .filter(({ type }) => type !== 'internal')
      .map((listener) => ({ ...listener, kind: sipKinds[listener.transport] })),
    ...http.listeners.map((listener) => ({
      ...listener,
      kind: listener.tls === undefined ? ('http' as const) : ('https' as const),
    })),
  ];
  const ports = listeners
    .filter(({ address, port }) => port !== 0 && (isTrial || !isLoopback(address)))
    .map(({ kind, port, proxyProtocol }): [string, ClientPort] => [
      `${String(kind === 'udp')} ${port}`,
      { kind, port, hasProxyProtocol: proxyProtocol.length > 0 },
    ]);
  return [...new Map(ports).values()].sort((a, b) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind));
}

/** @throws if the chosen front end cannot serve the site */
export function frontEndFiles(site: Site): Files {
  const { frontEnd, publicAddress } = site.setUp;
  if (frontEnd === undefined) return new Map();
  const { config } = site.hosts[0]!;
  const ports = clientPorts(config);
  const publicPort = parseHostPort(publicAddress ?? '')?.port ?? defaultPorts.sip;
  if (publicPort !== defaultPorts.sip && ports.every(({ port }) => port !== publicPort))
    throw new Error(
      `the file for ${frontEnd} uses SIP port ${defaultPorts.sip}; pass --public without another port`,
    );
  if (frontEnd === 'haproxy') return new Map([['haproxy.cfg', haproxy(site.hosts, ports)]]);
  const addresses = site.hosts.map(({ address }) => address);
  const unfit = addresses.find((address) => !isIPv4(address));
  if (unfit !== undefined)
    throw new Error(
      `the health checks for ${frontEnd} need the IPv4 address of each host, but got ${unfit}; pass that address, or use haproxy`,
    );
  const script = shipped(
    'front-end-health.sh',
    [/(?<=^admin_port=).*/mu, String(config.admin.listen.port)],
    [/(?<=^udp_ports=').*(?=')/mu, udpPorts(ports).join(', ')],
    [/(?<=^tcp_ports=').*(?=')/mu, (usual) => withTcpPorts(usual, ports)],
  );
  const checks: Edit = [/(?<=^ExecStart=\S+ ).*/mu, [frontEnd, ...addresses].join(' ')];
  const text = frontEnd === 'nginx' ? nginx(addresses, ports) : nftables(site, addresses, ports);
  return new Map([
    [`${frontEnd}.conf`, text],
    ['front-end-health.sh', script],
    ['front-end-health.service', shipped('front-end-health.service', checks)],
  ]);
}

function udpPorts(ports: readonly ClientPort[]): number[] {
  const own = ports.filter(({ kind }) => kind === 'udp').map(({ port }) => port);
  return own.length === 0 ? [defaultPorts.sip] : own;
}

/** Adds the TCP ports to a list such as `5060, 8080`. */
function withTcpPorts(list: string, ports: readonly ClientPort[]): string {
  const own = ports.filter(({ kind }) => kind !== 'udp').map(({ port }) => port);
  return [...new Set([...list.split(', ').map(Number), ...own])].sort((a, b) => a - b).join(', ');
}

function sectionName(own: ClientPort, ports: readonly ClientPort[]): string {
  return ports.find(({ kind }) => kind === own.kind) === own ? own.kind : `${own.kind}_${own.port}`;
}

function haproxy(hosts: readonly ResolvedHost[], ports: readonly ClientPort[]): string {
  const checkPort = hosts[0]!.config.admin.listen.port;
  const servers = (host: ResolvedHost, { port, hasProxyProtocol }: ClientPort): string[] =>
    (host.config.processPorts === 'own' ? host.processes : [host.config]).map(({ name, admin }) => {
      // All ports of a worker process have the same offset.
      const offset = admin.listen.port - host.config.admin.listen.port;
      const check = admin.listen.port === checkPort ? '' : ` port ${admin.listen.port}`;
      return `    server ${name} ${formatHostPort(host.address, port + offset)} tcp-ut 5s${check}${hasProxyProtocol ? ' send-proxy-v2' : ''}\n`;
    });
  const sections = ports
    .filter(({ kind }) => kind !== 'udp')
    .map(
      (each) =>
        `\nlisten ${sectionName(each, ports)}\n    bind :${each.port}\n${hosts.flatMap((host) => servers(host, each)).join('')}`,
    );
  return shipped(
    'haproxy.cfg',
    [/(?<=check port )\d+/u, String(checkPort)],
    [/\nlisten sip\n.*/su, sections.join('')],
  );
}

/** The listeners that the shipped `nginx.conf` has a server block for, with the text after `listen`. */
const nginxBlocks = [
  ['udp', defaultPorts.sip, ' udp'],
  ['sip', defaultPorts.sip, ' so_keepalive=on'],
  ['http', defaultPorts.http, ''],
] as const;

function nginx(addresses: readonly string[], ports: readonly ClientPort[]): string {
  const servers = (port: string | number): string =>
    addresses.map((address) => `        server ${address}:${port};\n`).join('');
  const others = ports.filter(
    (own) =>
      own.hasProxyProtocol ||
      !nginxBlocks.some(([kind, port]) => own.kind === kind && own.port === port),
  );
  const replaced = nginxBlocks
    .filter(([kind, port]) =>
      others.some((own) => own.port === port && (own.kind === 'udp') === (kind === 'udp')),
    )
    .map(([, port, rest]): Edit => [
      new RegExp(String.raw`^ *server \{\n *listen ${port}${rest};[^}]*\}\n`, 'mu'),
      '',
    ]);
  const added = others.map(({ kind, port, hasProxyProtocol }) => {
    const isFirstSecure =
      ['sips', 'wss'].includes(kind) && others.find((own) => own.kind === kind)!.port === port;
    const name = isFirstSecure ? kind : `${kind}_${port}`;
    const lines = [
      `listen ${port} ${kind === 'udp' ? 'udp' : 'so_keepalive=on'}`,
      `proxy_timeout ${kind === 'udp' ? '65m' : '13h'}`,
      ...(hasProxyProtocol ? ['proxy_protocol on'] : []),
      `proxy_pass ${name}`,
    ];
    return `    upstream ${name} {\n${servers(port)}    }\n    server {\n${lines.map((text) => `        ${text};\n`).join('')}    }\n`;
  });
  return shipped(
    'nginx.conf',
    [/(?:^ *server [\w.-]+:(\d+);\n)+/gmu, (_, port) => servers(port)],
    ...replaced,
    [/\}\n$/u, `${added.join('')}}\n`],
  );
}

function nftables(site: Site, addresses: readonly string[], ports: readonly ClientPort[]): string {
  const address = parseHostPort(site.setUp.publicAddress ?? '')?.host ?? '';
  if (!isIPv4(address))
    throw new Error('nftables needs the public IPv4 address of the router; pass it with --public');
  const map = addresses.map((each, at) => `${at} : ${each}`).join(', ');
  const udp = udpPorts(ports);
  return shipped(
    'nftables.conf',
    [/(?<=^define public = ).*/mu, address],
    [/(?<=^define peers = ).*/mu, `{ ${addresses.join(', ')} }`],
    [/mod \d+ map \{.*\}/gu, `mod ${addresses.length} map { ${map} }`],
    [/(?<=udp [sd]port )5060/gu, udp.length === 1 ? String(udp[0]) : `{ ${udp.join(', ')} }`],
    [/(?<=tcp dport \{ ).*(?= \})/u, (usual) => withTcpPorts(usual, ports)],
  );
}
