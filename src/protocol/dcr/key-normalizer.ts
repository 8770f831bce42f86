/**
 * Some variables normalize what they read (`request.to.uri.user` drops the separators of a number) and some do not
 * (`parameter.n`). The same text in a call and in a page would then give two routing keys. The normalizer applies each
 * normalization that a variable of the rule file performs to every routing key of that file.
 *
 * The result depends only on the key, not on the rule that produced it, so equal keys always stay equal. Every step can
 * also merge unrelated keys, such as the rooms `2-23` and `22-3`, which would then share a session. A file therefore gets
 * only the steps that its variables require, and by default only for keys whose form shows what they are.
 */
import { percentDecoded } from '../../base/unicode.ts';
import { dcrLimits } from './limits.ts';
import { bareNumber, canonicalNumber } from './number.ts';
import type { Pattern } from './pattern.ts';
import type { Resolution } from './resolution.ts';
import type { RuleDocument, RuleNode } from './rule-document.ts';
import { uniformHost, uniformUriText } from './uniform-text.ts';
import type { Protocol, Variable } from './variable.ts';

/** Returns the normalized key, or undefined while an ENUM lookup is pending. */
export type KeyNormalizer = (key: string) => string | undefined;

type Step = (text: string, resolution: Resolution) => string | undefined;

const escapedCharacter =
  /%[0-7][\dA-F]|%[CD][\dA-F]%[89AB][\dA-F]|%E[\dA-F](?:%[89AB][\dA-F]){2}|%F[0-4](?:%[89AB][\dA-F]){3}/gi;
/** An IPv6 reference or a host name (RFC 3261 section 25.1), with an optional port. */
const leadingHost = /^(?:\[[\dA-F:.]+\]|\w[\w.-]*)(?::\d+)?(?=$|[;?])/i;
const ipv4Address = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;

const domainName = String.raw`(?:\[[\dA-F:.]+\]|(?:[\w-]+\.)+[A-Z][A-Z\d-]+\.?)(?::\d+)?`;
/** Matches a global number (RFC 3966 section 3), a URI, or a user at a domain name. */
const numberOrAddress = new RegExp(
  String.raw`^(?:(?:\+|%2B)[\d().-]+$|(?:sips?|tel|pres|im|xmpp|mailto|acct):|[^@]+@${domainName}(?:$|[;?]))`,
  'i',
);
/** RFC 3966 allows no spaces in a number, but people type them into web forms. */
const typedNumber = /^\+[\d(). -]+$/;
const bareDomainName = new RegExp(`^${domainName}$`, 'i');

