import { sealAlphabet } from '../../../../cluster/routing/sealer.ts';

/*
 * Writes header values in the alphabet of a seal, so that an INVITE still fits into a datagram (RFC 3261 section 18.1.1).
 * Most of their text is random letters and digits, which deflate and base64 would lengthen by a third.
 *
 * Letters, digits and `-` stand for themselves. `_` and one character stand for an entry of a table, and `_-` and two hex
 * digits for any other byte. The table has fixed phrases, the words that the reader knows, and the words that the text
 * repeats. The latter come first in the packed text, and `_9` ends them.
 */

/** Running calls and other versions depend on this list, so it must not change. A phrase precedes those that begin it. */
const phrases: readonly string[] = [
  ...['\nSIP/2.0/UDP ', '\nSIP/2.0/TCP ', ';branch=z9hG4bK', ';received='],
  ...[';rport=', ';rport', ';felb=', ';sr=', ';tr=', ';ma=', ';fe=', ';tc=', ';connid=', ';bekey='],
  ...['>\n<sip:', '<sip:', ';lr;bekey=', ';lr;fe=', ';lr', ';beroute=', ';besig=', '\r', ';ftag='],
  ...[';transport=udp', ';transport=tcp', ';transport=tls', ':5060', ':5061', ':50', '!50'],
  ...['127.0.0.1', '192.168.', '10.0.0.', '~~~~', '~a0~'],
  ...['.', ':', ';', '=', '~', '!', '*', '@', '>', '_', ' ', '\n', '[', ']'],
];
const endOfWords = '_9';
const entriesMax = sealAlphabet.indexOf('9');

/** A shorter word would not pay for its place in the table. */
const word = String.raw`[\w.-]{7,}`;
const phrase = phrases.map((text) => text.replaceAll(/[.*[\]]/gu, '\\$&')).join('|');
const partPattern = new RegExp(`${phrase}|[^A-Za-z0-9-]`, 'gu');
const wordOrPartPattern = new RegExp(`${word}|${partPattern.source}`, 'gu');

/**
 * @param text latin1 text
 * @param known the words that the reader can take from the message
 */
export function pack(text: string, known: readonly string[]): string {
  const given = [...phrases, ...known];
  const parts = Map.groupBy(text.match(wordOrPartPattern) ?? [], (part) => part);
  const repeated = [...parts.keys()]
    .filter((part) => part.length > 1 && parts.get(part)!.length > 1 && !given.includes(part))
    .slice(0, entriesMax - given.length);
  const table = [...given, ...repeated];
  const body = text.replaceAll(wordOrPartPattern, (part) => codeOf(part, table) ?? spell(part));
  return repeated.length === 0 ? body : spell(repeated.join(' ')) + endOfWords + body;
}

/** Reverses {@link pack}. */
export function unpack(packed: string, known: readonly string[]): string {
  const [body = '', repeated = ''] = packed.split(endOfWords).reverse();
  return expand(body, [...phrases, ...known, ...expand(repeated, phrases).split(' ')]);
}

function codeOf(part: string, table: readonly string[]): string | undefined {
  const at = table.indexOf(part);
  return at < 0 ? undefined : `_${sealAlphabet[at]!}`;
}

function spell(text: string): string {
  return text.replaceAll(
    partPattern,
    (part) => codeOf(part, phrases) ?? `_-${Buffer.from(part, 'latin1').toString('hex')}`,
  );
}

function expand(packed: string, table: readonly string[]): string {
  return packed.replaceAll(/_(-..|.)/gu, (_, code: string) =>
    code.length > 1
      ? Buffer.from(code.slice(1), 'hex').toString('latin1')
      : (table[sealAlphabet.indexOf(code)] ?? ''),
  );
}
