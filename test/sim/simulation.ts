import { inspect } from 'node:util';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import type { SipMessage } from '../../src/protocol/sip/index.ts';
import {
  SimulatedCluster,
  type Death,
  type SimulationOptions,
} from '../../src/testing/simulated-cluster.ts';
import type { Hop } from '../../src/testing/trace.ts';
import type { UserAgent } from '../../src/testing/user-agent.ts';
import { audit } from './audit.ts';
import { SipServers } from './upstream-application.ts';

export type { Death, SimulationOptions };

/** One request as an application was given it. */
export interface Delivery {
  readonly instance: string;
  readonly message: SipMessage;
  readonly hop: Hop;
}

/** A cluster with SIP servers beside its peers, and what is known of its calls afterwards. */
export class Simulation extends SimulatedCluster<UserAgent> {
  readonly #endedAt = new Map<string, number>();
  readonly #disabledAt = new Map<string, number>();

  readonly servers: SipServers;

  constructor(options: SimulationOptions, servers: SipServers = new SipServers()) {
    super(options, (peer) => servers.host(peer));
    this.servers = servers;
  }

  override disable(name: string): void {
    this.#disabledAt.set(name, this.clock.nowMs);
    super.disable(name);
  }

  override leave(name: string): void {
    this.#endedAt.set(name, this.clock.nowMs);
    super.leave(name);
  }

  override kill(name: string, death: Death, noticedMs: number): void {
    this.#endedAt.set(name, this.clock.nowMs);
    super.kill(name, death, noticedMs);
  }

  /** Requests of a call as applications were given them, in order. */
  deliveries(callId: string, method?: string): Delivery[] {
    const found: Delivery[] = [];
    for (const hop of this.trace.hops) {
      const { message, leg, from } = hop;
      if (leg !== 'application' || message?.isRequest !== true) continue;
      if (message.callId !== callId || !this.peers.has(from)) continue;
      if (method === undefined || message.method === method) {
        found.push({ instance: from, message, hop });
      }
    }
    return found;
  }

  /** Instance that a call's INVITE was given to first. */
  instanceOf(callId: string): string | undefined {
    return this.deliveries(callId, 'INVITE')[0]?.instance;
  }

  /** Key digest that a call's first request was stamped with. */
  keyDigestOf(callId: string): string {
    const first = this.trace.hops.find(
      ({ message, from }) =>
        message?.isRequest === true && message.callId === callId && this.peers.has(from),
    );
    // What an application begins has no envelope.
    return first?.envelope?.keyDigest ?? digestOf(callId);
  }

  /** Who serves in place of an instance, as a peer that knows everything sees it. */
  successorOf(instance: string, keyDigest: string): string | undefined {
    const knowing = this.ready.find((peer) => peer.name !== instance);
    return knowing?.view.ring.successors(keyDigest, 3).find((name) => name !== instance);
  }

  /** Instance that has a call: it was given the first request, or began it. */
  homeOf(callId: string): string | undefined {
    const first = this.trace.hops.find(
      ({ message, leg }) => leg === 'application' && message?.callId === callId,
    );
    return first?.from.replace(/-app$/, '');
  }

  /** When an instance was disabled. */
  disabledAt(instance: string): number | undefined {
    return this.#disabledAt.get(instance);
  }

  /** When an instance left or died. */
  endedAt(instance: string): number | undefined {
    return this.#endedAt.get(instance);
  }

  /** Faults of the trace, and of the peers' own code. */
  faults(): string[] {
    const faults = audit({
      hops: this.trace.hops,
      peers: this.peers,
      endedAt: (instance) => this.#endedAt.get(instance),
      disabledAt: (instance) => this.#disabledAt.get(instance),
    }).map(({ callId, text }) => `${text}\n${this.trace.ofCall(callId)}`);
    for (const { name, defects } of this.peers.values()) {
      for (const defect of defects) faults.push(`${name}: ${inspect(defect)}`);
    }
    return faults;
  }
}
