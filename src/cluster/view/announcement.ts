import type { Extent, Health } from '../../base/health.ts';
import { defaultPool } from '../../base/pool.ts';
import type { SessionKeeper } from '../../base/session-keeper.ts';
import { oldestLevel } from '../features.ts';
import { gossipLimits } from '../../protocol/gossip/limits.ts';
import { tagsBytes, type Member, type Tags } from '../../protocol/gossip/index.ts';

/** The life-cycle state of an instance, as its peer announces it by gossip. */
export type InstanceStatus = 'joining' | 'ready' | 'draining' | 'disabled';

/** The web server of a sidecar peer, as other peers must connect to it. */
export interface WebServer {
  /** The `host:port`, in lower case. */
  readonly address: string;
  readonly protocol: 'http1' | 'http2';
  readonly isTls: boolean;
}

/** The facts that a peer publishes about itself in its gossip tags. */
export interface Announcement {
  /** The highest cluster protocol level that the peer's version supports. */
  readonly level: number;
  /** The process start time in seconds since 1970. It is higher after a restart. */
  readonly epoch: number;
  readonly status: InstanceStatus;
  /**
   * Set if the peer is an additional worker process, that is, any worker but the first. The workers share one instance,
   * and that instance has the name of the first worker; see {@link instanceNameOf}.
   */
  readonly isFurtherWorker?: true;
  /** Set if the instance's name shows an address or a host name, so that stamps must conceal it. */
  readonly hasDerivedName?: true;
  /** Set while the peer stops and leaves its servers to the other peers; see `core/handover.ts`. */
  readonly isHandingOver?: true;
  readonly weight: number;
  /**
   * The fraction of its weight that the instance has during ramp-up (slow start), between 0 and 1; omitted at full
   * weight.
   */
  readonly share?: number;
  /** The `host:port` of the peer's link server. */
  readonly link: string;
  readonly sipInternal: string;
  readonly sipTransport: 'UDP' | 'TCP' | 'TLS';
  /** The `host:port` of each of the instance's SIP servers, in lower case; empty for an embedded module. */
  readonly applications: readonly string[];
  /** Omitted if the instance keeps no sessions. */
  readonly sessions?: SessionKeeper | undefined;
  /** Omitted if the instance has no web server that works without its peer. */
  readonly webServer?: WebServer | undefined;
  /** The suffix of the application's session IDs ({@link isJvmRoute}); omitted if they have none. */
  readonly jvmRoute?: string;
  /** The health of the instance's application; omitted while it is `up`. */
  readonly health?: Exclude<Health, 'up'>;
  readonly extent?: Extent;
  /** Set while all requests for the instance's HTTP server fail over, so that its connections must move too. */
  readonly isHttpDown?: true;
  /** The instance's pool; omitted for the default pool. */
  readonly pool?: string;
  /** Set if the peer's rules select pools. It changes only how the status is encoded; see {@link maskedStatus}. */
  readonly selectsPools?: true;
  /** The digest of the fallbacks in the peer's `pools` section; omitted if no pool has a fallback. */
  readonly fallbacksDigest?: string;
  /** The instance's priority. The available instances with the lowest number get the new sessions. The default is 1. */
  readonly priority?: number;
  /**
   * The name of the instance's failover group. If the instance fails, its sessions preferably move to instances of the
   * same group.
   */
  readonly group?: string;
  /** The preferred failover target for the instance's sessions. */
  readonly heir?: string;
  /** The digest of the peer's copy of the replicated cluster state, at most 8 characters of base64url. */
  readonly stateDigest?: string;
  /** The digest of the peer's routing rules, at most 8 characters of base64url, or `none` if it has no rules. */
  readonly rulesDigest?: string;
  /** The digest of the key with which the peer signs stamps. */
  readonly stampKey?: string;
  /** The random token of a process whose module uses a database; see `state/store-comparison.ts`. */
  readonly storeToken?: string | undefined;
  /** Set while the process is overloaded, and for a hold time afterwards. */
  readonly isOverloaded?: true;
  /** The Unix time in seconds since which the peer's host has the floating addresses; omitted if it lacks them. */
  readonly floatingSince?: number | undefined;
  /** Whether keepalived checks the peer; omitted without floating addresses, and until that is known. */
  readonly hasKeepalived?: boolean | undefined;
}

