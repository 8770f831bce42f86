import { hostOf } from '../../../protocol/dcr/http-target.ts';
import type { Notice } from '../../../observability/status/notice.ts';
import {
  attempt,
  errorText,
  type AttemptParts,
  type CertificateSpec,
  type Wanted,
} from './attempt.ts';
import { isoText } from '../../../base/time-text.ts';
import { acmeLimits } from './limits.ts';
import { newKey } from './order.ts';
import { RenewalTime } from './renewal-time.ts';
import { shortHash, type Issued } from './store.ts';

/*
 * Gets and renews the certificates of `tls.acme` from an ACME CA (RFC 8555), without a leader or a database.
 *
 * The cluster state holds the account, the certificates and the attempts (store.ts), so they reach every peer and its disk.
 * The peers take turns by name and by the number of attempts. If a peer lets its turn pass, the next peer orders.
 * A partition costs at most one certificate for each side.
 * Any peer can respond to the challenge, which needs only the account's thumbprint.
 */

export interface CertificatesParts extends AttemptParts {
  readonly specs: readonly CertificateSpec[];
  /** Returns the live peers with this one, but without further worker processes. */
  readonly peers: () => readonly string[];
  /** Whether all live peers have the same cluster state. */
  readonly isSpread: () => boolean;
}

interface Watched extends Wanted {
  renewal?: RenewalTime;
  /** The monotonic time since which an attempt is due, and the number of attempts at that time. */
  due?: { readonly sinceMs: number; readonly count: number } | undefined;
}

/** A token has at least 128 bits in base64url (RFC 8555 section 8.3). */
const challengePath = /^\/\.well-known\/acme-challenge\/([\w-]{22,256})$/u;

export class Certificates {
  readonly #parts: CertificatesParts;
  readonly #watched: readonly Watched[];
  /** The failure of a step that the cluster state could not record. */
  #fault: { readonly error: string; readonly untilMs: number } | undefined;
  #isBusy = false;

  constructor(parts: CertificatesParts) {
    this.#parts = parts;
    this.#watched = parts.specs.map((spec) => ({ ...spec, id: this.#idOf(spec) }));
  }

  /** Returns the certificate that a listener with these names presents, if there is one. */
  issuedFor(names: readonly string[]): Issued | undefined {
    const { store, clock } = this.#parts;
    const own = this.#watched.find(({ id, keyType }) => id === this.#idOf({ names, keyType }));
    return (own && store.issued(own.id)) ?? store.closestTo(names, clock.unixMs());
  }

