import { BoundedCache, own } from '../base/bounded-cache.ts';
import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { Timer } from '../base/timer.ts';
import type { RegistrationReport } from '../cluster/messages/index.ts';
import type { ClusterView } from '../cluster/view/index.ts';
import type { Envelope } from '../routing/envelope.ts';
import { hash64, parseNameAddress, type Assignment, type SipMessage } from '../sip/index.ts';
import { ruleKeyOf } from './keys-in-use.ts';
import { leaseLimits, registrationLimits } from './limits.ts';
import { clientOf, followsRegistrations, type Registrations } from './registrations.ts';

export interface RegistrationAnnouncerParts {
  readonly registrations: Registrations;
  readonly view: () => ClusterView;
  readonly counters: Counters;
  readonly clock: Clock & { readonly originMs: number };
  /** Whether requests can have routing keys from rules, and the configuration lets registrations keep them. */
  readonly isEnabled: () => boolean;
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
  /** The instance and routing key of each recent REGISTER, because the response carries neither. */
  #sent: BoundedCache<Assignment> | undefined;
  /** The peers to which the next scan sends the table. */
  #newcomers = new Set<string>();
  #scan: Iterator<undefined> | undefined;

  constructor(parts: RegistrationAnnouncerParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#step());
    this.#timer.set(parts.clock.now() + leaseLimits.repeatMs);
  }

  /** Observes a REGISTER that this peer has routed. An embedded module is skipped, because its state is replicated. */
  sent(request: SipMessage, envelope: Envelope): void {
    const { view, isEnabled } = this.#parts;
    const { instance } = envelope;
    if (!isEnabled() || view().instances.get(instance)?.applications[0] === undefined) return;
    const keyDigest = ruleKeyOf(envelope, request.callId);
    if (keyDigest === '') return;
    this.#sent ??= new BoundedCache(registrationLimits.pendingMax);
    this.#sent.set(nameOf(request), { instance: own(instance), keyDigest: own(keyDigest) });
  }

  /** Observes a 2xx to a REGISTER, which lists all current bindings (RFC 3261 section 10.3 step 8). */
  accepted(response: SipMessage): void {
    const sent = this.#sent?.peek(nameOf(response));
    if (sent === undefined) return;
    const { registrations, clock } = this.#parts;
    const { instance, keyDigest: digest } = sent;
    const lifetimes = bindingSeconds(response);
    const known = registrations.reportOf(digest);
    // A server without bindings says nothing about the devices that are registered at another one.
    const isConcerned = known?.instance === instance || known?.soleClient === clientOf(response);
    if (lifetimes.length === 0 && !isConcerned) return;
    this.#announce({
      kind: 'registration',
      digest,
      instance,
      // The report must supersede the known one even if that came from a peer whose clock is ahead.
      atMs: Math.max(Math.round(clock.originMs + clock.now()), (known?.atMs ?? 0) + 1),
      expiresSeconds: Math.min(Math.max(0, ...lifetimes), registrationLimits.expiresSecondsMax),
      soleClient: lifetimes.length === 1 ? clientOf(response) : '',
    });
  }

  #announce(report: RegistrationReport): void {
    const { peers, notify } = this.#parts;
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
        const report = this.#isSender(digest, peer) ? registrations.reportOf(digest) : undefined;
        if (report !== undefined) notify(peer, { kind: 'registration', ...report });
      }
      yield undefined;
    }
  }

  /** Whether this peer is one of the few that send a registration to a newcomer, which would else get it from all. */
  #isSender(digest: KeyDigest, newcomer: string): boolean {
    const { self, ring, peers = ring } = this.#parts.view();
    const { senders } = registrationLimits;
    const chosen = peers.successors(digest, senders + 1).filter((name) => name !== newcomer);
    return chosen.length < senders || chosen.slice(0, senders).includes(self);
  }
}

/** The name includes the To header, so that a client cannot make one user's response count for another's request. */
function nameOf(message: SipMessage): string {
  const user = parseNameAddress(message.header('to') ?? '')?.uri ?? '';
  return hash64(message.callId, ` ${message.cseqNumber} `, user);
}

/** Returns the remaining lifetime of each binding. Some registrars state it only in Expires, or list removed bindings. */
function bindingSeconds(response: SipMessage): number[] {
  const common = secondsOf(response.header('expires')) ?? registrationLimits.defaultSeconds;
  return response
    .headers('contact')
    .flatMap((value) => parseNameAddress(value) ?? [])
    .map(({ parameters }) => parameters.find(([name]) => name.toLowerCase() === 'expires'))
    .map((expires) => secondsOf(expires?.[1]) ?? common)
    .filter((seconds) => seconds > 0);
}

function secondsOf(text = ''): number | undefined {
  return /^\d+$/.test(text.trim()) ? Number(text) : undefined;
}
