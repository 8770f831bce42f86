import type { Primary } from './messages.ts';
import type { SessionPorts } from './ports.ts';
import type { RoleCheck } from './role-check.ts';

/** Judges whether the primary of a session at another instance still runs, and whether requests reach it. */
export class Reachability {
  readonly #ports: SessionPorts;
  readonly #roles: Pick<RoleCheck, 'isResuming'>;

  constructor(ports: SessionPorts, roles: Pick<RoleCheck, 'isResuming'>) {
    this.#ports = ports;
    this.#roles = roles;
  }

  /**
   * Returns whether the given primary runs on another instance that is alive according to gossip, has not restarted and
   * is not disabled.
   */
  isAlive({ instance, epoch }: Primary): boolean {
    const seen = instance === this.#ports.self ? undefined : this.#ports.seen(instance);
    return seen !== undefined && seen.isServing && seen.epoch <= epoch;
  }

  /** Returns whether requests can be forwarded to a primary, now or after a short wait. */
  isReachable(holder: Primary): boolean {
    return this.wayTo(holder) !== 'none';
  }

  wayTo(holder: Primary): 'open' | 'searching' | 'none' {
    if (!this.isAlive(holder)) return 'none';
    if (this.#ports.seen(holder.instance)?.isLinked === true) return 'open';
    // After a stall, a missing link says nothing about the other instance.
    return this.#roles.isResuming ? 'searching' : this.#ports.detourTo(holder.instance);
  }
}
