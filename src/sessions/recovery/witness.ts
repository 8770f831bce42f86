import type { SignsOfLife } from '../../cluster/availability/sip-monitor.ts';
import type { Clock } from '../../base/clock.ts';
import { PeerRequest } from '../../cluster/messages/index.ts';
import { recoveryLimits } from './limits.ts';

export interface Question {
  readonly instance: string;
  /** Whether the server is in doubt, so that it is to be probed. */
  readonly isInDoubt: boolean;
  /** Whether the server is known to respond to probes. */
  readonly mayProbe: boolean;
}

export interface Testimony {
  /** The peer that the witness takes for the owner of the instance's shard. */
  readonly owner: string | undefined;
  /** `own-closed` comes from the server's own peer, and `silent` means that even its host has not responded for `silentMs`. */
  readonly server: 'alive' | 'own-closed' | 'closed' | 'silent' | 'unknown';
  readonly downEngines: readonly string[];
}

/** Asks a peer what it finds about a server. The reply has the results of the probes that earlier requests have caused. */
export const testimonyRequest = new PeerRequest<Question, Testimony>(
  'GET',
  '/testimony',
  recoveryLimits.pollBytesMax,
);

/** What a peer can find out about the server of an instance by itself. */
export interface Senses {
  /** Sends a keep-alive, which fails if the server's port is closed. */
  testPort(instance: string): void;
  isPortClosed(instance: string): boolean;
  /** Returns the time since the port was found closed, or Infinity if it counts as open. */
  sinceClosedMs(instance: string): number;
  /** Returns undefined if this peer cannot send to the server. */
  signsOfLife(instance: string): SignsOfLife | undefined;
  /** Whether the health checks find fault with the server, or its own peer has no link. */
  isSuspect(instance: string): boolean;
  /** Whether the server runs beside a peer of its own. */
  isSidecar(instance: string): boolean;
  /** Connects to the server's host. Even a refusal shows that it runs. `done` gets undefined if the result says nothing. */
  probeHost(instance: string, done: (isUp: boolean | undefined) => void): void;
  /** Makes this peer's health checks take the server for down, so that its calls go elsewhere. */
  declareDown(instance: string): void;
  ownerOf(instance: string): string | undefined;
  downEngines(): string[];
}

interface Findings {
  askedAtMs: number;
  probedAtMs: number;
  respondedAtMs: number;
  responses: number;
  /** The start of the first host probe that has failed since the last sign of life, and the end of the latest one. */
  failedSinceMs: number;
  failedUntilMs: number;
}

/** Probes a server for as long as the owner of its shard asks about it. A paused server differs from a dead host in that its kernel still responds. */
export class Witness {
  readonly #senses: Senses;
  readonly #clock: Clock;
  readonly #ownInstance: string;
  readonly #findings = new Map<string, Findings>();

  constructor(senses: Senses, clock: Clock, ownInstance: string) {
    this.#senses = senses;
    this.#clock = clock;
    this.#ownInstance = ownInstance;
  }

  readonly testify = (question: Question): Testimony => {
    const senses = this.#senses;
    const server = question.isInDoubt ? this.#examine(question) : 'unknown';
    return { owner: senses.ownerOf(question.instance), server, downEngines: senses.downEngines() };
  };

  #examine({ instance, mayProbe }: Question): Testimony['server'] {
    const senses = this.#senses;
    const nowMs = this.#clock.now();
    const findings = this.#findingsOf(instance, nowMs);
    if (nowMs - findings.probedAtMs >= recoveryLimits.checkMs)
      this.#probe(instance, findings, mayProbe);
    const isClosed = senses.isPortClosed(instance);
    if (instance === this.#ownInstance) return isClosed ? 'own-closed' : 'alive';
    const silentMs = findings.failedUntilMs - findings.failedSinceMs;
    // A firewall may drop the host probe of a healthy server, so its silence must show in another way too.
    if (silentMs < recoveryLimits.silentMs || !(mayProbe || senses.isSuspect(instance))) {
      if (isClosed) return 'closed';
      return nowMs - findings.respondedAtMs <= recoveryLimits.silentMs ? 'alive' : 'unknown';
    }
    senses.declareDown(instance);
    // Gossip forgets the other side of a long partition, after which a minority could pass as a majority.
    return silentMs > recoveryLimits.silentMsMax ? 'unknown' : 'silent';
  }

  /** Findings from before a pause of this peer, or from an earlier doubt, are void. */
  #findingsOf(instance: string, nowMs: number): Findings {
    for (const [name, { askedAtMs }] of this.#findings)
      if (nowMs - askedAtMs > 2 * recoveryLimits.freshMs) this.#findings.delete(name);
    const findings = this.#findings.getOrInsert(instance, {
      ...{ askedAtMs: nowMs, probedAtMs: -Infinity, respondedAtMs: -Infinity },
      ...{ failedSinceMs: nowMs, failedUntilMs: nowMs, responses: Infinity },
    });
    const responses = this.#senses.signsOfLife(instance)?.responses ?? 0;
    if (responses > findings.responses)
      findings.respondedAtMs = findings.failedSinceMs = findings.failedUntilMs = nowMs;
    findings.responses = responses;
    findings.askedAtMs = nowMs;
    return findings;
  }

  #probe(instance: string, findings: Findings, mayProbe: boolean): void {
    const [senses, clock] = [this.#senses, this.#clock];
    // The time since an earlier doubt has had no probes, so it is no silence of the server.
    const isAfterGap = clock.now() - findings.probedAtMs > recoveryLimits.freshMs;
    if (isAfterGap) findings.failedSinceMs = findings.failedUntilMs = clock.now();
    findings.probedAtMs = clock.now();
    senses.testPort(instance);
    if (instance === this.#ownInstance) return;
    if (mayProbe) senses.signsOfLife(instance)?.ping();
    senses.probeHost(instance, (isUp) => {
      if (isUp === false) findings.failedUntilMs = clock.now();
      else findings.failedSinceMs = findings.failedUntilMs = clock.now();
    });
  }
}
