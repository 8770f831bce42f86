import type { Extent, Health } from '../../base/health.ts';
import { formatHostPort } from '../../base/network.ts';
import { viaTransports, type Server } from '../../base/server.ts';
import { canonicalHost, isLoopback, isWildcard, parseHostPort } from '../config/address.ts';
import { applicationAddresses } from '../config/sections/application.ts';
import type { SipServer } from '../io/upstream-sip/server.ts';
import type { SipServers } from './world.ts';
import {
  instanceNameOf,
  isLiving,
  ownLevel,
  traitsOf,
  type AnnouncedMember,
  type Announcement,
} from '../../cluster/view/index.ts';
import { presenceLimits } from '../../cluster/limits.ts';
import { isServing, type AbsentPeers } from '../../cluster/presence/index.ts';
import { isAmbiguous, type AdoptedWebServers } from './adopted-web-servers.ts';
import { withHandoversReady } from './handover.ts';
import { tcpSentBy, udpSentByCandidates } from './shared-sent-by.ts';

export interface DirectUpstreamsOptions {
  /** The name of this peer. */
  readonly self: string;
  /** The name of the local instance. */
  readonly instance: string;
  readonly sip: () =>
    | Pick<
        SipServers,
        'setServers' | 'healthOf' | 'closedPortOf' | 'localAddress' | 'acceptsSentBy'
      >
    | undefined;
  readonly web?: Pick<AdoptedWebServers, 'follow' | 'isReached' | 'isUndecided' | 'hasFailed'>;
  readonly absent?: Pick<AbsentPeers, 'isAwaited'> | undefined;
  readonly longWaitMsOf: (pool: string | undefined) => number;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  /** Asks for a new cluster view, because a server whose peer has no link is to be adopted. */
  readonly onCutOff: () => void;
  /** Whether the link to a peer is up. */
  readonly isLinked: (peer: string) => boolean;
  /** Whether the link shows that a peer's process has ended, which gossip may not know yet. */
  readonly hasEnded: (peer: string) => boolean;
  /** Returns the status that a runtime override gives an instance. */
  readonly overrideOf: (instance: string) => 'enabled' | 'draining' | 'disabled' | undefined;
  /** Returns the health of a remote server, combined from all availability sources. */
  readonly healthOf: (instance: string) => Health;
  /** Returns the `extraServerNodes` of a remote server. */
  readonly nodesOf?: (instance: string) => readonly string[];
  readonly extentOf?: (instance: string) => Extent | undefined;
  readonly isHttpDown?: (instance: string) => true | undefined;
  readonly withShares?: (servers: readonly AnnouncedMember[]) => AnnouncedMember[];
}

/**
 * Adds to the member list the servers that this peer delivers to directly, besides its own application.
 *
 * There are two kinds. A remote server has no peer at all. An adopted upstream is a SIP server whose sidecar peer has
 * died or left while the server keeps running; every peer that can reach it delivers to it, so that its calls survive.
 * Both appear in the cluster view as ordinary members with `isServer` set, so routing needs no special case.
 *
 * An adopted upstream joins the view only after it has responded to a probe, and leaves it when its own peer is linked
 * again. If it died with its peer, its sessions fail over as usual. It keeps its routing keys
 * unless it was being drained; see `handover.ts`. Its web server is then adopted too, and a web server without a SIP
 * server takes the place of that.
 *
 * A server that only its own host can reach, or that has yet to respond, stays in the view while its peer is awaited
 * (`cluster/presence/`). It gets no new sessions, and the requests of its sessions wait.
 */
export class DirectUpstreams {
  readonly #options: DirectUpstreamsOptions;
  #servers: readonly Server[] = [];
  /** The names of the live members whose SIP server is awaited while their link is down. */
  #awaitable: ReadonlySet<string> = new Set();
  /**
   * The members whose peer is gone but whose SIP server this peer can reach, and therefore delivers to directly
   * (adopts).
   */
  #adopted: readonly AnnouncedMember[] = [];
  /**
   * The members whose SIP server this peer probes: those whose peer is gone, and those whose peer may soon be gone.
   * Probing starts early, because a server's calls would otherwise fail over between the loss of its peer and the first
   * response to a probe.
   */
  #probed: readonly AnnouncedMember[] = [];
  /** The members whose peer may be awaited, and those of them that this peer cannot adopt. */
  #sidecars: readonly AnnouncedMember[] = [];
  #confined: readonly AnnouncedMember[] = [];
  /** The live members without a link for which requests have had to wait, and the time at which the first one did. */
  readonly #awaited = new Map<string, { readonly sinceMs: number; isCutOff: boolean }>();
  /** The members that were ready or handing over before their peer stopped. They stay listed while it joins again. */
  #wereReady: ReadonlySet<string> = new Set();
  /** The members whose server this peer has kept on the ring, and whose peer has not been notified of that yet. */
  readonly #kept = new Set<string>();

