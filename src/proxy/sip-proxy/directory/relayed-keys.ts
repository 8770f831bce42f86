import { ruleKeyOf } from '../../../cluster/affinity/keys-in-use.ts';
import { leaseLimits } from '../../../cluster/affinity/limits.ts';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { branchOf } from '../rewrite/branch.ts';

interface PendingCalls {
  readonly isSilent: (branch: string) => boolean;
  readonly ringsAt: (instance: string, digest: KeyDigest) => boolean;
}

/**
 * The routing keys of the new calls that this peer has relayed to another peer, until their final response. Such an INVITE
 * or its record may be waiting in a paused peer, so that the keepers of its instance do not know of it.
 */
export class RelayedKeys {
  readonly #calls: PendingCalls;
  /** The branch of the oldest silent INVITE for each instance and routing key. */
  readonly #branches = new BoundedCache<string>(leaseLimits.relayedKeysMax);

  constructor(calls: PendingCalls) {
    this.#calls = calls;
  }

  add(request: SipMessage, envelope: Envelope): void {
    if (request.method !== 'INVITE' || request.toTag !== undefined) return;
    const { instance, keyDigest } = envelope;
    if (ruleKeyOf(envelope, request) === noDigest || this.#hasSilent(instance, keyDigest)) return;
    this.#branches.set(`${instance} ${keyDigest}`, branchOf(request));
  }

  has(instance: string, digest: KeyDigest): boolean {
    return this.#hasSilent(instance, digest) || this.#calls.ringsAt(instance, digest);
  }

  #hasSilent(instance: string, digest: KeyDigest): boolean {
    const branch = this.#branches.get(`${instance} ${digest}`);
    return branch !== undefined && this.#calls.isSilent(branch);
  }
}
