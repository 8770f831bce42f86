import { LimitedLog } from '../../base/limited-log.ts';
import { globalShard } from '../../cluster/tables/index.ts';
import { livingPeers } from '../../cluster/view/index.ts';
import { listenerFor } from '../../proxy/sip-proxy/outgoing/next-hop.ts';
import type { PipelineOptions, TrunkAccounts } from '../../proxy/sip-proxy/ports.ts';
import { advertising } from '../../proxy/sip-proxy/trunks/advertised-names.ts';
import type {
  AccountStatus,
  RegistrationStatus,
} from '../../proxy/sip-proxy/trunks/account/account-status.ts';
import { Bindings, clusterOwner } from '../../proxy/sip-proxy/trunks/account/bindings.ts';
import { accountLimits } from '../../proxy/sip-proxy/trunks/account/limits.ts';
import { addressOf } from '../../proxy/sip-proxy/trunks/gateways.ts';
import { Registrant, type Candidate } from '../../proxy/sip-proxy/trunks/account/registrant.ts';
import { InviteRounds } from '../../proxy/sip-proxy/trunks/translation/invite-rounds.ts';
import type { Trunk, Trunks } from '../../proxy/sip-proxy/trunks/trunks.ts';
import type { ClusterNode } from './cluster-node.ts';
import { borderSummary } from '../../proxy/sip-proxy/trunks/border/summary.ts';

/** Connects digest authentication and registration at carriers to the rest of the peer. */
export class Accounts implements TrunkAccounts {
  readonly bindings: Bindings;
  readonly rounds: InviteRounds;
  readonly registrant: Registrant;
  readonly #node: ClusterNode;
  readonly #log: LimitedLog;
  readonly #loginFailures = new Map<string, { cause: 'rejected' | 'unsupported'; atMs: number }>();

  constructor(node: ClusterNode, trunks: Trunks) {
    const { tables, world } = node;
    const { counters, log, clock } = world;
    this.#node = node;
    this.#log = new LimitedLog(log, clock.now);
    this.bindings = new Bindings(tables, counters);
    this.rounds = new InviteRounds(tables, counters);
    this.registrant = new Registrant({
      ...{ tables, trunks, counters, log, bindings: this.bindings },
      candidates: () => this.#candidates(),
      failedPeers: () => node.membership.failedPeers(),
      isHolder: () => node.floating?.heldSince !== undefined,
      isClosed: (connection) => world.sip.isClosed?.(connection) === true,
    });
  }

  start({ names, ports }: Pick<PipelineOptions, 'names' | 'ports'>): void {
    const { clock, random } = this.#node.world;
    const { stamper, view } = this.#node;
    this.registrant.start({
      ...{ names, ports, stamper, view, clock, random },
      listenerFor: (target, trunk) => {
        const listener = listenerFor(target, names);
        return listener && advertising(listener, trunk);
      },
    });
  }

  loginFailed(trunk: string, cause: 'rejected' | 'unsupported'): void {
    this.#loginFailures.set(trunk, { cause, atMs: this.#node.world.clock.now() });
    this.#log.warn(
      { trunk },
      cause === 'rejected'
        ? 'a trunk has rejected its credentials; check credentials.user and credentials.password'
        : "a trunk's challenge cannot be answered; ask the carrier for digest authentication with MD5 or SHA-256",
    );
  }

  isKnown(trunk: string): boolean {
    const { tables, presence } = this.#node;
    if (presence.own.isCatchingUp()) return false;
    return this.bindings.of(trunk, clusterOwner) !== undefined || tables.isCaughtUp(globalShard);
  }

  isMoving(trunk: string, hasRegistrantFailed: boolean): boolean {
    const { peer, failures } = this.registrant.attemptAt(trunk) ?? {};
    // After a failure, the next attempt may be minutes away.
    if (failures !== 0) return false;
    const hasSuccessor = peer !== (this.bindings.of(trunk, clusterOwner)?.peer ?? peer);
    return hasSuccessor || hasRegistrantFailed || this.#node.presence.own.isCatchingUp();
  }

  statusOf(trunk: Trunk): AccountStatus {
    const { name, register } = trunk;
    const border = borderSummary(trunk);
    const failure = this.#loginFailures.get(name);
    const ageMs = this.#node.world.clock.now() - (failure?.atMs ?? -Infinity);
    return {
      ...(register && { registration: this.#registrationAt(name) }),
      ...(failure && ageMs < accountLimits.loginFailureMs && { loginFailure: failure.cause }),
      ...(border !== '' && { border }),
    };
  }

  #registrationAt(trunk: string): RegistrationStatus {
    const { state = 'waiting', peer, cause } = this.registrant.attemptAt(trunk) ?? {};
    const binding = this.bindings.of(trunk, clusterOwner);
    return {
      state,
      leftMs: Math.round(this.bindings.leftMs(trunk, clusterOwner)),
      ...(peer && { peer }),
      ...(binding && { address: addressOf(binding.target) }),
      ...(cause && { cause }),
    };
  }

  /** A peer counts while either gossip or its link shows that it lives, so that one broken link moves no registration. */
  #candidates(): Candidate[] {
    const { config, life, membership, tables, world } = this.#node;
    const isInformed = life.hasJoined && !life.isEnding && tables.isCaughtUp(globalShard);
    if (!isInformed) return [];
    const members = membership
      .members()
      .filter(
        ({ name, state }) => name === config.name || state === 'alive' || world.links.isUp(name),
      );
    const isLeaving = life.status === 'draining' || life.leftMs > 0;
    return livingPeers(members).map(({ name, announced: { status, floatingSince } }) => ({
      name,
      isHolder: floatingSince !== undefined,
      // A peer without an application always announces `disabled`, so only that peer knows of its drain.
      isDraining: status === 'draining' || (name === config.name && isLeaving),
    }));
  }
}
