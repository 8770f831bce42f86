import { hash } from 'node:crypto';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { authParameter, type SipMessage } from '../../../protocol/sip/index.ts';
import type { Field } from '../messages/content.ts';
import { applicationLimits } from '../limits.ts';

/**
 * Relays digest challenges across a bridge, and the credentials that respond to them (RFC 3261 section 22). Credentials
 * cross only to the destination whose nonce they use. Those for the module's own realm would otherwise let a callee
 * guess the caller's password offline.
 */
export class RelayedChallenges {
  /** Digests of the destination and nonce of each relayed challenge. After an eviction, the destination challenges again. */
  readonly #nonces = new OldestFirstMap<string, true>(applicationLimits.relayedChallengesMax);

  /** Returns the challenges of a 401 or 407 that the sender of `request` may respond to. */
  challenges(response: SipMessage, request: SipMessage, destination: string): Field[] {
    // A callee that names the module's realm could obtain valid credentials for a nonce of the module.
    const ownRealms = credentialsIn(request)
      .filter(([, value]) => !this.#nonces.has(nonceId(destination, value)))
      .map(([, value]) => authParameter(value, 'realm'));
    const challenges = fieldsIn(response, ['WWW-Authenticate', 'Proxy-Authenticate']).filter(
      ([, value]) => !ownRealms.includes(authParameter(value, 'realm')),
    );
    for (const [, value] of challenges) this.#nonces.set(nonceId(destination, value), true);
    return challenges;
  }

  /** Returns the credentials of a request that respond to challenges of `destination`. */
  credentials(request: SipMessage, destination: string): Field[] {
    if (this.#nonces.size === 0) return [];
    return credentialsIn(request).filter(([, value]) =>
      this.#nonces.has(nonceId(destination, value)),
    );
  }
}

function credentialsIn(request: SipMessage): Field[] {
  return fieldsIn(request, ['Authorization', 'Proxy-Authorization']);
}

export function fieldsIn(message: SipMessage, names: readonly string[]): Field[] {
  return names.flatMap((name) => message.headers(name).map((value): Field => [name, value]));
}

function nonceId(destination: string, value: string): string {
  const parts = [destination, authParameter(value, 'realm'), authParameter(value, 'nonce')];
  return hash('sha256', parts.join('\n'), 'base64url');
}
