import { canonicalName, type ResponseParts } from '../../../protocol/sip/index.ts';
import type { Field } from '../messages/content.ts';

/**
 * Counts the REFER requests of a dialog's remote party whose result it has not received yet. A REFER creates a subscription
 * that ends with the NOTIFY of that result (RFC 3515 section 2.4.7). The BYE of a transferred call must follow that NOTIFY
 * (RFC 5589 section 6), because some transferors reject a NOTIFY in a call that has ended.
 */
export class OpenTransfers {
  #count = 0;
  #listener: (() => void) | undefined;

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  referred(): void {
    this.#count++;
  }

  /** Observes our response to a REFER. A rejection creates no subscription, and neither does `Refer-Sub: false` (RFC 4488). */
  responded({ status, headers = [] }: ResponseParts): void {
    if (status >= 300 || (status >= 200 && hasValue(headers, 'refer-sub', /^false\b/i)))
      this.#close();
  }

  /** Must be called with the headers of our NOTIFY once its transaction has ended. */
  notified(headers: readonly Field[]): void {
    const isFinal = hasValue(headers, 'subscription-state', /^terminated\b/i);
    if (isFinal && hasValue(headers, 'event', /^refer\s*(?:;|$)/i)) this.#close();
  }

  /** Calls the listener when the last open transfer ends. */
  whenEmpty(listener: () => void): void {
    this.#listener = listener;
  }

  #close(): void {
    if (this.#count > 0 && --this.#count === 0) this.#listener?.();
  }
}

function hasValue(headers: readonly Field[], wanted: string, pattern: RegExp): boolean {
  return headers.some(([name, value]) => canonicalName(name) === wanted && pattern.test(value));
}
