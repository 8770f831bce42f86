import { isIP, isIPv6 } from 'node:net';
import { z } from 'zod';
import { formatHostPort } from '../../base/network.ts';
import { canonicalHost, isLoopback, isWildcard, parseHostPort } from '../../host/config/address.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { host, hostPort, nameText, network } from '../../host/config/values.ts';

/** A host, which runs one peer. */
export interface Host {
  /** The name of the peer, which also names its folder and certificate. */
  readonly name: string;
  /** The IP address or DNS name at which the other hosts reach this host. */
  readonly address: string;
  /** The address at which clients reach the host's rtpengine, if it is not `address`. */
  readonly media?: MediaAddress | undefined;
}

export interface MediaAddress {
  readonly address: string;
  /** Whether a router translates this address one-to-one to that of the host. Otherwise the host has both. */
  readonly isNat: boolean;
}

export type Protocol = 'sip' | 'http';

/** The layout of a site. If no member is set, the peers run the demo application. */
export interface Servers {
  /** The `host:port` at which a peer reaches the SIP server on its own host. `http` is the same for the HTTP server. */
  readonly sip?: string | undefined;
  readonly http?: string | undefined;
  /** The protocols of the remote servers, if `instances` in `--settings` names the only servers of the site. */
  readonly remote?: readonly Protocol[] | undefined;
  /** Whether `application` in `--settings` names an embedded module. */
  readonly isEmbedded?: boolean | undefined;
}

/** In the address of a server, this host name stands for the address of each host. */
export const ownHost = 'self';

export type FrontEnd = 'haproxy' | 'nftables' | 'nginx';

/** The names that Linux allows for a network interface, without characters that keepalived would interpret. */
export const interfaceName = /^[\w.-]{1,15}$/u;

/** The settings of a site that an option sets. A stored site may have only `publicAddress`. */
interface SiteOptions {
  /** The `host:port` to which clients send SIP requests. */
  readonly publicAddress?: string | undefined;
  /** The floating address for clients, as `address/length`. `floatingInternal` is the same for SIP servers. */
  readonly floating?: string | undefined;
  readonly floatingInternal?: string | undefined;
  /** The IP address at which a sprayer with direct server return spreads the SIP servers' packets over the hosts. */
  readonly sprayerInternal?: string | undefined;
  /** The network interface that gets the floating addresses. */
  readonly interface?: string | undefined;
  readonly frontEnd?: FrontEnd | undefined;
  /** Whether each host runs rtpengine. */
  readonly hasEngines?: boolean | undefined;
}

/** The description of a cluster that `sailring init` saves for its next run. */
export interface SetUp extends SiteOptions {
  readonly servers: Servers;
  readonly hosts: readonly Host[];
  /**
   * Whether the admin servers listen on the network, for health checks and Prometheus. The value is saved, so that
   * adding or removing a host does not change it. A stored site that lacks it uses loopback.
   */
  readonly isAdminOpen?: boolean | undefined;
  /** The keys of the generated lists that `--settings` changes, such as `sip.listeners`. */
  readonly appliedSettings?: readonly string[] | undefined;
}

/**
 * The cluster description given on the command line. For an omitted option, the value that the previous `sailring init`
 * saved is kept.
 */
export interface RequestedSetUp extends SiteOptions {
  readonly servers?: Servers | undefined;
  readonly hosts: readonly Host[];
  /** The names of the hosts to remove. */
  readonly removed: readonly string[];
  /** The media addresses by host name. */
  readonly mediaAddresses: ReadonlyMap<string, MediaAddress>;
}

