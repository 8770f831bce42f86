import { own } from '../../base/bounded-cache.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { RegistrationReport } from '../messages/index.ts';
import { mayServe, type ClusterView } from '../view/index.ts';
import { hash64, type SipMessage } from '../../protocol/sip/index.ts';
import { isServing } from './holds.ts';
import { registrationLimits } from './limits.ts';

/** The fields of a SIP request that decide whether it follows a registration. */
export type RoutedRequest = Pick<SipMessage, 'method' | 'callId'>;

export type Registration = Omit<RegistrationReport, 'kind'>;

interface StoredRegistration extends Pick<Registration, 'instance' | 'atMs' | 'soleClient'> {
  /** The monotonic time in ms at which the last binding expires. */
  readonly untilMs: number;
}

/** Identifies a client by the Call-ID that all its REGISTER requests share (RFC 3261 section 10.2.4). */
export function clientOf({ callId }: RoutedRequest): string {
  return hash64(callId);
}

/**
 * Records which server last accepted a REGISTER for each routing key. Only that server can reach the phone, so requests
 * for the phone go there until the registration expires, whatever the ring says.
 *
 * A REGISTER is the one request that can move the routing key without making a phone unreachable. It therefore ignores
 * the registration if its sender is the only registered device, or if the server is draining. Phones thus leave a
 * draining server within one registration interval, and return to the ring's choice once no call or lease keeps them.
 */
export class Registrations {
  readonly #now: () => number;
  readonly #registrations = new Map<KeyDigest, StoredRegistration>();

  constructor(now: () => number) {
    this.#now = now;
  }

  get size(): number {
    return this.#registrations.size;
  }

  /**
   * Returns the instance at which a routing key is registered, and whether a request may leave it.
   *
   * @param request the initial SIP request that is being routed. Other traffic, such as a WebSocket that a drain has
   *   just closed, does not follow a registration to a draining instance.
   */
  find(
    digest: KeyDigest,
    view: ClusterView,
    request?: RoutedRequest,
  ): { readonly instance: string; readonly mayLeave: boolean } | undefined {
    const known = this.#registrations.get(digest);
    if (known === undefined || known.untilMs <= this.#now()) return undefined;
    const { instance, soleClient } = known;
    if (!isServing(instance, view)) return undefined;
    if (!mayServe(view, instance, digest)) return undefined;
    const isDraining = view.instances.get(instance)?.status === 'draining';
    return { instance, mayLeave: leaves(request, isDraining, soleClient) };
  }

  /** Returns a routing key's registration as a report for other peers, or undefined if it has expired. */
  reportOf(digest: KeyDigest): Registration | undefined {
    const known = this.#registrations.get(digest);
    if (known === undefined) return undefined;
    const { untilMs, ...rest } = known;
    const expiresSeconds = Math.ceil((untilMs - this.#now()) / 1_000);
    return expiresSeconds > 0 ? { ...rest, digest, expiresSeconds } : undefined;
  }

  /** Stores a registration unless a later one is known. Returns false if the table is full. */
  put({ digest, instance, atMs, soleClient, expiresSeconds }: Registration): boolean {
    const known = this.#registrations.get(digest);
    if (known === undefined && this.size >= registrationLimits.keysMax) return false;
    if (known !== undefined && isLater(known, { atMs, instance })) return true;
    this.#registrations.set(own(digest), {
      instance: own(instance),
      atMs,
      soleClient: own(soleClient),
      untilMs: this.#now() + expiresSeconds * 1_000,
    });
    return true;
  }

  replace(digest: KeyDigest, registration: Registration | undefined): void {
    this.#registrations.delete(digest);
    if (registration !== undefined) this.put(registration);
  }
}

function leaves(
  request: RoutedRequest | undefined,
  isDraining: boolean,
  soleClient: string,
): boolean {
  if (request === undefined) return isDraining;
  return request.method === 'REGISTER' && (isDraining || clientOf(request) === soleClient);
}

/** Orders two registrations in the same way on all peers, in whatever order their reports arrive. */
export function isLater(
  one: Pick<Registration, 'atMs' | 'instance'>,
  other: Pick<Registration, 'atMs' | 'instance'>,
): boolean {
  return one.atMs === other.atMs ? one.instance < other.instance : one.atMs > other.atMs;
}