  constructor(options: DirectUpstreamsOptions) {
    this.#options = options;
  }

  serversChanged(servers: readonly Server[]): void {
    this.#servers = servers;
    this.#open();
  }

  /** Returns the members, with the remote servers added and with each adopted upstream in place of its dead peer. */
  withInstances(members: readonly AnnouncedMember[]): readonly AnnouncedMember[] {
    this.#wereReady = new Set(
      members.filter((member) => this.#wasReady(member)).map(({ name }) => name),
    );
    for (const name of this.#kept) if (!this.#wereReady.has(name)) this.#kept.delete(name);
    this.#followSidecars(members);
    this.#update(members);
    const all = this.#withServers(members);
    return withHandoversReady(all);
  }

  /** Whether this peer delivers directly to the web server of another sidecar peer. */
  servesHttp(instance: string): boolean {
    const isReached = this.#options.web?.isReached(instance) === true;
    return isReached && this.#adopted.some(({ name }) => name === instance);
  }

  /** Whether this peer is finding out if it can deliver to the web server of another sidecar peer. */
  probesHttp(instance: string): boolean {
    return this.#options.web?.isUndecided(instance) === true;
  }

  /** Whether SIP requests should wait, because an instance's peer is absent and this peer cannot take its place. */
  awaitsSip(instance: string): boolean {
    if (this.#options.absent?.isAwaited(instance) !== true) return false;
    return this.#sidecars.some((member) => member.name === instance && this.#isOutOfReach(member));
  }

  /** Whether HTTP requests with affinity should wait, because an instance's peer is absent and its web server may be alive. */
  awaitsHttp(instance: string): boolean {
    const { absent, web } = this.#options;
    if (absent?.isAwaited(instance) !== true || web?.hasFailed(instance) === true) return false;
    return this.#sidecars.some(({ name, announced }) => name === instance && announced?.webServer);
  }

  /** Returns whether this peer kept an instance on the ring while its peer was away, and resets that record. */
  takeKept(instance: string): boolean {
    return this.#kept.delete(instance);
  }

  #wasReady({ name, announced }: AnnouncedMember): boolean {
    if (announced?.status === 'joining') return this.#wereReady.has(name);
    return announced?.status === 'ready' || announced?.isHandingOver === true;
  }

  #withServers(members: readonly AnnouncedMember[]): readonly AnnouncedMember[] {
    const sentBys = this.#sharedSentBys(members);
    const withSentBy = (member: AnnouncedMember): AnnouncedMember => ({
      ...member,
      sentBy: sentBys.get(member.name),
    });
    const adopted = this.#adopted.flatMap((member) => this.#asAdopted(member)).map(withSentBy);
    const awaited = this.#sidecars.filter((member) => this.#isOutOfReach(member));
    adopted.push(...awaited.flatMap((member) => this.#asAwaited(member, members)));
    let servers = this.#servers.map((server) => withSentBy(this.#asMember(server)));
    servers = this.#options.withShares?.(servers) ?? servers;
    if (servers.length + adopted.length === 0) return members;
    const adoptedNames = new Set(adopted.map(({ name }) => name));
    const living = new Set(members.filter(isLiving).map(({ name }) => name));
    const added = [...servers, ...adopted].filter(
      ({ name }) => adoptedNames.has(name) || !living.has(name),
    );
    const names = new Set(added.map(({ name }) => name));
    return [...members.filter(({ name }) => !names.has(name)), ...added];
  }

  /**
   * Whether the link to an instance's peer has just gone down and this peer may soon adopt its server. In-dialog
   * requests for that instance should then wait instead of failing over. Gossip never reports a peer that only this one
   * cannot link to, so the first call starts a timeout: the server is adopted, and if that fails the waiting ends.
   * A server on 127.0.0.1 cannot be adopted, and is awaited for as long as a paused one.
   */
  isExpected(instance: string): boolean {
    const { sip, isLinked, now, onCutOff } = this.#options;
    if (this.awaitsSip(instance)) return true;
    if (!this.#awaitable.has(instance) || isLinked(instance) || sip() === undefined) return false;
    const awaited = this.#awaited.get(instance) ?? { sinceMs: now(), isCutOff: false };
    this.#awaited.set(instance, awaited);
    const waitedMs = now() - awaited.sinceMs;
    const confined = this.#confined.find(({ name }) => name === instance);
    if (confined) return waitedMs < this.#options.longWaitMsOf(confined.announced?.pool);
    if (!awaited.isCutOff && waitedMs >= presenceLimits.adoptAfterMs) {
      awaited.isCutOff = true;
      onCutOff();
    }
    return waitedMs < presenceLimits.expectedMs;
  }

  /** Returns the time since which requests have waited for the link to a live peer, unless its server is being adopted. */
  unreachedSinceMs(instance: string): number | undefined {
    const awaited = this.#awaited.get(instance);
    return awaited?.isCutOff === false ? awaited.sinceMs : undefined;
  }

  #update(members: readonly AnnouncedMember[]): void {
    const { self, instance, overrideOf, isLinked, hasEnded } = this.#options;
    const here = members.find(({ name }) => name === self)?.address;
    const workers = Map.groupBy(members.filter(isLivingWorker), instanceNameOf);
    const servers = members.filter(
      (member) =>
        member.name !== self &&
        member.name !== instance &&
        isAdoptable(member, here, members) &&
        overrideOf(member.name) !== 'disabled',
    );
    const living = servers.filter((member) => !hasGone(member) || workers.has(member.name));
    living.push(...this.#confined.filter((it) => it.state === 'alive' && !hasEnded(it.name)));
    this.#awaitable = new Set(living.filter((it) => !hasOnlyWebServer(it)).map(({ name }) => name));
    for (const name of this.#awaited.keys()) {
      const processes = [name, ...(workers.get(name) ?? []).map((worker) => worker.name)];
      if (!this.#awaitable.has(name) || processes.some(isLinked)) this.#awaited.delete(name);
    }
    // A server is left to its further worker processes while these serve, unless requests have waited for them in vain.
    const isAway = (worker: AnnouncedMember): boolean =>
      hasGone(worker) || hasEnded(worker.name) || worker.announced?.status === 'joining';
    const others = servers.filter(
      ({ name }) =>
        this.#awaited.get(name)?.isCutOff === true || (workers.get(name) ?? []).every(isAway),
    );
    this.#adopted = others.filter((member) => this.#isAdopted(member));
    const probed = others.filter((member) => this.#adopted.includes(member) || mayGo(member));
    const isSame = namesOf(probed) === namesOf(this.#probed);
    this.#probed = probed;
    if (!isSame) this.#open();
    const leaving = servers.filter((it) => probed.includes(it) || it.announced?.isHandingOver);
    const kept = leaving.filter(
      (it) => this.#keepsWebServer(it) && isReached(it.announced?.webServer?.address, it, here),
    );
    this.#options.web?.follow(kept, members);
  }

  /** A web server is adopted after a handover or a failure of its peer, but not at the end of a drain. */
  #keepsWebServer(member: AnnouncedMember): boolean {
    const { name, state, announced } = member;
    if (announced?.isHandingOver === true) return true;
    if (announced?.status === 'draining' && state === 'alive' && !this.#options.hasEnded(name))
      return false;
    return (
      this.#sidecars.includes(member) ||
      (this.#wereReady.has(name) && this.#options.web?.isReached(name) === true)
    );
  }

  #followSidecars(members: readonly AnnouncedMember[]): void {
    const { self, instance, overrideOf } = this.#options;
    const here = members.find(({ name }) => name === self)?.address;
    const before = new Set(this.#sidecars.map(({ name }) => name));
    const hasSessions = ({ name, announced }: AnnouncedMember): boolean =>
      announced?.status === 'joining'
        ? before.has(name)
        : announced?.status !== 'disabled' && announced?.health !== 'gone';
    this.#sidecars = members
      .filter(({ name, state }) => name !== instance && state !== 'left')
      .filter(({ name }) => overrideOf(name) !== 'disabled')
      .filter(
        (it) =>
          instanceNameOf(it) === it.name && mainAddressOf(it) !== undefined && hasSessions(it),
      );
    this.#confined = this.#sidecars.filter((member) => !isAdoptable(member, here, members));
  }

  /** Whether this peer can neither deliver to a sidecar server nor has found it dead. */
  #isOutOfReach(member: AnnouncedMember): boolean {
    const { name } = member;
    if (this.#confined.includes(member)) return true;
    if (hasOnlyWebServer(member)) return this.awaitsHttp(name) && !this.servesHttp(name);
    const sip = this.#options.sip();
    return sip?.healthOf(name) === 'gone' && sip.closedPortOf(name) === undefined;
  }

  /** Returns the member that keeps the place of a server whose peer is dead or joining, if that peer is awaited. */
  #asAwaited(
    { name, address, announced }: AnnouncedMember,
    members: readonly AnnouncedMember[],
  ): AnnouncedMember[] {
    if (announced === undefined || this.#options.absent?.isAwaited(name) !== true) return [];
    if (members.some((member) => instanceNameOf(member) === name && isServing(member))) return [];
    return [this.#inPlaceOf(name, address, announced, { health: 'avoided', extent: 'suspicion' })];
  }

  /**
   * Whether this peer delivers directly to a member's SIP server in place of that member. It does so until the member
   * has joined and is linked again, so that the server is never unreachable in between.
   */
  #isAdopted(member: AnnouncedMember): boolean {
    const { name, announced } = member;
    if (hasGone(member) || this.#options.hasEnded(name)) return true;
    if (this.#awaited.get(name)?.isCutOff === true) return true;
    const wasAdopted = this.#adopted.some((upstream) => upstream.name === name);
    // A peer may restart before this one has noticed that it ended.
    if (announced?.status === 'joining') return wasAdopted || this.#wereReady.has(name);
    const isHere = this.#options.isLinked(name);
    // A leaving peer closes its link before gossip reports that it has left.
    return !isHere && (wasAdopted || announced?.status === 'draining');
  }

  /**
   * Returns the sent-by address that all peers use for each server; see `shared-sent-by.ts`. An adopted upstream keeps
   * the address of its sidecar peer, through which its ringing calls began. A UDP server gets a shared address only
   * after it has responded to a probe with that address, and this peer's own address until then.
   */
  #sharedSentBys(members: readonly AnnouncedMember[]): ReadonlyMap<string, string | undefined> {
    const sip = this.#options.sip();
    const sentBys = new Map<string, string | undefined>();
    const isNeeded = this.#servers.length + this.#probed.length > 0;
    if (sip === undefined || !isNeeded) return sentBys;
    const overUdp = udpSentByCandidates(
      sipInternalOf(this.#options.instance, members) ?? sip.localAddress,
    );
    const overTcp = tcpSentBy(members);
    const firstAccepted = (name: string, candidates: readonly string[]): string | undefined =>
      candidates.find((sentBy) => sip.acceptsSentBy(name, sentBy));
    for (const { name, sip: server } of this.#servers) {
      const isStream = server !== undefined && server.transport !== 'udp';
      sentBys.set(name, isStream ? overTcp : firstAccepted(name, overUdp));
    }
    for (const { name, announced } of this.#probed) {
      if (announced === undefined) continue;
      const { sipInternal, sipTransport } = announced;
      sentBys.set(name, sipTransport !== 'UDP' ? sipInternal : firstAccepted(name, [sipInternal]));
    }
    return sentBys;
  }

  #open(): void {
    const servers = this.#servers.flatMap(({ name, sip, pool }) =>
      sip === undefined
        ? []
        : [
            {
              instance: name,
              ...(pool === undefined ? {} : { pool }),
              extraServerNodes: [],
              ...sip,
            },
          ],
    );
    this.#options.sip()?.setServers([...servers, ...this.#probed.flatMap(sipServerOf)]);
  }

  #asMember(server: Server): AnnouncedMember {
    const { name, status = 'ready', weight } = server;
    const { host = '', port = 0, transport = 'udp' } = server.sip ?? {};
    const { healthOf, extentOf, isHttpDown } = this.#options;
    const extraServerNodes = this.#options.nodesOf?.(name) ?? [];
    const [, ...nodes] = applicationAddresses({ host, port, extraServerNodes });
    const announced: Announcement = {
      ...traitsOf({ ...server, health: healthOf(name), extent: extentOf?.(name) }),
      ...traitsOf({ isHttpDown: isHttpDown?.(name) }),
      ...this.#standIn,
      status,
      weight,
      sipTransport: viaTransports[transport],
      applications: host === '' ? [] : [formatHostPort(host, port).toLowerCase(), ...nodes],
    };
    return { ...memberNamed(name, host), machine: machineOf(server), announced };
  }

  /**
   * Returns the member that represents a dead peer's SIP server, with the settings that the peer had announced. The
   * list is empty unless the server responds to probes.
   */
  #asAdopted(member: AnnouncedMember): readonly AnnouncedMember[] {
    const { name, address, announced } = member;
    const webHealth = this.servesHttp(name) ? 'up' : undefined;
    const health = hasOnlyWebServer(member) ? webHealth : this.#options.sip()?.healthOf(name);
    if (health === 'gone') this.#kept.delete(name);
    if (announced === undefined || health === undefined || health === 'gone') return [];
    return [
      this.#inPlaceOf(name, address, announced, { health, extent: this.#options.extentOf?.(name) }),
    ];
  }

  #inPlaceOf(
    name: string,
    address: string,
    announced: Announcement,
    state: { health: Health; extent: Extent | undefined },
  ): AnnouncedMember {
    const { weight, sipTransport, applications } = announced;
    const status = this.#statusOfAdopted(name, announced);
    const before = { status, weight, sipTransport, applications } as const;
    const traits = traitsOf({ ...announced, ...state });
    const seen = { ...before, ...traits, ...this.#standIn };
    return { ...memberNamed(name, address), announced: seen };
  }

  /** The server of a peer that was drained before it left may resume its calls, but gets no new ones. */
  #statusOfAdopted(name: string, { status }: Announcement): 'ready' | 'draining' {
    if (!this.#wereReady.has(name)) return status === 'ready' ? 'ready' : 'draining';
    if (this.#options.overrideOf(name) === 'draining') return 'draining';
    this.#kept.add(name);
    return 'ready';
  }

  /** The gossip announcement fields that this peer fills in for a server that has no sidecar peer to announce them. */
  get #standIn(): Pick<Announcement, 'level' | 'epoch' | 'link' | 'sipInternal'> {
    const sipInternal = this.#options.sip()?.localAddress ?? '';
    return { level: ownLevel, epoch: 0, link: '', sipInternal };
  }
}

function sipInternalOf(peer: string, members: readonly AnnouncedMember[]): string | undefined {
  return members.find(({ name }) => name === peer)?.announced?.sipInternal;
}

function machineOf({ machine, http, sip }: Server): string {
  return machine ?? canonicalHost((http ?? sip)?.host ?? '');
}

function memberNamed(name: string, address: string): Omit<AnnouncedMember, 'announced'> {
  return { name, address, port: 0, state: 'alive', incarnation: 0, tags: {}, isServer: true };
}

/** Whether a member is a live worker process that delivers to the server of another member. */
function isLivingWorker(member: AnnouncedMember): boolean {
  return isLiving(member) && instanceNameOf(member) !== member.name;
}

/** A disabled member counts as gone, because a peer announces that status just before it leaves. */
function hasGone(member: AnnouncedMember): boolean {
  return !isLiving(member) || member.announced?.status === 'disabled';
}

/** Whether a member is draining or suspect. */
function mayGo({ state, announced }: AnnouncedMember): boolean {
  return state === 'suspect' || announced?.status === 'draining';
}

function namesOf(members: readonly AnnouncedMember[]): string {
  return members.map(({ name }) => name).join(' ');
}

/**
 * Whether this peer can reach a server of a member. A loopback address is reachable only on the same host, which is
 * evident if the member gossips on this peer's address, or on that loopback address itself.
 */
function isReached(
  server: string | undefined,
  { address }: AnnouncedMember,
  here: string | undefined,
): boolean {
  const host = parseHostPort(server ?? '')?.host;
  if (host === undefined) return false;
  return !(isLoopback(host) || isWildcard(host)) || address === here || address === host;
}

function isAdoptable(
  member: AnnouncedMember,
  here: string | undefined,
  members: readonly AnnouncedMember[],
): boolean {
  if (hasOnlyWebServer(member) && isAmbiguous(member.announced!.webServer!, members)) return false;
  return isReached(mainAddressOf(member), member, here);
}

function mainAddressOf({ announced }: AnnouncedMember): string | undefined {
  return announced?.applications[0] ?? announced?.webServer?.address;
}

function hasOnlyWebServer({ announced }: AnnouncedMember): boolean {
  return announced?.webServer !== undefined && announced.applications.length === 0;
}

function sipServerOf({ name, announced }: AnnouncedMember): readonly SipServer[] {
  const [first = '', ...extraServerNodes] = announced?.applications ?? [];
  const address = parseHostPort(first);
  if (announced === undefined || address === undefined) return [];
  const transport = ({ UDP: 'udp', TCP: 'tcp', TLS: 'tls' } as const)[announced.sipTransport];
  // The server may have died with its peer, so it must respond to a probe first.
  const pool = announced.pool === undefined ? {} : { pool: announced.pool };
  return [{ instance: name, ...pool, ...address, transport, extraServerNodes, isUnproven: true }];
}