const setUp: z.ZodType<SetUp> = z.strictObject({
  publicAddress: hostPort.optional(),
  floating: network.optional(),
  floatingInternal: network.optional(),
  sprayerInternal: host.optional(),
  interface: z.string().regex(interfaceName).optional(),
  frontEnd: z.enum(['haproxy', 'nftables', 'nginx']).optional(),
  servers: z.strictObject({
    sip: hostPort.optional(),
    http: hostPort.optional(),
    remote: z.array(z.enum(['sip', 'http'])).optional(),
    isEmbedded: z.boolean().optional(),
  }),
  hosts: z.array(
    z.strictObject({
      name: nameText,
      address: host,
      media: z.strictObject({ address: host, isNat: z.boolean() }).optional(),
    }),
  ),
  hasEngines: z.boolean().optional(),
  isAdminOpen: z.boolean().optional(),
  appliedSettings: z.array(z.string()).optional(),
});

/** A stored site may have these members, whose choices are the peers' defaults. */
const ignoredMembers = new Set(['hasBans', 'hasShortWaits', 'sendsFromInternal', 'prefersRsa']);

/** Parses the output of {@link serializeSetUp}, and throws on any other text. */
export function parseSetUp(text: string): SetUp {
  const stored: unknown = JSON.parse(text.trimStart(), (name, value: unknown) =>
    ignoredMembers.has(name) ? undefined : value,
  );
  const { data, error } = setUp.safeParse(stored);
  if (error === undefined) return data;
  throw new Error(
    error.issues.map(({ path, message }) => [...path, message].join(': ')).join(', '),
  );
}

export function serializeSetUp(known: SetUp): string {
  return `${JSON.stringify(known, undefined, 2)}\n`;
}

/** The name of the CA's folder, which is next to the hosts' folders. */
export const authorityFolder = 'authority';

/** Returns whether `--settings` names the servers, and no option does. */
export function isFromSettings({ remote, isEmbedded }: Servers): boolean {
  return remote !== undefined || isEmbedded === true;
}

/** Returns whether the set-up runs the demo application, which serves both protocols. */
export function isDemo({ servers }: SetUp): boolean {
  return servers.sip === undefined && servers.http === undefined && !isFromSettings(servers);
}

/**
 * Returns whether a stored site has the first format. It has no generated files for systemd, Prometheus or a front end, so files
 * with those names may be the operator's own.
 */
export function mayHaveOwnDeployFiles({ isAdminOpen }: SetUp): boolean {
  return isAdminOpen === undefined;
}

/** Returns whether the peers have listeners for a protocol. */
export function serves(setUp: SetUp, protocol: Protocol): boolean {
  const { servers } = setUp;
  if (isDemo(setUp) || servers.isEmbedded === true) return true;
  return servers.remote?.includes(protocol) ?? servers[protocol] !== undefined;
}

/** Returns whether a host is a machine of its own, and not a loopback address for a trial. */
export function isRemote({ address }: Host): boolean {
  return !isLoopback(address);
}

/** Returns the floating addresses as `address/length`. */
export function floatingAddresses({ floating, floatingInternal }: SiteOptions): string[] {
  return [floating, floatingInternal].filter((address) => address !== undefined);
}

/** Returns the IP address at which the SIP servers reach any living peer. */
export function sharedInternal({
  floatingInternal,
  sprayerInternal,
}: SiteOptions): string | undefined {
  return floatingInternal === undefined ? sprayerInternal : withoutLength(floatingInternal);
}

export function withoutLength(floatingAddress: string): string {
  return floatingAddress.split('/')[0]!;
}

/**
 * Merges the command line into the saved set-up.
 *
 * @param isOverwriting whether saved values may change
 * @throws if a required value is missing or conflicts with a saved one
 */
export function extendSetUp(
  known: SetUp | undefined,
  requested: RequestedSetUp,
  isOverwriting: boolean,
): SetUp {
  const servers = requested.servers ?? known?.servers;
  if (servers === undefined)
    throw new Error(
      'no application server given; add --sip-server or --http-server for a server on each host, --settings with instances.list for remote servers, or --demo to try Sailring',
    );
  const options = mergedOptions(known ?? {}, requested);
  const hosts = mergedHosts(known?.hosts ?? [], requested);
  const isAdminOpen =
    needsOpenAdmin(options) || (known === undefined ? hosts.length > 1 : known.isAdminOpen);
  const extended: SetUp = { ...options, servers, hosts, isAdminOpen };
  requirePublicAddress(extended);
  if (known !== undefined && !isOverwriting) rejectChanges(known, extended);
  rejectDuplicates(hosts);
  checkFloating(extended);
  checkSprayerInternal(extended);
  checkEngines(extended);
  return extended;
}

