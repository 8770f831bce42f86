import type { KeyDeriver } from '../../../cluster/routing/routing-key.ts';
import { sipSubject } from '../../../cluster/routing/rule-subjects.ts';
import {
  canonicalNumber,
  normalSpelling,
  respelledText,
  type RequestItem,
  type Respelling,
} from '../../../protocol/dcr/index.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import type { Address, SipSource } from '../interface.ts';
import type { Visit } from '../visit.ts';

interface SpelledRequest {
  readonly message: SipMessage;
  readonly visit: Visit;
  readonly source: SipSource | undefined;
}

/**
 * Shows a SIP handler the parts of a request that name its routing key as the rules have read them. A guard for `board`
 * would otherwise let `sip:Board@…` pass into the session that `lower` gives it.
 *
 * The message stays as it is, because responses and the other leg of a bridge repeat its addresses (RFC 3261 section 8.2.6.2).
 */
export class KeySpelling {
  readonly #request: SpelledRequest;
  readonly #keys: () => KeyDeriver;
  #respellings: readonly Respelling[] | undefined;

  constructor(request: SpelledRequest, keys: () => KeyDeriver) {
    this.#request = request;
    this.#keys = keys;
  }

  /** Respells the user of an address, or the whole value of a header. */
  of(item: RequestItem, written: string): string {
    const { name } = this.#request.visit.label;
    if (name === undefined || written === name) return written;
    const { rules } = this.#keys();
    // A plug-in does not show what it reads, so only its whole result in another case is respelled, and never the caller.
    if (rules?.kind === 'plugin')
      return item !== 'header from' && written.toLowerCase() === name.toLowerCase()
        ? name
        : written;
    const ofItem = (this.#respellings ??= this.#read()).filter((it) => it.item === item);
    const normal = [normalSpelling(written), canonicalNumber(written)].find((text) =>
      ofItem.some((it) => it.written === text || name === text),
    );
    return ofItem.reduce(respelledText, normal ?? written);
  }

  /** A header with a URI stays as it is written, so that the module can pass it on. */
  ofHeader(name: string, value: string): string {
    if (this.#request.visit.label.name === undefined || /(?:sips?|tel):/i.test(value)) return value;
    return this.of(`header ${name.toLowerCase()}`, value);
  }

  ofAddress(item: RequestItem, address: Address): Address {
    const user = this.of(item, address.user);
    const isOfHost = address.host.endsWith('.') && this.of(item, address.host) !== address.host;
    const host = isOfHost ? address.host.slice(0, -1) : address.host;
    return user === address.user && !isOfHost ? address : { ...address, user, host };
  }

  #read(): readonly Respelling[] {
    const { message, source } = this.#request;
    const [first] = this.#keys().rules?.sipReadings?.(sipSubject(message, source?.address)) ?? [];
    return first?.respellings ?? [];
  }
}
