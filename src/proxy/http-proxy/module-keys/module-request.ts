import {
  namesKey,
  normalSpelling,
  respelledText,
  uniformParameter,
  type HttpSubject,
  type KeyReading,
  type RequestItem,
  type Respelling,
} from '../../../protocol/dcr/index.ts';
import type { KeyDeriver } from '../../../cluster/routing/routing-key.ts';
import { queryParameters } from '../../../cluster/routing/query-string.ts';
import type { KeyedRequest } from '../exchange/body-key-search.ts';
import { withItemAsRead } from './items.ts';
import { withPathAsRead } from './path.ts';
import type { ReadKey } from './read-key.ts';

/*
 * A module guards a session by the name that its own code reads from a request, and the peer selects the session by the
 * routing key. If the two differed, a request could pass the guard of one session and open another.
 *
 * A request in which the peer finds two routing keys is therefore rejected. Any other request reaches the module in the
 * spelling that the peer has read (`path.ts`, `items.ts`). `exchange/body-key-check.ts` does both for a body.
 */

export interface KeySources {
  readonly keys: KeyDeriver;
  /** The names of the URL parameters whose value is a routing key. */
  readonly affinityKeys: readonly string[];
  /** Returns undefined if the rules do not apply under the request's context root. */
  readonly subjectOf: (request: KeyedRequest) => HttpSubject | undefined;
}

/** The reason for which a request must be rejected. */
export type Ambiguity = 'path' | 'routing-key';

/** Returns a request with the routing key `text` as a module must get it. */
export function requestForModule(
  received: KeyedRequest,
  text: string,
  sources: KeySources,
): KeyedRequest | Ambiguity {
  const found = findKeys(received, sources);
  const isOther = ({ value }: Found): boolean =>
    value !== text && sources.keys.spellingOf(value) !== text;
  if (found.some(isOther) || !isBodyOf(text, received, sources)) return 'routing-key';
  const key = new FoundKey(text, found, sources);
  let request = withPathAsRead(received, key);
  if (request === undefined) return 'path';
  for (const { respellings } of found)
    for (const source of respellings) request &&= withItemAsRead(request, source, key);
  if (request === undefined || request === received) return request ?? 'routing-key';
  // Dropping a repeated item must not have changed the result of the rules.
  const keys = key.keysIn(request);
  return keys.length > 0 && keys.every((it) => it === text) ? request : 'routing-key';
}

type Found = Pick<KeyReading, 'value' | 'respellings'>;

/** Lists the texts in a request that name a routing key, in the order of their precedence. */
function findKeys(
  request: KeyedRequest,
  { keys, affinityKeys, subjectOf }: KeySources,
): readonly Found[] {
  const named: Found[] = [];
  const add = (value: string, item: RequestItem | undefined): void => {
    const respellings = [{ item, written: value, read: value }];
    if (value !== '') named.push({ value, respellings });
  };
  for (const name of affinityKeys)
    for (const value of queryParameters(request.target, name)) add(value, `parameter ${name}`);
  if (request.bodyCheck !== undefined) add(request.bodyKey!, undefined);
  const subject = subjectOf(request);
  const readings = (subject && keys.rules?.httpReadings?.(subject)) ?? [];
  if (named.length === 0) return readings;
  return [...named, ...readings.filter((it) => it.items().some(namesKey))];
}

/** Whether the body, as far as it has arrived, has no other routing key. An ENUM result is not written into a body. */
function isBodyOf(
  key: string,
  { bodyKey = '', bodyCheck }: KeyedRequest,
  { keys }: KeySources,
): boolean {
  const inBody = bodyKey === '' ? undefined : keys.rules?.offlineKey?.(bodyKey);
  return bodyCheck?.expect(inBody ?? key) !== false;
}

/** Matches a text that no normalization changes. */
const plainText = /^[a-z\d_]*$/;

class FoundKey implements ReadKey {
  readonly text: string;
  readonly #changes: Respelling[] = [];
  readonly #found: readonly Found[];
  readonly #sources: KeySources;

  constructor(text: string, found: readonly Found[], sources: KeySources) {
    this.text = text;
    this.#found = found;
    this.#sources = sources;
    for (const { respellings } of found)
      for (const it of respellings) if (it.written !== it.read) this.#changes.push(it);
    // One part of a joined key may contain another.
    this.#changes.sort((one, other) => other.written.length - one.written.length);
  }

  get mayBeInPath(): boolean {
    const isOfPath = ({ item }: Respelling): boolean => item === 'request-uri';
    return (
      this.#sources.keys.rules?.kind === 'plugin' ||
      this.#found.some((it) => it.respellings.some(isOfPath))
    );
  }

  get mayChangeText(): boolean {
    return this.#changes.length > 0 || this.#sources.keys.rules?.kind === 'plugin';
  }

  keysIn(variant: KeyedRequest): readonly string[] {
    const sources = this.#sources;
    return findKeys(variant, sources).map(({ value }) => sources.keys.spellingOf(value));
  }

  spellingsOf(written: string): readonly string[] {
    if (!this.mayChangeText && (written === this.text || plainText.test(written))) return [];
    const { rules } = this.#sources.keys;
    const changed = this.#changes.reduce(respelledText, uniformParameter(written));
    const all = [normalSpelling(changed), changed, rules?.offlineKey?.(changed) ?? changed];
    // A plug-in does not show how it changes a text, but its result may have the text in another case.
    const at = this.text.toLowerCase().indexOf(written.toLowerCase());
    if (rules?.kind === 'plugin' && at >= 0) all.push(this.text.slice(at, at + written.length));
    return [...new Set(all)].filter((it) => it !== written);
  }
}