function needsOpenAdmin(options: SiteOptions): boolean {
  return options.frontEnd !== undefined || floatingAddresses(options).length > 0;
}

function mergedOptions(known: SiteOptions, requested: SiteOptions): SiteOptions {
  const merged = <Key extends keyof SiteOptions>(key: Key): SiteOptions[Key] =>
    requested[key] ?? known[key];
  const floating = merged('floating');
  const floatingSip = floating && formatHostPort(withoutLength(floating), defaultPorts.sip);
  // A public address that only repeats the old floating address follows the new one.
  const wasFloating =
    parseHostPort(known.publicAddress ?? '')?.host === withoutLength(known.floating ?? '');
  return {
    publicAddress:
      requested.publicAddress ??
      (wasFloating && floating !== known.floating ? undefined : known.publicAddress) ??
      floatingSip,
    floating,
    floatingInternal: merged('floatingInternal'),
    sprayerInternal: merged('sprayerInternal'),
    interface: merged('interface'),
    frontEnd: merged('frontEnd'),
    hasEngines: merged('hasEngines'),
  };
}

function mergedHosts(known: readonly Host[], requested: RequestedSetUp): Host[] {
  rejectDuplicates(requested.hosts);
  const hosts = new Map([...known, ...requested.hosts].map((each) => [each.name, each]));
  for (const name of new Set(requested.removed)) {
    if (requested.hosts.some((each) => each.name === name))
      throw new Error(`${name} cannot be added and removed at once; run two commands`);
    if (!hosts.delete(name))
      throw new Error(
        `cannot remove unknown host "${name}"; the hosts are ${known.map((each) => each.name).join(', ')}`,
      );
  }
  if (hosts.size === 0)
    throw new Error('cannot remove the last host; to retire the cluster, delete the output folder');
  const unknown = [...requested.mediaAddresses.keys()].find((name) => !hosts.has(name));
  if (unknown !== undefined)
    throw new Error(
      `cannot set the media address of unknown host "${unknown}"; the hosts are ${[...hosts.keys()].join(', ')}`,
    );
  return [...hosts.values()].map((each) => ({
    ...each,
    media:
      requested.mediaAddresses.get(each.name) ??
      known.find(({ name }) => name === each.name)?.media,
  }));
}

function checkEngines(setUp: SetUp): void {
  if (setUp.hasEngines !== true) return;
  if (!serves(setUp, 'sip'))
    throw new Error(
      '--rtpengine relays the media of SIP calls; add --sip-server, or a SIP server to instances.list',
    );
  const used = new Set(floatingAddresses(setUp).map(withoutLength).map(canonicalHost));
  for (const { name, address, media } of setUp.hosts) {
    const outside = canonicalHost(media?.address ?? address);
    const unfit = [address, outside].find((each) => isIP(each) === 0 || /^[0.:]+$/u.test(each));
    if (unfit !== undefined)
      throw new Error(`rtpengine cannot use ${unfit}; give an IP address of ${name}`);
    if (used.has(outside))
      throw new Error(
        `the media address ${outside} of ${name} is a floating address or belongs to another host; give each host its own`,
      );
    used.add(outside);
  }
}

