import { strictlyPercentDecoded } from '../../../base/unicode.ts';
import { uniformCookie, type Respelling } from '../../../protocol/dcr/index.ts';
import { HeaderBlock } from '../../../protocol/http/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { queryParameter, queryParameters } from '../../../cluster/routing/query-string.ts';
import { cookieIn, headerText } from '../../../cluster/routing/rule-subjects.ts';
import type { KeyedRequest } from '../exchange/body-key-search.ts';
import { isReadAlike, respelled, type ReadKey } from './read-key.ts';

/*
 * The peer reads the first of several parameters, headers or cookies of one name. Frameworks take the first or the last,
 * or return a list, and they differ on invalid escapes. If such an item names the routing key, a module therefore gets it
 * once, and in the spelling that the peer has read.
 */

/** Matches the escape of a letter or digit, which no encoder writes. */
const escapedLetter = /%(?:3\d|[46][1-9A-F]|[57][\dA])/i;

/** Returns a request with an item as a module must get it, or undefined if the item's values are different routing keys. */
export function withItemAsRead(
  request: KeyedRequest,
  { item, written }: Respelling,
  key: ReadKey,
): KeyedRequest | undefined {
  if (item === undefined || !item.includes(' ')) return request;
  const name = item.slice(item.indexOf(' ') + 1);
  if (item.startsWith('parameter ')) return withParameterAsRead(request, name, key);
  if (item.startsWith('cookie ')) return withValueAsRead(request, cookie(request, name), key);
  const values = header(request, name);
  // The module would not get a header that Connection names (RFC 9110 section 7.6.1).
  const isDropped = request.connectionOptions.includes(name) && name !== 'upgrade';
  if (isDropped && matters(request, values, key)) return undefined;
  if (name !== 'cookie') return withValueAsRead(request, values, key);
  // An expression has searched all cookies, and a framework reads the one that has its match.
  const pair = cookiePairs(request).find(
    (it) => written !== '' && uniformCookie(it).includes(written),
  );
  return pair?.includes('=') === true
    ? withValueAsRead(request, cookie(request, nameIn(pair)), key)
    : request;
}

function withParameterAsRead(
  request: KeyedRequest,
  name: string,
  key: ReadKey,
): KeyedRequest | undefined {
  const all = queryParameters(request.target, name);
  const isKey = all.length === 1 && all[0] === key.text && !request.target.includes('%');
  return isKey ? request : withValueAsRead(request, parameter(request, name), key);
}

interface Values {
  /** The decoded values that must not differ in their routing keys. The peer has read the first one. */
  readonly all: readonly string[];
  /** Whether every framework finds just the first value. */
  readonly isPlain: boolean;
  /** Returns the request with this as the item's only value. */
  readonly withValue: (value: string) => KeyedRequest;
}

function withValueAsRead(
  request: KeyedRequest,
  values: Values,
  key: ReadKey,
): KeyedRequest | undefined {
  const { all, isPlain, withValue } = values;
  const [first = ''] = all;
  if (isPlain && key.spellingsOf(first).length === 0) return request;
  const distinct = [...new Set(all)];
  const isKey = (value: string): boolean => key.keysIn(withValue(value)).includes(key.text);
  const isOther = (value: string): boolean =>
    key.keysIn(withValue(value)).some((it) => it !== key.text);
  if (distinct.length > httpLimits.keyValuesMax)
    return matters(request, values, key) ? undefined : request;
  if (distinct.some(isOther)) return undefined;
  // A rule with an expression reads the first header that matches.
  const written = distinct.find(isKey) ?? first;
  const read = respelled(written, withValue, key);
  return read !== written || (!isPlain && matters(request, values, key))
    ? withValue(read)
    : request;
}

/** Whether a request's routing key depends on an item. */
function matters(request: KeyedRequest, { withValue }: Values, key: ReadKey): boolean {
  return !isReadAlike(request, withValue('~'), key);
}

function parameter(request: KeyedRequest, name: string): Values {
  const queryAt = request.target.indexOf('?') + 1;
  const pairs = request.target.slice(queryAt).split('&');
  const valueIn = (pair: string): string | undefined => queryParameter(`?${pair}`, name);
  const own = pairs.filter((pair) => valueIn(pair) !== undefined);
  const others = pairs.filter((pair) => valueIn(pair) === undefined);
  const all = own.map((pair) => valueIn(pair)!);
  const withValue = (value: string): KeyedRequest => {
    const escaped = `${encodeURIComponent(name)}=${encodeURIComponent(value)}`;
    // An expression tells the two spellings of a space apart.
    const pair = own[0]?.includes('+') === true ? escaped.replaceAll('%20', '+') : escaped;
    const query = others.toSpliced(pairs.indexOf(own[0]!), 0, pair).join('&');
    return { ...request, target: request.target.slice(0, queryAt) + query };
  };
  const isPlain =
    own.length === 1 &&
    !escapedLetter.test(own[0]!) &&
    strictlyPercentDecoded(own[0]!) !== undefined;
  return { all, isPlain, withValue };
}

function header(request: KeyedRequest, name: string): Values {
  const all = request.headers.all(name).map(headerText);
  const withValue = (value: string): KeyedRequest => ({
    ...withHeader(request, name, Buffer.from(value).toString('latin1')),
    host: name === 'host' ? value : request.host,
  });
  return { all, isPlain: all.length <= 1, withValue };
}

/** A browser sends a cookie once for each path and domain that has set it, so its further values are dropped and not compared. */
function cookie(request: KeyedRequest, name: string): Values {
  const pairs = cookiePairs(request);
  const others = pairs.filter((pair) => nameIn(pair) !== name);
  const written = cookieIn(request.headers, name) ?? '';
  const read = uniformCookie(written);
  const pairOf = (value: string): string =>
    `${name}=${value === read && !escapedLetter.test(written) ? written : encodeURIComponent(value)}`;
  const withValue = (value: string): KeyedRequest =>
    withHeader(request, 'cookie', [pairOf(value), ...others].join('; '));
  const isPlain = others.length === pairs.length - 1 && pairs.includes(pairOf(read));
  return { all: [read], isPlain, withValue };
}

function cookiePairs({ headers }: KeyedRequest): string[] {
  return headers.all('cookie').flatMap((line) => line.split(';').map((pair) => pair.trim()));
}

function nameIn(pair: string): string {
  return pair.split('=', 1)[0]!.trim();
}

function withHeader(request: KeyedRequest, name: string, value: string): KeyedRequest {
  const others = request.headers.filtered((lower) => lower !== name);
  return { ...request, headers: others.joinedWith(HeaderBlock.of([[name, value]])) };
}