const statuses: readonly InstanceStatus[] = ['joining', 'ready', 'draining', 'disabled'];

/** The values of the gossip tag `in`, in which an additional worker process announces its status, and of `ps`. */
const shortStatusTags = { joining: 'j', ready: 'r', draining: 'd', disabled: 'x' } as const;

/** Encodes an announcement as gossip tags. {@link readAnnouncement} is the inverse. */
export function announcementTags(announcement: Announcement): Record<string, string> {
  const { epoch, weight, link, sipInternal, sipTransport, isFurtherWorker, pool } = announcement;
  return {
    ver: String(announcement.level),
    epoch: String(epoch),
    ...statusTags(announcement),
    // Every worker announces the pool, so that the instance stays in it after gossip has forgotten the first worker.
    ...(pool === undefined ? {} : { po: pool }),
    ...(announcement.hasDerivedName && { hn: '1' }),
    ...(isFurtherWorker === true ? {} : instanceTags(announcement)),
    weight: String(weight),
    ...(announcement.share === undefined ? {} : { share: String(announcement.share) }),
    grpc: link,
    // The `sip` tag has only these two transports, so TLS has its own tag.
    sip: `${sipTransport === 'UDP' ? 'udp' : 'tcp'}:${sipInternal}`,
    ...(sipTransport === 'TLS' ? { tls: '1' } : {}),
    ...(announcement.health === undefined ? {} : { dn: healthTags[announcement.health] }),
    ...digestTags(announcement),
    ...conditionTags(announcement),
  };
}

/** Returns the gossip tags of the conditions that come and go while a peer runs. */
function conditionTags(announcement: Announcement): Record<string, string> {
  const { isOverloaded, floatingSince, hasKeepalived, extent, isHttpDown } = announcement;
  return {
    ...(extent === undefined ? {} : { de: extentTags[extent] }),
    ...(isHttpDown === true ? { hd: '1' } : {}),
    ...(isOverloaded === true ? { ol: '1' } : {}),
    ...(floatingSince === undefined ? {} : { fl: floatingSince.toString(36) }),
    ...(hasKeepalived === undefined ? {} : { kv: hasKeepalived ? '1' : '0' }),
  };
}

function digestTags(announcement: Announcement): Record<string, string> {
  const { stateDigest, rulesDigest, stampKey, fallbacksDigest, storeToken } = announcement;
  return {
    ...(stateDigest === undefined ? {} : { cs: stateDigest }),
    ...(rulesDigest === undefined ? {} : { dcr: rulesDigest }),
    ...(stampKey === undefined ? {} : { sk: stampKey }),
    ...(fallbacksDigest === undefined ? {} : { pf: fallbacksDigest }),
    ...(storeToken === undefined ? {} : { st: storeToken }),
  };
}

/** Encodes the status in its released form. If `state` or `in` does not have the real status, `ps` carries it. */
function statusTags(announcement: Announcement): Record<string, string> {
  const { status, isFurtherWorker } = announcement;
  const masked = maskedStatus(announcement);
  return {
    // An additional worker has its status in `in`, and that tag marks it as such.
    state: isFurtherWorker === true ? 'disabled' : masked,
    ...(isFurtherWorker === true ? { in: shortStatusTags[masked] } : {}),
    ...(masked === status ? {} : { ps: shortStatusTags[status] }),
    ...(announcement.isHandingOver === true ? { ho: '1' } : {}),
  };
}

/**
 * Returns the status for the tags `state` and `in`. An instance of a named pool appears disabled there. If the rules
 * select pools, a ready instance of the default pool appears to drain.
 */
function maskedStatus({ status, pool, selectsPools }: Announcement): InstanceStatus {
  if (status === 'joining') return status;
  if (pool !== undefined) return 'disabled';
  return selectsPools === true && status === 'ready' ? 'draining' : status;
}

/**
 * Returns the gossip tags that only the first worker process of an instance announces. If every worker announced the
 * application's address, other peers could not map that address to a single instance.
 */
