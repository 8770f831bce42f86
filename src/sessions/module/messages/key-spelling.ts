import type { KeyDeriver } from '../../../cluster/routing/routing-key.ts';
import { sipSubject } from '../../../cluster/routing/rule-subjects.ts';
import {
  canonicalNumber,
  normalSpelling,
  respelledText,
  type RequestItem,
  type Respelling,
  type SipSubject,
} from '../../../protocol/dcr/index.ts';
import { parseNameAddress, type SipMessage } from '../../../protocol/sip/index.ts';
import type { Address, SipSource } from '../interface.ts';
import type { Visit } from '../visit.ts';

/** Matches a text that has the scheme or the at sign of an address twice. */
const secondAddress = /(?:@|%40).*(?:@|%40)|(?:sips?|tel)(?::|%3A).*(?:sips?|tel)(?::|%3A)/i;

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
    // An expression may end at the parameters of a user (RFC 3966 section 3).
    const normal = [
      normalSpelling(written),
      canonicalNumber(written),
      written.split(';', 1)[0],
    ].find((text) => ofItem.some((it) => it.written === text || name === text));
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

  /**
   * Whether a rule has taken a text in From or To for an address, although it is in the display name or a parameter, as in
   * `"sip:42@" <sip:7@example.com>`.
   */
  get isMisread(): boolean {
    const { message, source, visit } = this.#request;
    const isOdd = (name: string): boolean => secondAddress.test(message.header(name) ?? '');
    if ((visit.label.name ?? visit.label.hash) === undefined || !(isOdd('From') || isOdd('To')))
      return false;
    const subject = sipSubject(message, source?.address);
    const plain = (name: string, value: string): string =>
      /^(?:from|to|f|t)$/i.test(name) ? withOneAddress(value) : value;
    const other: SipSubject = {
      ...subject,
      header: (name) => subject.header(name) && plain(name, subject.header(name)!),
      headers: (name) => subject.headers(name).map((value) => plain(name, value)),
    };
    const { rules } = this.#keys();
    // A rule that returns the display name itself has the same text apart from these characters.
    const [read, meant] = [subject, other].map((it) => {
      const key = rules?.sipKey(it);
      return typeof key === 'string' ? withoutSigns(key).toLowerCase() : undefined;
    });
    return read !== meant;
  }

  #read(): readonly Respelling[] {
    const { message, source } = this.#request;
    const [first] = this.#keys().rules?.sipReadings?.(sipSubject(message, source?.address)) ?? [];
    return first?.respellings ?? [];
  }
}

/** Removes the colons and at signs that a header has outside the scheme and the user of its URI. */
function withOneAddress(value: string): string {
  const { uri = '' } = parseNameAddress(value) ?? {};
  const [start = ''] = /^[^:]*:(?:[^@;?]*(?:;[^@:]*)?@)?/.exec(uri) ?? [];
  const at = value.lastIndexOf(uri);
  return withoutSigns(value.slice(0, at)) + start + withoutSigns(value.slice(at + start.length));
}

function withoutSigns(text: string): string {
  return text.replace(/@|%40|(?<=sips?|tel)(?::|%3A)/gi, '_');
}
