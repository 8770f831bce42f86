import { isPoolName } from '../../base/pool.ts';
import { constantPools } from './constant-pools.ts';
import { byPosition, ErrorList } from './error-list.ts';
import { isRuleName } from './grammar.ts';
import { dcrLimits } from './limits.ts';
import { likelyTypoOf, meantVariable } from './suggest-variable.ts';
import { Pattern } from './pattern.ts';
import type { ElseNode, ElementPosition, RuleDocument, RuleNode } from './rule-document.ts';
import { parseReplacement } from './replacement.ts';
import { decodingError, didYouMean, fileError, meant, type RuleError } from './rule-error.ts';
import { sessionCases } from './session-case.ts';
import { checkStructure } from './structure.ts';
import { isHeaderName, parseVariable, type Protocol, type Variable } from './variable.ts';
import { likelyMistakes } from './warnings/warnings.ts';
import { decodeXml, withLineFeeds } from './xml-text.ts';
import { readXml, type XmlElement } from './xml.ts';

export type ParsedRules =
  | {
      readonly ok: true;
      readonly document: RuleDocument;
      /** The warnings about rules that are valid but probably mistakes. */
      readonly warnings: readonly RuleError[];
    }
  | { readonly ok: false; readonly errors: readonly RuleError[] };

/** A section returns routing keys (`rules`) or pool names (`pools`). */
type SectionKind = 'rules' | 'pools';

/** The names under which `header` can match the listener and parts of the request line. They follow HTTP/2 (RFC 9113 section 8.3.1). */
const pseudoHeaders: Readonly<Record<Protocol, readonly string[]>> = {
  sip: [':method', ':listener'],
  http: [':method', ':path', ':listener'],
};

/** The peer of a module evaluates the rules for routing keys again, and does not know the listener. */
const onlyInPools =
  'is available only in sip-pools and http-pools; a listener selects a pool, and not a routing key';

/**
 * Parses a rule file. No input makes it throw, fetch a resource or expand a custom entity. All errors are reported
 * together with their positions, except that XML syntax errors hide errors in the rules.
 *
 * @param fileName used only in messages
 */
export function parseRules(bytes: Uint8Array, fileName: string): ParsedRules {
  if (bytes.length > dcrLimits.fileBytesMax) {
    const text = `the file has ${bytes.length} bytes; the limit is ${dcrLimits.fileBytesMax}`;
    return { ok: false, errors: [{ ...fileError(fileName, text), line: 1, column: 1 }] };
  }
  const decoded = decodeXml(bytes);
  if (!decoded.ok) return { ok: false, errors: [decodingError(fileName, decoded.problem)] };
  const text = withLineFeeds(decoded.text);
  const report = new ErrorList(fileName, text);
  const root = readXml(text, report);
  if (root === undefined) return { ok: false, errors: report.errors() };
  if (!checkStructure(root, report)) return { ok: false, errors: report.errors() };
  const sections = {
    sip: readSection(root, 'sip', 'rules', report),
    http: readSection(root, 'http', 'rules', report),
    sipPools: readSection(root, 'sip', 'pools', report),
    httpPools: readSection(root, 'http', 'pools', report),
  };
  if (!report.isEmpty) return { ok: false, errors: report.errors() };
  const document = { file: fileName, ...sections };
  const warnings = [
    ...report.warnings(),
    ...likelyMistakes(document),
    ...poolNameWarnings(document),
  ];
  return { ok: true, document, warnings: warnings.toSorted(byPosition) };
}

function readSection(
  root: XmlElement,
  protocol: Protocol,
  kind: SectionKind,
  report: ErrorList,
): RuleNode[] {
  const section = root.children.find(({ name }) => name === `${protocol}-${kind}`);
  if (section === undefined) return [];
  return new RuleReader(protocol, kind, report).rules(section.children);
}

function poolNameWarnings(document: RuleDocument): readonly RuleError[] {
  return constantPools(document)
    .filter(({ pool }) => !isPoolName(pool))
    .map(({ pool, line, column }) => ({
      file: document.file,
      line,
      column,
      element: '',
      text: `"${pool}" is not a valid pool name, so these requests get 404; use up to 128 letters, digits, ".", "_" and "-"`,
    }));
}

/**
 * Converts checked elements to rules by parsing their variables, session cases and expressions. Elements that failed
 * the structure check are skipped, because their errors are already recorded.
 */
class RuleReader {
  readonly #protocol: Protocol;
  readonly #section: SectionKind;
  readonly #report: ErrorList;

  constructor(protocol: Protocol, section: SectionKind, report: ErrorList) {
    this.#section = section;
    this.#protocol = protocol;
    this.#report = report;
  }

  /** The rules among `elements`, in document order. */
  rules(elements: readonly XmlElement[]): RuleNode[] {
    const nodes: RuleNode[] = [];
    for (const element of elements) {
      const node = isRuleName(element.name) ? this.#rule(element) : undefined;
      if (node !== undefined) nodes.push(node);
    }
    return nodes;
  }