function instanceTags(announcement: Announcement): Record<string, string> {
  const { applications, webServer: web, jvmRoute, pool, priority, group, heir } = announcement;
  // An instance of a named pool has tags of its own, where released peers look for its server.
  const [app, jvm] = pool === undefined ? ['app', 'jvm'] : ['pa', 'pj'];
  return {
    ...(applications.length === 0 ? {} : { [app]: applications.join(',') }),
    ...(jvmRoute === undefined ? {} : { [jvm]: jvmRoute }),
    ...(announcement.sessions && { se: sessionTags[announcement.sessions] }),
    ...(web && { web: `${web.protocol}${web.isTls ? 's' : ''}:${web.address}` }),
    ...(priority === undefined ? {} : { pr: String(priority) }),
    ...(group === undefined ? {} : { gr: group }),
    ...(heir === undefined ? {} : { hr: heir }),
  };
}

/**
 * Maps each gossip tag that may be omitted to a readable name, the least important tag first. Routing is still correct
 * without these tags.
 */
const optionalTags = new Map([
  ['web', 'address of the web server'],
  ['kv', 'keepalived'],
  ['ol', 'overload'],
  ['sk', 'stamp key digest'],
  ['share', 'ramp-up share'],
  ['dcr', 'rules digest'],
  ['gr', 'group'],
  ['hr', 'heir'],
  ['ho', 'handover'],
  ['fl', 'floating addresses'],
  ['hd', 'failure of the HTTP server'],
  ['de', 'extent of a failure'],
  ['hn', 'concealing of the host name in stamps'],
]);

export interface FittedTags {
  readonly tags: Tags;
  /** The encoded size in bytes of all gossip tags, before any was omitted to fit the size limit. */
  readonly wantedBytes: number;
  /** The readable names of the gossip tags that were omitted to fit the size limit. */
  readonly omitted: readonly string[];
  /** False if the gossip tags exceed the size limit even without the optional ones. */
  readonly fits: boolean;
}

/**
 * Omits optional gossip tags until the remaining ones fit the size limit of a member's metadata. Even a peer with very
 * long configured names must be able to announce that it drains or that its application is down.
 */
export function fitTags(wanted: Tags): FittedTags {
  let tags = wanted;
  const omitted: string[] = [];
  const fits = (): boolean => tagsBytes(tags) <= gossipLimits.metaBytesMax;
  for (const [tag, name] of optionalTags) {
    if (fits()) break;
    if (tags[tag] === undefined) continue;
    tags = Object.fromEntries(Object.entries(tags).filter(([other]) => other !== tag));
    omitted.push(name);
  }
  return { tags, wantedBytes: tagsBytes(wanted), omitted, fits: fits() };
}

const healthTags = { avoided: '1', gone: '2' } as const;
const sessionTags = { module: 'm', server: 's' } as const;
const extentTags = { suspicion: 's', http: 'h' } as const;

/** Decodes gossip tags. Returns undefined for a member that is not a peer, such as a Serf observer. */
export function readAnnouncement(tags: Readonly<Record<string, string>>): Announcement | undefined {
  const sip = /^(udp|tcp):(.+)$/.exec(tags['sip'] ?? '');
  const epoch = Number(tags['epoch']);
  const weight = Number(tags['weight']);
  const status = tags['state'] ?? '';
  const link = tags['grpc'] ?? '';
  if (sip === null || status === '' || link === '') return undefined;
  if (!Number.isSafeInteger(epoch) || !(weight >= 0 && weight <= 100)) return undefined;
  return {
    level: announcedLevel(tags['ver']),
    epoch,
    ...announcedStatus(status, tags['in'], tags['ps']),
    weight,
    ...announcedShare(tags['share']),
    ...announcedHandover(tags['ho']),
    ...announcedDerivedName(tags['hn']),
    link,
    sipInternal: sip[2]!,
    sipTransport: announcedTransport(sip[1]!, tags['tls']),
    ...announcedServer(tags),
    ...announcedSessions(tags['se']),
    ...announcedWebServer(tags['web']),
    ...announcedHealth(tags['dn'], tags['de']),
    ...announcedHttpFailure(tags['hd']),
    ...announcedFailover(tags),
    ...announcedOverload(tags['ol']),
    ...announcedFloating(tags['fl']),
    ...announcedKeepalived(tags['kv']),
    ...announcedDigest('stateDigest', tags['cs']),
    ...announcedDigest('rulesDigest', tags['dcr']),
    ...announcedDigest('stampKey', tags['sk']),
    ...announcedDigest('fallbacksDigest', tags['pf']),
    ...announcedDigest('storeToken', tags['st']),
  };
}

