import { hash } from 'node:crypto';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { authParameter, type SipMessage } from '../../../protocol/sip/index.ts';
import type { Field } from '../messages/content.ts';
import { applicationLimits } from '../limits.ts';

const credentialsNames = ['Authorization', 'Proxy-Authorization'];

/** The recipient of a relayed request. */
export interface Destination {
  /** The URI of a new call, or the id of a dialog. */
  readonly id: string;
  /** The realms in which the sender has logged in at this recipient when the call began. */
  readonly realms?: readonly string[] | undefined;
}

/**
 * Relays digest challenges across a bridge, and the credentials that respond to them (RFC 3261 section 22). Credentials
 * cross only to the destination whose nonce they use, or at which their sender has logged in with that realm. Those for
 * the module's own realm would otherwise let a callee guess the caller's password offline.
 */
export class RelayedChallenges {
  /** Digests of the destination and nonce of each relayed challenge. After an eviction, the destination challenges again. */
  readonly #nonces = new OldestFirstMap<string, true>(applicationLimits.relayedChallengesMax);

  /** Returns the challenges of a 401 or 407 that the sender of `request` may respond to. */
  challenges(response: SipMessage, request: SipMessage, destination: Destination): Field[] {
    // A callee that names the module's realm could obtain valid credentials for a nonce of the module.
    const ownRealms = credentialsIn(request)
      .filter(([, value]) => !this.#isFor(destination, value))
      .map(([, value]) => realmOf(value));
    const challenges = fieldsIn(response, ['WWW-Authenticate', 'Proxy-Authenticate']).filter(
      ([, value]) => !ownRealms.includes(realmOf(value)),
    );
    for (const [, value] of challenges) this.#nonces.set(nonceId(destination, value), true);
    return challenges;
  }

  /** Returns the credentials of a request that respond to challenges of `destination`. */
  credentials(request: SipMessage, destination: Destination): Field[] {
    if (this.#nonces.size === 0 && destination.realms === undefined) return [];
    return credentialsIn(request).filter(([, value]) => this.#isFor(destination, value));
  }

  /** A phone may reuse the nonce of its INVITE in the call (RFC 3261 section 22.3), and a new primary knows no nonce. */
  #isFor(destination: Destination, credentials: string): boolean {
    const isLoggedIn = destination.realms?.includes(realmOf(credentials)) === true;
    return isLoggedIn || this.#nonces.has(nonceId(destination, credentials));
  }
}

/** Returns the realms of the credentials among the headers of a request. */
export function realmsIn(fields: readonly Field[]): string[] {
  return fields
    .filter(([name]) => credentialsNames.includes(name))
    .map(([, value]) => realmOf(value));
}

function realmOf(value: string): string {
  return authParameter(value, 'realm');
}

function credentialsIn(request: SipMessage): Field[] {
  return fieldsIn(request, credentialsNames);
}

export function fieldsIn(message: SipMessage, names: readonly string[]): Field[] {
  return names.flatMap((name) => message.headers(name).map((value): Field => [name, value]));
}

function nonceId({ id }: Destination, value: string): string {
  const parts = [id, realmOf(value), authParameter(value, 'nonce')];
  return hash('sha256', parts.join('\n'), 'base64url');
}
