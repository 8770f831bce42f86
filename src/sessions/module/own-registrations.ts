import { hash } from 'node:crypto';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { canonicalName } from '../../protocol/sip/index.ts';
import type { ClientRequest, UnsentRequest } from './client-requests.ts';
import { applicationLimits } from './limits.ts';
import { addressesIn, soleAddress } from './messages/parsed-address.ts';

/**
 * Gives all REGISTER requests of the module for one binding the same Call-ID and increasing CSeq numbers (RFC 3261
 * sections 10.2 and 10.2.4). Other contacts of the same address of record get another Call-ID, because a registrar that
 * identifies bindings by Call-ID would replace one with the other.
 */
export class OwnRegistrations {
  /** The Call-ID and the last CSeq number of each binding, least recently used first. */
  readonly #bindings = new OldestFirstMap<string, { readonly callId: string; sequence: number }>(
    applicationLimits.ownRegistrationsMax,
  );
  readonly #count: (reason: string) => void;

  constructor(count: (reason: string) => void) {
    this.#count = count;
  }

  /** Numbers a REGISTER after the previous one of its binding. The first REGISTER keeps its own Call-ID. */
  continued(register: UnsentRequest): Pick<ClientRequest, 'parts' | 'nextSequence'> {
    const id = bindingId(register);
    const binding = this.#bindings.get(id) ?? { callId: register.callId, sequence: 0 };
    this.#bindings.delete(id);
    if (this.#bindings.size === applicationLimits.ownRegistrationsMax)
      this.#count('registration-limit');
    this.#bindings.set(id, binding);
    const nextSequence = (): number => ++binding.sequence;
    const parts = { ...register, callId: binding.callId, sequence: nextSequence() };
    return { parts, nextSequence };
  }
}

/** Identifies a binding by its registrar, route, address of record and contacts, without parameters such as `expires`. */
function bindingId({ uri, routes, to, headers = [] }: UnsentRequest): string {
  const values = headers.flatMap(([name, value]) =>
    canonicalName(name) === 'contact' ? value : [],
  );
  const contacts = addressesIn(values).map((contact) => contact.uri);
  const parts = [uri, ...routes, soleAddress(to).uri, ...contacts.sort()];
  return hash('sha256', parts.join('\n'), 'base64url');
}