function announcedTransport(name: string, tls: string | undefined): Announcement['sipTransport'] {
  if (name === 'udp') return 'UDP';
  return tls === undefined ? 'TCP' : 'TLS';
}

function announcedLevel(tag: string | undefined): number {
  const level = Number(tag);
  return Number.isSafeInteger(level) && level > 0 ? level : 1;
}

/**
 * Decodes the status. An unknown one from a later version counts as `draining`: the instance keeps its sessions and
 * gets no new ones.
 *
 * @param worker the `in` tag of an additional worker, whose `state` tag is always `disabled`
 * @param real the `ps` tag, which takes precedence over both
 */
function announcedStatus(
  tag: string,
  worker: string | undefined,
  real: string | undefined,
): Pick<Announcement, 'status' | 'isFurtherWorker'> {
  const short = real ?? worker;
  const isAnnounced = (each: InstanceStatus): boolean =>
    short === undefined ? each === tag : shortStatusTags[each] === short;
  const status = statuses.find(isAnnounced) ?? 'draining';
  return worker === undefined ? { status } : { status, isFurtherWorker: true };
}

function announcedShare(tag: string | undefined): { share?: number } {
  const share = Number(tag);
  return share > 0 && share < 1 ? { share } : {};
}

function announcedHandover(tag: string | undefined): Pick<Announcement, 'isHandingOver'> {
  return tag === undefined ? {} : { isHandingOver: true };
}

function announcedDerivedName(tag: string | undefined): Pick<Announcement, 'hasDerivedName'> {
  return tag === undefined ? {} : { hasDerivedName: true };
}

function announcedFloating(tag = ''): Pick<Announcement, 'floatingSince'> {
  return /^[0-9a-z]{1,8}$/.test(tag) ? { floatingSince: parseInt(tag, 36) } : {};
}

function announcedKeepalived(tag: string | undefined): Pick<Announcement, 'hasKeepalived'> {
  return tag === undefined ? {} : { hasKeepalived: tag !== '0' };
}

function announcedOverload(tag: string | undefined): Pick<Announcement, 'isOverloaded'> {
  return tag === undefined ? {} : { isOverloaded: true };
}

function announcedServer(
  tags: Readonly<Record<string, string>>,
): Pick<Announcement, 'applications' | 'jvmRoute'> {
  const jvmRoute = tags['jvm'] ?? tags['pj'];
  return {
    applications: (tags['app'] ?? tags['pa'] ?? '').split(',').filter((address) => address !== ''),
    ...(jvmRoute !== undefined && isJvmRoute(jvmRoute) ? { jvmRoute } : {}),
  };
}

function announcedSessions(tag: string | undefined): Pick<Announcement, 'sessions'> {
  const sessions = (['module', 'server'] as const).find((each) => sessionTags[each] === tag);
  return sessions === undefined ? {} : { sessions };
}

function announcedWebServer(tag = ''): Pick<Announcement, 'webServer'> {
  const [, protocol, tls, address] = /^(http[12])(s?):(.+:\d+)$/.exec(tag) ?? [];
  if (address === undefined) return {};
  const server = { address, protocol: protocol as WebServer['protocol'], isTls: tls === 's' };
  return { webServer: server };
}

/** Decodes the health tag. An unknown value from a later version counts as `avoided`. */
function announcedHealth(
  tag?: string,
  extentTag?: string,
): Pick<Announcement, 'health' | 'extent'> {
  if (tag === undefined) return {};
  if (tag === healthTags.gone) return { health: 'gone' };
  const extent = (['suspicion', 'http'] as const).find((each) => extentTags[each] === extentTag);
  return { health: 'avoided', ...(extent && { extent }) };
}

function announcedHttpFailure(tag: string | undefined): Pick<Announcement, 'isHttpDown'> {
  return tag === undefined ? {} : { isHttpDown: true };
}

function announcedFailover(
  tags: Readonly<Record<string, string>>,
): Pick<Announcement, 'pool' | 'priority' | 'group' | 'heir'> {
  const { po: pool, pr, gr: group, hr: heir } = tags;
  const priority = Number(pr);
  return {
    ...(pool === undefined ? {} : { pool }),
    ...(Number.isInteger(priority) && priority > 1 ? { priority } : {}),
    ...(group === undefined ? {} : { group }),
    ...(heir === undefined ? {} : { heir }),
  };
}

