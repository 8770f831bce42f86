import { keyLimits } from '../../base/limits.ts';
import type { Pattern } from './pattern.ts';
import { namesKey } from './request-items.ts';
import type { RuleNode } from './rule-document.ts';
import type { KeyReading, ReadKeys, RequestItem, Respelling } from './rules.ts';
import { valueOf, type Read } from './value.ts';
import type { Source } from './variable.ts';

/*
 * The rules stop at their first value, and give many spellings one routing key. A module's handler reads the request on
 * its own, and may find another name there. This file lists what all rules can find in a request, so that the proxy can
 * reject a request with two routing keys, and can show the handler the spelling that the rules have produced.
 */

export interface UriRule<Subject> {
  readonly read: Read<Subject>;
  /** The expression whose group is the rule's value, if it has one. */
  readonly pattern: Pattern | undefined;
}

/** Reads what one protocol's rules cannot show by their structure. */
export interface LeafTools<Subject> {
  readonly compile: (node: RuleNode) => Read<Subject>;
  /** Lists the readings of a rule that has found a value in the Request-URI or the target. */
  readonly inUri: (first: KeyReading, rule: UriRule<Subject>, subject: Subject) => KeyReading[];
  /** Whether later rules are read too. A SIP request always has several addresses, so only its first value counts. */
  readonly hasRivals: boolean;
}

export function compileReadings<Subject>(
  nodes: readonly RuleNode[],
  tools: LeafTools<Subject>,
): ReadKeys<Subject> {
  const reads = nodes.map((node) => compileNode(node, tools));
  if (reads.length === 1) return reads[0]!;
  return (subject) => {
    const readings: KeyReading[] = [];
    for (const read of reads) {
      const [first] = readings;
      if (first !== undefined && !tools.hasRivals) break;
      readings.push(...read(subject).filter((it) => first === undefined || isRival(it, first)));
    }
    return readings;
  };
}

/**
 * Whether a later rule has found its value in a part of the request that the first one has not used. A request whose path
 * has the routing key may well have a header or a prefixed key for another purpose, such as its user.
 */
function isRival(later: KeyReading, first: KeyReading): boolean {
  const used = first.items();
  const isByPath = used.includes('path');
  if (used.length === 0 || (isByPath && later.prefix !== first.prefix)) return false;
  return later
    .items()
    .some((it) => namesKey(it) && !used.includes(it) && !(isByPath && it.startsWith('header ')));
}

function compileNode<Subject>(node: RuleNode, tools: LeafTools<Subject>): ReadKeys<Subject> {
  if (!('children' in node))
    return compileLeaf(node, sourceItem(node.value?.source ?? { kind: 'match' }, node), tools);
  if (node.kind === 'and') {
    const reads = node.children.map((child) => compileNode(child, tools));
    return (subject) => combined(reads, subject, node.separator);
  }
  const children = compileReadings(node.children, tools);
  if (node.kind === 'change')
    return (subject) => children(subject).flatMap((it) => changed(it, node.change));
  if (node.kind === 'or') return children;
  // The value of the whole element shows whether its session case matches, or else is that of `else`.
  const otherwise = node.kind === 'if' ? node.otherwise?.value.source : undefined;
  const whole = compileLeaf(node, otherwise && sourceItem(otherwise, node), tools);
  return (subject) => {
    const found = children(subject);
    if (node.kind === 'session-case') return whole(subject).length > 0 ? found : [];
    return found.length > 0 || otherwise === undefined ? found : whole(subject);
  };
}

