import { leaseLimits, registrationLimits } from '../affinity/limits.ts';
import {
  followsRegistrations,
  type Registration,
  type Registrations,
} from '../affinity/registrations.ts';
import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { Timer } from '../base/timer.ts';
import type { RegistrationReport } from '../cluster/messages/index.ts';
import type { ClusterView } from '../cluster/view/index.ts';

export interface RegistrationAnnouncerParts {
  readonly registrations: Registrations;
  readonly view: () => ClusterView;
  readonly counters: Counters;
  readonly clock: Clock;
  /** Returns the other living peers. */
  readonly peers: () => readonly string[];
  readonly notify: (peer: string, message: RegistrationReport) => void;
}

/**
 * Fills the table of registrations. The ingress peer of a REGISTER reports the registrar's 2xx to all peers, so that the
 * table outlives any of them. A peer whose link comes up receives the table from the others.
 */
export class RegistrationAnnouncer {
  readonly #parts: RegistrationAnnouncerParts;
  readonly #timer: Timer;
  /** The peers to which the next scan sends the table. */
  #newcomers = new Set<string>();
  #scan: Iterator<undefined> | undefined;

  constructor(parts: RegistrationAnnouncerParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#step());
    this.#timer.set(parts.clock.now() + leaseLimits.repeatMs);
  }

  announce(registration: Registration): void {
    const { registrations, peers, notify } = this.#parts;
    const { digest, instance, expiresSeconds } = registration;
    if (expiresSeconds === 0 && registrations.reportOf(digest)?.instance !== instance) return;
    const report = { kind: 'registration', ...registration } as const;
    this.receive(report);
    for (const peer of peers()) notify(peer, report);
  }

  receive(report: RegistrationReport): void {
    const { registrations, counters } = this.#parts;
    if (!registrations.put(report)) counters.count('claims', 'registrations-full');
  }

  peerUp(peer: string): void {
    const { registrations, view, clock } = this.#parts;
    if (registrations.size === 0 || !followsRegistrations(view())) return;
    this.#newcomers.add(peer);
    if (this.#scan === undefined) this.#timer.set(clock.now());
  }

  stop(): void {
    this.#timer.stop();
  }

  #step(): void {
    const nowMs = this.#parts.clock.now();
    this.#scan ??= this.#steps();
    for (let scanned = 0; scanned < leaseLimits.batchKeys; scanned++) {
      if (this.#scan.next().done !== true) continue;
      this.#scan = undefined;
      return this.#timer.set(this.#newcomers.size > 0 ? nowMs : nowMs + leaseLimits.repeatMs);
    }
    this.#timer.set(nowMs + leaseLimits.batchPauseMs);
  }

  *#steps(): Generator<undefined> {
    const { registrations, notify } = this.#parts;
    const newcomers = this.#newcomers;
    this.#newcomers = new Set();
    for (const digest of registrations.digests()) {
      for (const peer of newcomers) {
        const report = this.isSender(digest, peer) ? registrations.reportOf(digest) : undefined;
        if (report !== undefined) notify(peer, { kind: 'registration', ...report });
      }
      yield undefined;
    }
  }

  /** Whether this peer is one of the few that send a registration to a newcomer, which would else get it from all. */
  isSender(digest: KeyDigest, newcomer: string): boolean {
    const { self, ring, peers = ring } = this.#parts.view();
    const { senders } = registrationLimits;
    const chosen = peers.successors(digest, senders + 1).filter((name) => name !== newcomer);
    return chosen.length < senders || chosen.slice(0, senders).includes(self);
  }
}