type DigestName = 'stateDigest' | 'rulesDigest' | 'stampKey' | 'fallbacksDigest' | 'storeToken';

function announcedDigest(
  name: DigestName,
  tag: string | undefined,
): Pick<Announcement, DigestName> {
  return tag !== undefined && /^[A-Za-z0-9_-]{1,8}$/.test(tag) ? { [name]: tag } : {};
}

/** The optional properties of an instance that affect routing, besides its weight. */
export type Traits = Pick<
  Announcement,
  | 'jvmRoute'
  | 'health'
  | 'extent'
  | 'isHttpDown'
  | 'pool'
  | 'priority'
  | 'group'
  | 'heir'
  | 'hasDerivedName'
>;

/**
 * Returns the optional routing properties ({@link Traits}) to announce, without those that have their default value.
 */
export function traitsOf(traits: {
  readonly [Name in keyof Traits]?: Traits[Name] | 'up' | undefined;
}): Traits {
  const { jvmRoute, health, extent, isHttpDown, priority, group, heir, hasDerivedName } = traits;
  const isUsual = (value: unknown): boolean => value === undefined || value === 'up' || value === 1;
  const all = Object.entries({
    jvmRoute,
    health,
    extent,
    isHttpDown,
    priority,
    group,
    heir,
    hasDerivedName,
  });
  const { pool = defaultPool } = traits;
  const unusual = Object.fromEntries(all.filter(([, value]) => !isUsual(value)));
  return pool === defaultPool ? unusual : { ...unusual, pool };
}

/** A gossip member with its decoded announcement. */
export interface AnnouncedMember extends Member {
  /** The content of the member's gossip tags. Undefined for a member that is not a peer, such as a Serf observer. */
  readonly announced: Announcement | undefined;
  /**
   * Set for a remote server, which has no peer. Every peer delivers to it directly and judges its health separately.
   */
  readonly isServer?: true;
  /** The machine of a remote server. That of a peer is its gossip address. */
  readonly machine?: string;
  /** See `RingMember.slot`. */
  readonly slot?: string;
  /** For a server without a peer, the sent-by address that all peers write into their Via. */
  readonly sentBy?: string | undefined;
  /** The worker processes of the instance, if it has several; see `workers.ts`. */
  readonly workers?: readonly WorkerProcess[];
  /** Set if the instance's first worker process is gone, so that no living peer has the instance's name. */
  readonly isPeerless?: true;
  /** Set while this peer treats the instance as gone because it returned a request undelivered. */
  readonly hasReturnedRequest?: true;
  /** The announcement of a peer whose release is too old, which therefore has no `announced`; see `old-peers.ts`. */
  readonly refused?: Announcement;
}

/** One of the peers that deliver requests to the same instance. */
export interface WorkerProcess {
  readonly peer: string;
  /** The worker's IP address. */
  readonly host: string;
  /** The `host:port` of the worker's `sip.internal` socket. */
  readonly sipInternal: string;
  /**
   * Whether other peers may relay requests to this worker. It is false while the worker is starting or stopping, or is
   * less healthy than another worker of the instance.
   */
  readonly isOpen: boolean;
}

/**
 * Returns the name of a peer's instance. An additional worker process is named after its instance plus a number, so the
 * instance of `peer-1.2` is `peer-1`.
 */
export function instanceNameOf({
  name,
  announced,
}: Pick<AnnouncedMember, 'name' | 'announced'>): string {
  if (announced?.isFurtherWorker !== true) return name;
  return /^(.+)\.\d+$/.exec(name)?.[1] ?? name;
}

/** Each change of one member or link reads all members again. Gossip replaces tags and never modifies them. */
const announcements = new WeakMap<Member['tags'], Announcement | undefined>();

export function announcedMember(member: Member): AnnouncedMember {
  const announced = announcements.getOrInsertComputed(member.tags, readAnnouncement);
  if (announced === undefined || announced.level >= oldestLevel) return { ...member, announced };
  return { ...member, announced: undefined, refused: announced };
}

/** Whether a text is a valid jvmRoute. The syntax is that of the configuration, which excludes dots. */
export function isJvmRoute(text: string): boolean {
  return /^[A-Za-z0-9_-]{1,64}$/.test(text);
}