function compileLeaf<Subject>(
  node: RuleNode,
  item: RequestItem | undefined,
  tools: LeafTools<Subject>,
): ReadKeys<Subject> {
  const read = tools.compile(node);
  const prefix = node.kind === 'match' ? node.pattern.prefix : '';
  const items = item === undefined ? [] : [item];
  const isMatch = node.kind === 'match' && (node.value?.source.kind ?? 'match') === 'match';
  const rule = { read, pattern: isMatch ? node.pattern : undefined };
  return (subject) => {
    const found = read(subject);
    if (found === null) return [];
    // The lookup of the routing key's own number has finished, so a pending one is that of another number.
    const value = found ?? '(pending)';
    const written = value.startsWith(prefix) ? value.slice(prefix.length) : value;
    const respellings = [{ item, written, read: written }];
    const reading = { value, prefix, items: () => items, respellings };
    return item === 'request-uri' ? tools.inUri(reading, rule, subject) : [reading];
  };
}

function sourceItem(source: Source, node: RuleNode): RequestItem | undefined {
  switch (source.kind) {
    case 'header':
      return source.name === ':path' ? 'request-uri' : `header ${source.name.toLowerCase()}`;
    case 'parameter':
    case 'cookie':
      return `${source.kind} ${source.name}`;
    case 'target':
      return source.part === 'host' ? 'header host' : 'request-uri';
    case 'request-uri':
      return 'request-uri';
    case 'match': {
      const searched = node.kind === 'match' ? node.item : undefined;
      if (searched === undefined) return 'request-uri';
      return searched.kind === 'body' ? undefined : sourceItem(searched, node);
    }
    default:
      return undefined;
  }
}

/** Lists the value of an `and`, and its values if one child at a time takes another of its readings. */
function combined<Subject>(
  reads: readonly ReadKeys<Subject>[],
  subject: Subject,
  separator: string | undefined,
): readonly KeyReading[] {
  const parts: (readonly KeyReading[])[] = [];
  for (const read of reads) {
    parts.push(read(subject));
    if (parts.at(-1)!.length === 0) return [];
  }
  if (separator === undefined) return parts.at(-1) ?? [];
  const firsts = parts.map(([first]) => first!);
  const others = parts.flatMap(([, ...rest], at) => rest.map((it) => firsts.with(at, it)));
  return [firsts, ...others].map((all) => ({
    value: all.map(({ value }) => value).join(separator),
    prefix: all[0]!.prefix,
    items: () => all.flatMap(({ items }) => items()),
    respellings: all.flatMap(({ respellings }) => respellings),
  }));
}

/** Applies a respelling to a text that contains it, or to a part of it if only the case has changed. */
export function respelledText(text: string, { written, read }: Respelling): string {
  if (written === read || text === '') return text;
  if (text.includes(written)) return text.replace(written, () => read);
  const at = written.indexOf(text);
  const part = read.slice(at, at + text.length);
  return at >= 0 && part.toLowerCase() === text.toLowerCase() ? part : text;
}

function changed(reading: KeyReading, change: (text: string) => string): KeyReading[] {
  const value = valueOf(change(reading.value));
  if (value === null) return [];
  if (value === reading.value) return [reading];
  const respellings = reading.respellings.map((it) =>
    isSpelling(it.read, change) ? { ...it, read: change(it.read) } : it,
  );
  return [{ ...reading, value, respellings }];
}

/**
 * Whether a change only respells a text. One that drops a part whatever that is, such as the extension after a tenant's
 * number, groups several names under one routing key, and the handler needs the whole name.
 */
function isSpelling(text: string, change: (text: string) => string): boolean {
  const result = change(text);
  if (result === '') return false;
  if (lettersOf(result) === lettersOf(text)) return true;
  if (text.length > keyLimits.keyTextCharactersMax) return false;
  // The change has dropped or added letters. It only respells if altering the end of any word alters its result.
  return [...text.matchAll(/[\p{L}\p{N}](?![\p{L}\p{N}])/gu)].every(({ 0: last, index }) => {
    const [one, other] = /\d/.test(last) ? ['1', '2'] : ['x', 'y'];
    const altered = last.toLowerCase() === one ? other : one;
    return change(text.slice(0, index) + altered + text.slice(index + last.length)) !== result;
  });
}

function lettersOf(text: string): string {
  return text.toLowerCase().replace(/[^\p{L}\p{N}]+/gu, '');
}