  #rule(element: XmlElement): RuleNode | undefined {
    switch (element.name) {
      case 'or':
        return {
          kind: 'or',
          position: this.#position(element),
          children: this.rules(element.children),
        };
      case 'and':
        return this.#and(element);
      case 'lower':
        return this.#change(element, (value) => value.toLowerCase());
      case 'upper':
        return this.#change(element, (value) => value.toUpperCase());
      case 'replace':
        return this.#replace(element);
      case 'if':
        return this.#if(element);
      case 'session-case':
        return this.#sessionCase(element);
      case 'request-uri':
        return this.#requestUri(element);
      case 'body':
        return this.#body(element);
      default:
        return this.#item(element, element.name === 'cookie' ? 'cookie' : 'header');
    }
  }

  #and(element: XmlElement): RuleNode {
    const separator = attributeOf(element, 'separator');
    const children = this.rules(element.children);
    return { kind: 'and', position: this.#position(element), children, separator };
  }

  #change(element: XmlElement, change: (value: string) => string): RuleNode {
    const children = this.rules(element.children);
    return {
      kind: 'change',
      position: this.#position(element),
      children,
      change,
      mayErase: element.name === 'replace',
    };
  }

  #replace(element: XmlElement): RuleNode | undefined {
    const [match, text] = [attributeOf(element, 'match'), attributeOf(element, 'with')];
    // The structure check has already reported missing attributes.
    if (match === undefined || match === '' || text === undefined) return undefined;
    const parsed = parseReplacement(match, text);
    if (parsed.ok) return this.#change(element, parsed.change);
    const { offset } = element.attributes.find(({ name }) => name === parsed.attribute)!;
    this.#report.add(offset, 'replace', `<replace>: ${parsed.problem}`);
    return undefined;
  }

  #if(element: XmlElement): RuleNode {
    const otherwise = element.children.find(({ name }) => name === 'else');
    return {
      kind: 'if',
      position: this.#position(element),
      children: this.rules(element.children),
      otherwise: otherwise === undefined ? undefined : this.#else(otherwise),
    };
  }

  #else(element: XmlElement): ElseNode | undefined {
    const value = this.#variable(element, false);
    if (value === undefined) return undefined;
    return { position: this.#position(element), value };
  }

  #sessionCase(element: XmlElement): RuleNode | undefined {
    const children = this.rules(element.children);
    const equal = element.children.find(({ name }) => name === 'equal');
    if (equal === undefined) return undefined;
    const text = equal.text.trim();
    const sessionCase = sessionCases.find((name) => name === text);
    if (sessionCase === undefined) {
      const near = didYouMean(text, sessionCases);
      const expected = `expected ${sessionCases.join(', ')}${near}`;
      const position = equal.textOffset === -1 ? equal.offset : equal.textOffset;
      this.#report.add(position, 'equal', `<equal>: unknown session case "${text}"; ${expected}`);
      return undefined;
    }
    const position = this.#position(element, ` equal ${sessionCase}`);
    return { kind: 'session-case', position, sessionCase, children };
  }

  #requestUri(element: XmlElement): RuleNode | undefined {
    const match = element.children.find(({ name }) => name === 'match');
    if (match === undefined) return this.#presence(element, 'parameter', 'parameter');
    return this.#match(element, match, undefined);
  }

  #body(element: XmlElement): RuleNode | undefined {
    if (this.#protocol === 'http') {
      const text = `<body> is not allowed in http-${this.#section}; an HTTP request is routed before its body arrives`;
      this.#report.add(element.offset, 'body', text);
      return undefined;
    }
    const match = element.children.find(({ name }) => name === 'match');
    return match && this.#match(element, match, { kind: 'body' });
  }

  #item(element: XmlElement, kind: 'header' | 'cookie'): RuleNode | undefined {
    const match = element.children.find(({ name }) => name === 'match');
    if (kind === 'header') this.#checkHeaderName(element, match !== undefined);
    if (match === undefined) return this.#presence(element, kind, 'name');
    return this.#match(element, match, { kind, name: attributeOf(element, 'name') ?? '' });
  }

  #checkHeaderName(element: XmlElement, hasMatch: boolean): void {
    const attribute = element.attributes.find(({ name }) => name === 'name');
    if (attribute === undefined || attribute.value === '' || isHeaderName(attribute.value)) return;
    const { offset, value } = attribute;
    const pseudo = pseudoHeaders[this.#protocol];
    if (value === ':listener' && this.#section === 'rules')
      return this.#report.add(offset, 'header', `<header>: "${value}" ${onlyInPools}`);
    if (hasMatch && pseudo.includes(value)) return;
    const hint = value.startsWith(':')
      ? `; only ${pseudo.join(', ')} may start with a colon, and only with <match>`
      : '';
    this.#report.add(offset, 'header', `<header>: "${value}" is not a valid header name${hint}`);
  }

  #pattern(match: XmlElement): Pattern | undefined {
    const parsed = Pattern.parse(match.text.trim(), attributeOf(match, 'prefix') ?? '');
    if (!parsed.ok) {
      const position = match.textOffset === -1 ? match.offset : match.textOffset;
      this.#report.add(position, 'match', `<match>: ${parsed.problem}`);
    }
    return parsed.ok ? parsed.pattern : undefined;
  }

  #match(
    element: XmlElement,
    match: XmlElement,
    item: Extract<RuleNode, { readonly kind: 'match' }>['item'],
  ): RuleNode | undefined {
    const pattern = this.#pattern(match);
    const hasReturn = attributeOf(element, 'return') !== undefined;
    const value = hasReturn ? this.#variable(element, true) : undefined;
    if (pattern === undefined || (hasReturn && value === undefined)) return undefined;
    const isCaptured = value === undefined || value.source.kind === 'match';
    // Released peers treat an empty group as no match, so the syntax that they accept must keep that meaning.
    const isReleasedSyntax = item === undefined && this.#section === 'rules';
    return {
      kind: 'match',
      position: this.#position(element, ` match ${match.text.trim()}`),
      pattern,
      item,
      isCondition: !isReleasedSyntax && !isCaptured,
      parameter: attributeOf(element, 'parameter'),
      value,
    };
  }

  #presence(
    element: XmlElement,
    kind: 'header' | 'cookie' | 'parameter',
    nameAttribute: string,
  ): RuleNode | undefined {
    const name = attributeOf(element, nameAttribute);
    const value = this.#variable(element, false);
    const presence = element.children.find((child) => /^(?:not)?exist$/.test(child.name))?.name;
    if (name === undefined || value === undefined || presence === undefined) return undefined;
    const position = this.#position(element, ` ${presence}`);
    return { kind, name, presence: presence === 'exist' ? 'exist' : 'notexist', position, value };
  }

  /** Parses the `return` attribute. Returns undefined if it is missing or invalid. */
  #variable(element: XmlElement, hasMatch: boolean): Variable | undefined {
    const attribute = element.attributes.find(({ name }) => name === 'return');
    if (attribute === undefined || attribute.value === '') return undefined;
    const { offset, value } = attribute;
    const parsed = parseVariable(value, this.#protocol);
    if (!parsed.ok) {
      this.#report.add(offset, element.name, () => {
        const prefixed = meant(meantVariable(value, element.name, this.#protocol));
        // In `request.cookie.user`, the nearest valid variable would read a URI from the Cookie header.
        const near = value.startsWith('request.')
          ? prefixed || parsed.near()
          : parsed.near() || prefixed;
        return `<${element.name}>: ${parsed.problem}${near}`;
      });
      return undefined;
    }
    const problem = this.#misplaced(element, parsed.variable, hasMatch);
    if (problem !== undefined) {
      this.#report.add(offset, element.name, `<${element.name}>: ${problem}`);
      return undefined;
    }
    this.#warnIfLikelyTypo(element, parsed.variable, offset);
    return parsed.variable;
  }

  /** Warns about a valid variable that is probably a mistake for another one. */
  #warnIfLikelyTypo(element: XmlElement, variable: Variable, offset: number): void {
    if (variable.source.kind !== 'header') return;
    const { name } = variable.source;
    const hint =
      name === 'body' && this.#protocol === 'sip'
        ? '; to read the message body, use <body> with <match>'
        : meant(likelyTypoOf(variable, element.name, this.#protocol));
    if (hint === '' || attributeOf(element, 'name')?.toLowerCase() === name.toLowerCase()) return;
    const text = `<${element.name}>: "${variable.text}" reads a header "${name}"${hint}`;
    this.#report.warn(offset, element.name, text);
  }

  #misplaced(element: XmlElement, variable: Variable, hasMatch: boolean): string | undefined {
    const { source, reading, text } = variable;
    const needsMatch =
      source.kind === 'match' || (source.kind === 'header' && reading.kind.startsWith('match'));
    if (needsMatch && !hasMatch) {
      return `variable "${text}" has no value here; use it only in an element that contains <match>`;
    }
    if (source.kind === 'listener' && this.#section === 'rules')
      return `variable "${text}" ${onlyInPools}`;
    if (source.kind === 'cookie' && this.#protocol === 'sip' && element.name !== 'cookie') {
      return `variable "${text}" has no value in sip-${this.#section}; SIP has no cookies`;
    }
    return undefined;
  }

  #position(element: XmlElement, suffix = ''): ElementPosition {
    const attributes = element.attributes.map(({ name, value }) => ` ${name}="${value}"`).join('');
    return {
      ...this.#report.position(element.offset),
      element: `${element.name}${attributes}${suffix}`,
    };
  }
}

function attributeOf(element: XmlElement, wanted: string): string | undefined {
  return element.attributes.find(({ name }) => name === wanted)?.value;
}
