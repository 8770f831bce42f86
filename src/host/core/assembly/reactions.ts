import type { Call } from '../../../cluster/calls/call-state.ts';
import type { InstanceFlags, Pin } from '../../../cluster/state/index.ts';
import type { TableChange, TablePeer } from '../../../cluster/tables/index.ts';
import { instanceNameOf, type LivingPeer } from '../../../cluster/view/index.ts';
import type { Server } from '../../../base/server.ts';
import type { Parts } from './parts.ts';

/**
 * What a peer does when one of its parts reports a change. The order of the calls in a reaction is behaviour, because a
 * part may read what an earlier call has updated. A reaction may use any part, so no constructor may trigger one.
 */
export class Reactions {
  readonly #parts: Parts;
  #peers: ReadonlyMap<string, LivingPeer> = new Map();
  #isStopped = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** The other living peers by name, as of the last call of {@link peersChanged}. */
  get peers(): ReadonlyMap<string, LivingPeer> {
    return this.#peers;
  }

  stop(): void {
    this.#isStopped = true;
  }

  // The members and the view

  readonly viewChanged = (): void => {
    const { presence, floating, keySelector, affinity, tracking, sessions } = this.#parts;
    presence.silences.viewChanged();
    floating?.membersChanged();
    keySelector.review();
    affinity.viewChanged();
    tracking.viewChanged();
    sessions?.viewChanged();
  };

  /** @param living includes this peer */
  readonly peersChanged = (living: readonly LivingPeer[]): void => {
    const { config, world, overload, sipLogs, membership, tables, presence } = this.#parts;
    const { affinity, database, audit, servers, state, tracker } = this.#parts;
    overload.peersChanged(living);
    sipLogs?.peersChanged(living);
    const others = living.filter(({ name }) => name !== config.name);
    const { level } = membership.view;
    tables.setLevel(level);
    const before = this.#peers;
    this.#peers = new Map(others.map((peer) => [peer.name, peer]));
    presence.peersChanged([...this.#peers.keys()]);
    const hasRestarted = ({ name, announced }: LivingPeer): boolean =>
      before.get(name)?.announced.epoch !== announced.epoch;
    const isLost = ({ name }: LivingPeer): boolean => {
      const present = this.#peers.get(name);
      if (present !== undefined) return hasRestarted(present);
      return !membership.members().some((it) => it.name === name && it.state === 'left');
    };
    if (before.values().some(isLost)) tracker.lostRecords.peerLost();
    if (tables.setPeers(others.map(tablePeerOf)) || others.some(hasRestarted)) {
      affinity.shared.peersChanged();
      database?.membersChanged();
      audit.peersChanged();
    }
    servers.membersChanged();
    state.membersChanged(
      living.flatMap(({ name, announced: { stateDigest: digest } }) =>
        name === config.name || digest === undefined ? [] : [{ name, digest }],
      ),
    );
    world.rules.membersChanged(
      living.map(({ name, announced: { epoch, status, rulesDigest: rules } }) => ({
        name,
        epoch,
        status,
        rules,
      })),
    );
  };

  linkUp(peer: string): void {
    const { presence, upstreams, messenger, membership, tables, audit, sessions } = this.#parts;
    presence.peerUp(peer);
    if (upstreams.takeKept(peer))
      messenger.notify(peer, { kind: 'server-adopted', instance: peer });
    membership.peerUp();
    tables.peerUp(peer);
    audit.peersChanged();
    sessions?.store.linkUp(peer);
  }

  /** An input of the view has changed. The view is rebuilt after the current event. */
  readonly viewOutdated = (): void => {
    const { world, membership } = this.#parts;
    world.clock.schedule(world.clock.now(), () => this.#isStopped || membership.refresh());
  };

  readonly tablesCopied = (): void => this.#parts.membership.checkJoin();

  readonly overloadChanged = (): void => this.#parts.membership.announce();

  readonly floatingChanged = (): void => {
    const { world, membership } = this.#parts;
    if (world.gossip !== undefined) membership.announce();
  };

  // The cluster state and the routing keys

  readonly ownFlagsChanged = (flags: InstanceFlags | undefined): void =>
    this.#parts.life.order(flags ?? { status: 'enabled' });

  readonly instanceEntriesChanged = (): void => this.#parts.servers.stateChanged();

  /** The algorithm or the scheme of routing keys has changed, so peers may disagree about a key for a while. */
  readonly routingChanged = (): void => this.#parts.membership.startConverging();

  readonly pinsChanged = (pins: readonly Pin[]): void => {
    const { keySelector, affinity, sessions, membership } = this.#parts;
    keySelector.setPins(pins);
    affinity.pin(keySelector);
    sessions?.store.viewChanged();
    membership.startConverging();
  };

  // The servers

  readonly serversChanged = (servers: readonly Server[]): void => {
    const { world, calls, upstreams, membership } = this.#parts;
    world.httpServers.setServers(servers);
    calls.serversChanged(servers);
    upstreams.serversChanged(servers);
    membership.refresh();
  };

  readonly unlistedServersChanged = (): void => this.#parts.servers.membersChanged();

  readonly healthChanged = (instance: string): void => {
    const { tracking, membership } = this.#parts;
    tracking.healthChanged(instance);
    membership.healthChanged(instance);
  };

  /** This peer has probed the web server of another peer, which cannot hand over a server that is unreachable from here. */
  readonly webServerProbed = (instance: string, isReached: boolean): void => {
    const { config, messenger } = this.#parts;
    this.viewOutdated();
    if (isReached) return;
    for (const [name, peer] of this.#peers) {
      if (instanceNameOf(peer) === instance)
        messenger.notify(name, { kind: 'web-unreachable', peer: config.name });
    }
  };

  // The calls

  readonly serverRestarted = (instance: string): void => this.#parts.audit.serverChanged(instance);

  readonly serverReturned = (instance: string): void => {
    const { affinity, audit } = this.#parts;
    affinity.shared.rescan();
    audit.serverChanged(instance);
  };

  readonly closedPortReported = (instance: string): void =>
    this.#parts.tracking.confirmClosed(instance);

  readonly trunkCallChanged = (change: TableChange<Call>): void =>
    this.#parts.trunkCalls.changed(change);

  readonly trunkCallEnded = (change: TableChange<Call>): void =>
    this.#parts.trunkCalls.ended(change);
}

/** Only the first worker process announces the address of the SIP server. */
function tablePeerOf(peer: LivingPeer): TablePeer {
  const { applications, isFurtherWorker } = peer.announced;
  const isSelfContained = applications.length === 0 && isFurtherWorker !== true;
  return { name: peer.name, instance: instanceNameOf(peer), isSelfContained };
}