  /** Returns the body of the response if a request is the CA's challenge for one of the names. */
  challengeResponse(host: string, target: string): string | undefined {
    const { thumbprint } = this.#parts.store;
    const token = challengePath.exec(target)?.[1];
    if (token === undefined || thumbprint === undefined) return undefined;
    if (!this.#watched.some(({ names }) => names.includes(hostOf(host)))) return undefined;
    this.#parts.counters.count('acme', 'challenge');
    return `${token}.${thumbprint}`;
  }

  /** Orders the certificates that are due. It must be called every `stepMs` while this peer is in its cluster, and never rejects. */
  async step(): Promise<void> {
    const { self, store, clock, peers } = this.#parts;
    if (this.#isBusy || clock.now() < (this.#fault?.untilMs ?? 0)) return;
    this.#isBusy = true;
    try {
      const ids = this.#watched.map(({ id }) => id);
      await store.announce(self, ids, this.#parts.settings, clock.unixMs());
      await store.reseal();
      await store.removeUnused(peers(), clock.unixMs());
      for (const watched of this.#watched) await this.#review(watched);
      this.#fault = undefined;
    } catch (error) {
      this.#fault = { error: errorText(error), untilMs: clock.now() + acmeLimits.firstRetryMs };
    }
    this.#isBusy = false;
  }

  notices(): Notice[] {
    const { store, clock } = this.#parts;
    return this.#watched.flatMap((watched): Notice[] => {
      const { id, names, renewal } = watched;
      const { error = this.#fault?.error } = store.attempts(id);
      const which = `the certificate for ${names[0]!}${names.length > 1 ? ` and ${names.length - 1} more` : ''}`;
      const notice = (severity: Notice['severity'], text: string): Notice[] => [
        { severity, kind: 'certificate', text, advice: this.#outlook(watched) },
      ];
      if (store.issued(id) === undefined)
        return error === undefined
          ? notice('warning', `cannot serve ${which} yet`)
          : notice('critical', `cannot get ${which}: ${error}`);
      const isDue = renewal !== undefined && clock.unixMs() >= renewal.dueUnixMs;
      return isDue && error !== undefined
        ? notice('warning', `cannot renew ${which}: ${error}`)
        : [];
    });
  }

  #outlook(wanted: Wanted): string {
    const { store, clock } = this.#parts;
    const awaited = this.#awaitedPeers(wanted).join(', ');
    if (awaited !== '')
      return `The order waits until you restart ${awaited} with the same acme settings and names, for up to ${acmeLimits.rolloutMs / 60_000} minutes.`;
    const { nextUnixMs, peer } = store.attempts(wanted.id);
    const isWaiting = peer === undefined && nextUnixMs > clock.unixMs();
    return `The next attempt is ${isWaiting ? `at ${isoText(nextUnixMs)}` : 'due or under way'}.`;
  }

  #idOf({ names, keyType }: CertificateSpec): string {
    const { directory } = this.#parts.settings;
    return shortHash([directory, keyType, ...names.toSorted()].join(' '));
  }

  async #review(watched: Watched): Promise<void> {
    const { store, clock, isSpread } = this.#parts;
    await this.#askForAdvice(watched);
    if (!this.#isDue(watched)) return (watched.due = undefined);
    const { count } = store.attempts(watched.id);
    if (watched.due?.count !== count) watched.due = { count, sinceMs: clock.now() };
    const waitMs =
      this.#turnOf(watched.id) * acmeLimits.turnMs + (isSpread() ? 0 : acmeLimits.spreadMs);
    if (clock.now() - watched.due.sinceMs < waitMs) return;
    const { accountKey } = store;
    // The order follows in a later step, when all peers know the thumbprint.
    if (accountKey === undefined) return store.setAccountKey(await newKey('ecdsa'));
    watched.due = undefined;
    await attempt(watched, accountKey, this.#parts);
  }

  async #askForAdvice(watched: Watched): Promise<void> {
    const { store, clock, settings, connect, counters } = this.#parts;
    const certificate = store.issued(watched.id)?.certificate;
    if (certificate === undefined) return;
    if (watched.renewal?.certificate !== certificate)
      watched.renewal = new RenewalTime(certificate);
    if (!watched.renewal.needsAdvice(clock.unixMs())) return;
    if (!(await watched.renewal.ask(settings.directory, connect())))
      counters.count('acme', 'no-renewal-info');
  }

  #isDue(watched: Watched): boolean {
    const { id, renewal } = watched;
    const { store, clock } = this.#parts;
    const unixMs = clock.unixMs();
    // Another peer may have renewed the certificate while this one asked for advice.
    if (renewal?.certificate !== store.issued(id)?.certificate) return false;
    return (
      unixMs >= (renewal?.dueUnixMs ?? 0) &&
      this.#awaitedPeers(watched).length === 0 &&
      this.#mayAttempt(id)
    );
  }

  #mayAttempt(id: string): boolean {
    const { self, store, clock, peers } = this.#parts;
    const unixMs = clock.unixMs();
    const { peer = self, beganUnixMs, nextUnixMs } = store.attempts(id);
    // The wait of a peer whose clock was far ahead would let the certificate expire.
    if (beganUnixMs > unixMs + acmeLimits.retryMsMax) return true;
    const isRunning =
      peer !== self && peers().includes(peer) && unixMs < beganUnixMs + acmeLimits.orderMs;
    return !isRunning && unixMs >= nextUnixMs;
  }

  /** Returns the peers that would not respond to the challenge, because they have not been restarted with new names yet. */
  #awaitedPeers({ id, names }: Wanted): readonly string[] {
    const { self, store, clock, peers, startedMs } = this.#parts;
    if (store.issued(id) !== undefined || clock.now() - startedMs >= acmeLimits.rolloutMs)
      return [];
    // The challenge does not depend on the key type.
    const ids = (['ecdsa', 'rsa'] as const).map((keyType) => this.#idOf({ names, keyType }));
    return peers().filter(
      (peer) => peer !== self && !store.idsOf(peer).some((it) => ids.includes(it)),
    );
  }

  /** Each attempt passes the first turn on, because one peer may have no route to the CA. */
  #turnOf(id: string): number {
    const { self, store, peers } = this.#parts;
    const users = peers()
      .filter((peer) => store.idsOf(peer).includes(id))
      .sort();
    const first = store.attempts(id).count % users.length;
    return (users.indexOf(self) - first + users.length) % users.length;
  }
}