/** Checks what keepalived needs: VRRP carries the addresses of one family, between hosts with known IP addresses. */
function checkFloating(setUp: SetUp): void {
  const floating = floatingAddresses(setUp).map(withoutLength);
  if (floating.length === 0) return;
  const all = [...floating, ...setUp.hosts.map(({ address }) => address)];
  const unfit = all.find((address) => isIP(address) !== isIP(floating[0]!) || isLoopback(address));
  if (unfit !== undefined)
    throw new Error(
      `keepalived cannot use ${unfit}; give all hosts and floating addresses as IP addresses of one family, and not on loopback`,
    );
  const repeated = all.map(canonicalHost).find((address, at, list) => list.indexOf(address) < at);
  if (repeated !== undefined)
    throw new Error(
      `${repeated} is used twice; a floating address must be an unused address of the hosts' network`,
    );
  if (setUp.floatingInternal !== undefined) checkFloatingInternal(setUp.servers);
}

function checkFloatingInternal({ sip, remote }: Servers): void {
  if (remote?.includes('sip')) return;
  if (remote !== undefined)
    throw new Error(
      '--floating-internal is the outbound proxy of SIP servers, but instances in --settings has none; add a server with a sip address',
    );
  const server = parseHostPort(sip ?? '');
  if (server === undefined || isLoopback(server.host))
    throw new Error(
      `--floating-internal needs a SIP server that listens on the address of its host; pass --sip-server ${ownHost}:${server?.port ?? 5_062}`,
    );
}

function checkSprayerInternal({
  sprayerInternal: shared,
  floatingInternal,
  servers,
  hosts,
}: SetUp): void {
  if (shared === undefined) return;
  if (floatingInternal !== undefined)
    throw new Error(
      '--sprayer-internal and --floating-internal both name the outbound proxy; pass only one',
    );
  if (!servers.remote?.includes('sip'))
    throw new Error(
      '--sprayer-internal is only for remote SIP servers, because the packets of a sidecar server would never leave its host; omit it',
    );
  const conflicts = ({ address }: Host): boolean =>
    isIPv6(address) !== isIPv6(shared) || canonicalHost(address) === canonicalHost(shared);
  if (isLoopback(shared) || isWildcard(shared) || hosts.some(conflicts))
    throw new Error(
      `--sprayer-internal cannot use ${shared}; give a virtual address of the sprayer, in the address family of the hosts`,
    );
}

function requirePublicAddress(setUp: SetUp): void {
  if (setUp.publicAddress === undefined && serves(setUp, 'sip'))
    throw new Error(
      'add --public with the address that SIP clients use: the load balancer in front of the hosts, or a DNS name for all hosts; or add --floating',
    );
}

function rejectChanges(known: SetUp, extended: SetUp): void {
  const changes = [
    [known.publicAddress, extended.publicAddress],
    [known.servers.sip, extended.servers.sip],
    [known.servers.http, extended.servers.http],
    [known, extended].map(({ servers }) =>
      isFromSettings(servers) ? 'the servers of --settings' : '--demo',
    ),
    [known.floating, extended.floating],
    [known.floatingInternal, extended.floatingInternal],
    [known.sprayerInternal, extended.sprayerInternal],
    ...known.hosts.map(({ name, address }) => [
      address,
      extended.hosts.find((each) => each.name === name)?.address ?? address,
    ]),
  ];
  const change = changes.find(([old, wanted]) => old !== wanted);
  if (change === undefined) return;
  const [old = 'nothing', wanted = 'nothing'] = change;
  throw new Error(
    `the existing cluster has ${old}, but you passed ${wanted}; add --overwrite to regenerate all its configuration files`,
  );
}

/** Rejects duplicate names and addresses. Names are compared without case, because some file systems ignore it. */
function rejectDuplicates(hosts: readonly Host[]): void {
  for (const [at, { name, address }] of hosts.entries()) {
    const other = hosts
      .slice(0, at)
      .find((each) => each.name.toLowerCase() === name.toLowerCase() || each.address === address);
    if (other !== undefined)
      throw new Error(
        `${other.name}=${other.address} and ${name}=${address} conflict; give each host a unique name and address`,
      );
  }
}
