import { dcrLimits } from './limits.ts';
import type { AddressReader } from './address-reader.ts';
import { bareNumber, canonicalNumber, isPhone } from './number.ts';
import type { NumberResolver } from './rules.ts';
import type { UriParts } from './subject.ts';
import { valueOf, type Value } from './value.ts';

/** The part of a resolved URI that a variable selects, or undefined for the whole URI. */
export type ResolvedPart = 'user' | 'host' | undefined;

/**
 * Resolves URIs for `resolve` variables. Telephone numbers go through the ENUM resolver, and other URIs are unchanged.
 * The class also records the number for which an evaluation is waiting.
 */
export class Resolution {
  readonly addresses: AddressReader;
  readonly #numbers: NumberResolver;
  /** The telephone number whose pending ENUM lookup stopped the last evaluation. */
  pendingNumber = '';

  constructor(addresses: AddressReader, numbers: NumberResolver) {
    this.addresses = addresses;
    this.#numbers = numbers;
  }

  /**
   * Resolves a URI and returns the selected part of the result.
   *
   * @param outside the parameters that follow a URI written without angle brackets. Formally they are header
   *   parameters, but a `user=phone` among them can only refer to the URI.
   */
  uri(text: string, part: ResolvedPart, outside: UriParts['parameters'] = []): Value {
    const plain = part === 'user' ? this.addresses.plainUser(text) : undefined;
    if (plain !== undefined) return plain.startsWith('+') ? this.#number(plain, part) : plain;
    const parts = this.addresses.uri(text);
    if (parts === undefined) return null;
    const number = this.#numberIn(parts, part, outside);
    if (number !== undefined) return this.#number(number, part);
    return part === undefined ? valueOf(this.addresses.text(text)) : valueOf(parts[part]);
  }

  #numberIn(
    parts: UriParts,
    part: ResolvedPart,
    outside: UriParts['parameters'],
  ): string | undefined {
    const { scheme, user = '', parameters } = parts;
    if (scheme === 'tel') return user;
    if (isPhone(parameters) || isPhone(outside)) return canonicalNumber(user);
    // Without `user=phone`, the host may identify the company that owns the number, so ENUM does not replace it.
    return part === 'host' ? undefined : this.addresses.unmarkedNumber(parts);
  }

  /** Returns the resolved user part of a text that is a URI, a number or already a user part. */
  userOf(text: string): Value {
    if (this.addresses.uri(text) !== undefined) return this.uri(text, 'user');
    if (canonicalNumber(text) !== undefined) return this.#number(text, 'user');
    return valueOf(text);
  }

  #number(text: string, part: ResolvedPart): Value {
    const number = canonicalNumber(text);
    // A local number such as *21# has no E.164 form to look up.
    if (number === undefined) return part === 'host' ? null : valueOf(bareNumber(text));
    const answer = this.#numbers.resolve(number);
    if (answer === undefined) {
      this.pendingNumber = number;
      return undefined;
    }
    if (part === undefined) return valueOf(this.addresses.text(answer));
    const parts = answer === number ? undefined : this.addresses.uri(answer);
    if (parts !== undefined) return valueOf(parts[part]);
    return part === 'user' ? number : null;
  }
}

/** Splits a comma list of name-addrs; commas in quotes and angle brackets do not count. */
export function splitList(text: string): readonly string[] {
  const elements: string[] = [];
  let start = 0;
  let isQuoted = false;
  let isBracketed = false;
  for (let at = 0; at < text.length && elements.length < dcrLimits.listElementsMax; at += 1) {
    const character = text[at];
    if (character === '\\' && isQuoted) at += 1;
    else if (character === '"') isQuoted = !isQuoted;
    else if (isQuoted) continue;
    else if (character === '<' || character === '>') isBracketed = character === '<';
    else if (character === ',' && !isBracketed) {
      elements.push(text.slice(start, at).trim());
      start = at + 1;
    }
  }
  if (elements.length < dcrLimits.listElementsMax) elements.push(text.slice(start).trim());
  return elements;
}