/** The normalization steps for routing keys, in the order in which they run. */
const steps = {
  // Characters are decoded one by one, so that an invalid escape does not affect its neighbours.
  escapes: (text) => (text.includes('%') ? text.replace(escapedCharacter, percentDecoded) : text),
  slashes: (text) => (text.includes('//') ? text.replace(/\/{2,}/g, '/') : text),
  address: (text) => {
    const address = /^(?:sips?|tel|pres|im|xmpp|mailto|acct):/i.test(text)
      ? uniformUriText(text)
      : text;
    const hostStart = address.lastIndexOf('@') + 1;
    if (hostStart === 0) return address;
    const user = address.slice(0, hostStart - 1);
    return `${globalNumber(user)}@${address.slice(hostStart).replace(leadingHost, uniformHost)}`;
  },
  host: (text) => text.replace(leadingHost, uniformHost),
  globalNumber,
  localNumber: (text) => (ipv4Address.test(text) ? text : (canonicalNumber(text) ?? text)),
  // RFC 3966 section 3 also allows `*` and `#` in a local number.
  serviceCode: (text) => (/^[*#][\d*#().-]+$/.test(text) ? bareNumber(text) : text),
  enumUser: (text, resolution) =>
    /^\+\d+$/.test(text) ? orElse(resolution.userOf(text), text) : text,
  enumUri: (text, resolution) =>
    /^sips?:\+/.test(text) ? orElse(resolution.uri(text, undefined), text) : text,
} satisfies Record<string, Step>;

type StepName = keyof typeof steps;

/**
 * The normalization steps that run if a rule file has only one rule. They leave that rule's values unchanged, so they
 * affect only routing keys that no rule produced.
 */
const idempotentSteps: readonly StepName[] = ['address', 'host', 'globalNumber'];

const numberSteps: readonly StepName[] = ['globalNumber', 'localNumber', 'serviceCode'];
const uriSteps: readonly StepName[] = ['escapes', 'address'];

/**
 * The normalization steps that one rule requires. They apply to the routing key after the `prefix` of the rule's
 * `match`.
 */
interface Requirement {
  readonly prefix: string;
  readonly names: readonly StepName[];
}

/** Builds the normalizer for the routing keys of a rule file. */
export function createKeyNormalizer(
  document: RuleDocument,
  resolution: Resolution,
  scheme: 'merged' | 'distinct',
): KeyNormalizer {
  const sections = (['sip', 'http'] as const).map((protocol) =>
    document[protocol].flatMap((node) => requirementsOf(node, protocol)),
  );
  const requirements = sections.flat();
  // `John.Smith` has the form of a domain name. It is taken for one only if a protocol is routed by nothing else.
  const isRoutedByHost = sections.some(
    (section) => section.length > 0 && section.every(({ names }) => names.includes('host')),
  );
  const mayChange = (text: string): boolean =>
    numberOrAddress.test(text) ||
    (document.http.length > 0 && typedNumber.test(text)) ||
    (isRoutedByHost && bareDomainName.test(text));
  // With a single rule, no two variables can spell the same routing key differently, so only the idempotent steps run.
  const allowed = requirements.length > 1 ? (Object.keys(steps) as StepName[]) : idempotentSteps;
  const plan = [...Map.groupBy(requirements, ({ prefix }) => prefix)]
    .toSorted(([one], [other]) => other.length - one.length)
    .flatMap(([prefix, group]) =>
      allowed
        .filter((name) => group.some(({ names }) => names.includes(name)))
        .map((name): readonly [string, Step] => [prefix, steps[name]]),
    );
  const prefixes = [...new Set(plan.map(([prefix]) => prefix))];
  return (original) => {
    const isChangeable = (prefix: string): boolean =>
      original.startsWith(prefix) && mayChange(original.slice(prefix.length));
    if (scheme === 'distinct' && !prefixes.some(isChangeable)) return original;
    let key = original;
    for (let pass = 0; pass < dcrLimits.keyNormalizationPassesMax; pass++) {
      const before = key;
      for (const [prefix, step] of plan) {
        if (!key.startsWith(prefix)) continue;
        const text = step(key.slice(prefix.length), resolution);
        if (text === undefined) return undefined;
        key = prefix + text;
      }
      if (key === before) break;
    }
    return key;
  };
}

/** Returns the spelling to which a number, an address or a domain name is normalized if a rule file requires that. */
export function normalSpelling(text: string): string {
  if (bareDomainName.test(text)) return steps.host(text);
  const isNormalized = numberOrAddress.test(text) || typedNumber.test(text);
  return isNormalized ? globalNumber(steps.address(text)) : text;
}

/** Returns the normalization steps required by each variable whose value can become the routing key unchanged. */
function requirementsOf(node: RuleNode, protocol: Protocol): readonly Requirement[] {
  const ofAll = (nodes: readonly RuleNode[]): Requirement[] =>
    nodes.flatMap((child) => requirementsOf(child, protocol));
  const ofVariable = (variable: Variable): Requirement[] => [
    { prefix: '', names: stepsOfVariable(variable, protocol) },
  ];
  switch (node.kind) {
    case 'change':
      return [];
    case 'and':
      return node.separator === undefined ? ofAll(node.children.slice(-1)) : [];
    case 'if':
      return [...ofAll(node.children), ...(node.otherwise ? ofVariable(node.otherwise.value) : [])];
    case 'or':
    case 'session-case':
      return ofAll(node.children);
    case 'match':
      return [requirementOfMatch(node, protocol)];
    default:
      return ofVariable(node.value);
  }
}

function requirementOfMatch(
  { pattern, value, item }: Extract<RuleNode, { readonly kind: 'match' }>,
  protocol: Protocol,
): Requirement {
  const { prefix } = pattern;
  const names = value === undefined ? [] : stepsOfVariable(value, protocol);
  if (value !== undefined && value.source.kind !== 'match') {
    // The rule returns the expression's match in a header, or a variable that does not use the expression.
    return { prefix: value.reading.kind.startsWith('match') ? prefix : '', names };
  }
  if (item?.kind === 'body') return { prefix, names: ['escapes', ...names] };
  if (item !== undefined)
    return { prefix, names: ['escapes', ...stepsOfText(item, protocol), ...names] };
  const captured: readonly StepName[] =
    protocol === 'http' ? ['escapes', 'slashes'] : stepsOfSipMatch(pattern);
  return { prefix, names: [...captured, ...names] };
}

function stepsOfText(source: Variable['source'], protocol: Protocol): readonly StepName[] {
  if (source.kind === 'request-uri') return uriSteps;
  if (source.kind === 'target') return source.part === 'host' ? ['host'] : ['escapes', 'slashes'];
  if (protocol === 'sip') return [];
  if (source.kind === 'cookie') return ['escapes'];
  return source.kind === 'header' && source.name.toLowerCase() === 'host' ? ['host'] : [];
}

function stepsOfVariable({ source, reading }: Variable, protocol: Protocol): readonly StepName[] {
  switch (reading.kind) {
    case 'text':
      return stepsOfText(source, protocol);
    case 'uri':
      if (reading.part === undefined) return uriSteps;
      if (reading.part === 'user') return numberSteps;
      return reading.part === 'host' ? ['host'] : [];
    case 'resolved':
      if (reading.part === undefined) return [...uriSteps, 'enumUri'];
      // A `resolve` variable drops the separators of a local number itself, so that needs no normalization step.
      return reading.part === 'host' ? ['host'] : ['globalNumber', 'enumUser'];
    case 'match':
      return ['escapes'];
    case 'match-resolved-user':
      return ['escapes', 'globalNumber', 'enumUser'];
  }
}

/**
 * An expression runs on the normalized Request-URI, so the steps depend on the part that it captures. The part is
 * inferred from sample URIs and, for expressions too specific to match a sample, from the text of the expression.
 */
function stepsOfSipMatch(pattern: Pattern): readonly StepName[] {
  const captured = (uri: string): string =>
    pattern.writtenValue(uri)?.slice(pattern.prefix.length) ?? '';
  const literal = pattern.text.replace(/\[\^[^\]]*\]/g, '.');
  const groupStart = Math.max(0, literal.search(/(?<!\\)\((?!\?(?!P?<))/));
  const [before, rest] = [literal.slice(0, groupStart), literal.slice(groupStart)];
  const capturesHost =
    /^[^@]*host/.test(captured('sip:user@host.example')) ||
    (!before.includes('=') && !rest.includes('@') && /@|\\\.[a-z]/i.test(literal));
  const capturesNumber = /\btel\b|\\\+/.test(literal) || captured('tel:1-2').includes('1-2');
  return [
    ...uriSteps,
    ...(capturesHost ? (['host'] as const) : []),
    ...(capturesNumber ? numberSteps : (['globalNumber'] as const)),
  ];
}

/** Visual separators carry no meaning in a number (RFC 3966 section 5.1.1). */
function globalNumber(text: string): string {
  return text.startsWith('+') ? (canonicalNumber(text) ?? text) : text;
}

/** Returns `text` if a rule value is null (no value). Undefined, which marks a pending ENUM lookup, is passed on. */
function orElse(value: string | null | undefined, text: string): string | undefined {
  return value === null ? text : value;
}
