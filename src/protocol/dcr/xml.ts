import { XMLParser } from 'fast-xml-parser';
import { dcrLimits } from './limits.ts';
import type { ErrorList } from './error-list.ts';
import { blankDoctype } from './xml-doctype.ts';
import { decodeReference } from './xml-references.ts';
import { checkXmlText } from './xml-text.ts';

/** An attribute with its decoded value. */
export interface XmlAttribute {
  readonly name: string;
  readonly value: string;
  /** The offset of the attribute's name in the text. */
  readonly offset: number;
}

/** An element with its position. Comments and processing instructions are omitted. */
export interface XmlElement {
  readonly name: string;
  /** The offset of the element's `<` in the text. */
  readonly offset: number;
  /** The attributes, without namespaced ones such as `xsi:noNamespaceSchemaLocation`. */
  readonly attributes: readonly XmlAttribute[];
  readonly children: readonly XmlElement[];
  /** The element's own character data, decoded. */
  readonly text: string;
  /** The offset of the first character of `text` that is not white space, or -1. */
  readonly textOffset: number;
}

const textKey = '#text';
const cdataKey = '#cdata';
const commentKey = '#comment';

/**
 * The parser of the XML library. It is configured to preserve the input exactly, so that the parsed nodes can be
 * located in the file's text. The library accepts much malformed XML and reports no positions; {@link TreeReader}
 * supplies the checks and the positions.
 */
const parser: XMLParser = new XMLParser({
  preserveOrder: true,
  textNodeName: textKey,
  cdataPropName: cdataKey,
  commentPropName: commentKey,
  parseTagValue: false,
  trimValues: false,
  processEntities: false,
  // The XML library aborts quickly on deeper nesting. `reportLibraryError` then finds the position of the error.
  maxNestedTags: dcrLimits.depthMax + 1,
  jPath: false,
  // Prefixing each tag name with `<` keeps a name such as `__proto__` from affecting the objects that the XML library
  // builds.
  transformTagName: (name) => `<${name}`,
});

/**
 * A suffix for the file's text that closes any unterminated markup. Without the suffix, the XML library would throw an
 * error that has no position.
 */
const endings = `?>-->]]>"?>'?>`;

type ParsedNode = Readonly<Record<string, unknown>>;

/** Parses well-formed XML into a tree with positions. Returns undefined if an error was recorded. */
export function readXml(text: string, report: ErrorList): XmlElement | undefined {
  if (!checkXmlText(text, report)) return undefined;
  const source = blankDoctype(text, report);
  if (source === undefined) return undefined;
  try {
    const nodes = parser.parse(emptyInstructions(source + endings)) as readonly ParsedNode[];
    const root = new TreeReader(source, report).root(nodes);
    return report.isEmpty ? root : undefined;
  } catch (error) {
    reportLibraryError(source + endings, error, report);
    return undefined;
  }
}

/**
 * Blanks the content of processing instructions, because the library would parse it like a tag. Lengths are unchanged.
 */
function emptyInstructions(text: string): string {
  return text.replace(
    /<!--[^]*?-->|<!\[CDATA\[[^]*?\]\]>|<\?([^]+?)\?>/g,
    (all, content?: string) =>
      content === undefined ? all : `<?x${' '.repeat(content.length - 1)}?>`,
  );
}

/** Locates the cause of a library exception, which has no position: nesting that is too deep, or a second DOCTYPE. */
function reportLibraryError(text: string, error: unknown, report: ErrorList): void {
  const tags = /<!--[^]*?-->|<!\[CDATA\[[^]*?\]\]>|<(\/?)([^\s<>=/"'&?!]+)[^>]*>/g;
  let depth = 0;
  for (const { 0: tag, 1: slash, 2: name, index } of text.matchAll(tags)) {
    if (name === undefined) continue;
    if (depth === dcrLimits.depthMax && slash === '') {
      return report.add(index, name, `<${name}> is nested deeper than ${depth} elements`);
    }
    if (slash !== '') depth--;
    else if (!tag.endsWith('/>')) depth++;
  }
  const reason = error instanceof Error ? error.message : '';
  report.add(Math.max(0, text.indexOf('<!D')), '', `malformed XML: ${reason}`);
}

const whiteSpace = /[ \t\n]*/y;
const startOfTag = /<([^\s<>=/"'&?!]+)/y;
const attribute = /([^\s<>=/"'&?!]+)(?:[ \t\n]*=[ \t\n]*(?:"([^"]*)"|'([^']*)'))?/y;
const endOfTag = /\/?>/y;
const closingTag = /<\/([^\s<>=/"'&?!]*)[ \t\n]*(>?)/y;
const goodName = /^[A-Za-z_][\w.-]*$/;
const goodAttributeName = /^(?:[A-Za-z_][\w.-]*:)?[A-Za-z_][\w.-]*$/;

/**
 * The error messages for a position at which the file's text does not match the nodes that the XML library parsed. The
 * message is chosen by how the text at that position starts.
 */
const mismatchErrors: readonly (readonly [start: string, problem: string])[] = [
  ['<!--', 'unterminated comment; expected -->'],
  ['<![CDATA[', 'unterminated CDATA section; expected ]]>'],
  ['<!DOCTYPE', 'a DOCTYPE may appear only once, before the root'],
  ['<!', 'declarations are not allowed in a rule file'],
  ['<?', 'unterminated processing instruction; expected ?>'],
  ['<', '"<" is not followed by a name; write &lt; for the character'],
  ['', 'text outside the root element'],
];

/** An element whose content is being read. */
interface OpenElement extends XmlElement {
  readonly children: XmlElement[];
  text: string;
  textOffset: number;
}

/**
 * Walks the library's nodes and the text together to give each node its position. It rejects the file where the two
 * disagree, and where the text has constructs that a rule file may not contain.
 */
class TreeReader {
  readonly #text: string;
  readonly #report: ErrorList;
  /** The stack of open elements. The nameless first entry is the document, which contains the root. */
  readonly #open: OpenElement[] = [openElement('', 0, [])];
  #at = 0;
  #references = 0;
  #stopped = false;

  constructor(text: string, report: ErrorList) {
    this.#text = text;
    this.#report = report;
  }

  /** Returns the root element. The result is meaningless if an error was recorded. */
  root(nodes: readonly ParsedNode[]): XmlElement | undefined {
    this.#content(nodes);
    this.#match(whiteSpace);
    const [root] = this.#inner.children;
    if (this.#stopped) return undefined;
    if (this.#at < this.#text.length) this.#reportMismatch();
    else if (root === undefined) {
      this.#stop(0, 'no element found; expected <user-centric-rules>');
    }
    return root;
  }

  get #inner(): OpenElement {
    return this.#open.at(-1)!;
  }

  #content(nodes: readonly ParsedNode[]): void {
    for (const node of nodes) {
      if (this.#stopped) return;
      const [kind = ''] = Object.keys(node);
      if (this.#inner.name === '') {
        // Skip white space here, because the XML library returns no node for some of the text outside the root element.
        this.#match(whiteSpace);
        if (kind === textKey) continue;
      }
      if (kind === textKey) this.#characters(String(node[kind]));
      else if (kind === cdataKey) this.#characterData(textOf(node[kind]));
      else if (kind === commentKey) this.#comment(textOf(node[kind]));
      else if (kind.startsWith('?')) this.#instruction();
      else this.#element(node[kind] as readonly ParsedNode[]);
    }
  }

  #characters(raw: string): void {
    const start = this.#at;
    if (!this.#pass(raw)) return;
    const element = this.#inner;
    const first = raw.search(/[^ \t\n]/);
    if (first !== -1 && element.textOffset === -1) element.textOffset = start + first;
    element.text += this.#decoded(raw, start, element.name);
    const closing = raw.indexOf(']]>');
    if (closing !== -1) this.#report.add(start + closing, element.name, '"]]>" outside CDATA');
  }

  #characterData(raw: string): void {
    const start = this.#at;
    if (!this.#pass(`<![CDATA[${raw}]]>`)) return;
    const element = this.#inner;
    if (element.name === '') this.#stop(start, 'text outside the root element');
    if (element.textOffset === -1) element.textOffset = start;
    element.text += raw;
  }

  #comment(raw: string): void {
    const start = this.#at + '<!--'.length;
    if (!this.#pass(`<!--${raw}-->`)) return;
    const hyphens = `${raw}-`.indexOf('--');
    if (hyphens !== -1) this.#stop(start + hyphens, '"--" is not allowed inside a comment');
  }

  #instruction(): void {
    const start = this.#at;
    const end = this.#text.indexOf('?>', start);
    if (end === -1 || !this.#text.startsWith('<?', start)) this.#reportMismatch();
    else if (start > 0 && /^<\?xml\s/i.test(this.#text.slice(start, start + 6))) {
      this.#stop(start, 'the XML declaration must be at the very start of the file');
    } else {
      this.#at = end + 2;
    }
  }

  #element(nodes: readonly ParsedNode[]): void {
    const offset = this.#at;
    const name = this.#match(startOfTag)?.[1];
    if (name === undefined) return this.#reportMismatch();
    const parent = this.#inner;
    this.#checkName(name, offset, name, 'element', goodName);
    if (parent.name === '' && parent.children.length > 0) {
      this.#stop(offset, `<${name}> is a second root; expected one root element`);
      return;
    }
    const element = openElement(name, offset, this.#attributes(name, offset));
    if (this.#open.length > dcrLimits.depthMax) {
      this.#stop(offset, `<${name}> is nested deeper than ${dcrLimits.depthMax} elements`, name);
    }
    if (this.#match(endOfTag)?.[0] === '>') {
      this.#open.push(element);
      this.#content(nodes);
      this.#closingTag();
      this.#open.pop();
    }
    parent.children.push(element);
  }

  #closingTag(): void {
    if (this.#stopped) return;
    const start = this.#at;
    const { name, offset } = this.#inner;
    const found = this.#match(closingTag);
    if (found === undefined) this.#reportMismatch();
    else if (found[2] === '') {
      this.#stop(start, `malformed closing tag; expected </${name || 'name'}>`);
    } else if (found[1] !== name) {
      const expected =
        name === ''
          ? 'no element is open'
          : `expected </${name}>, opened in line ${this.#report.line(offset)}`;
      this.#stop(start, `</${found[1]!}> is an unexpected closing tag; ${expected}`);
    }
  }

  /** Reads the attributes of a start tag, and leaves the read position at the `>` or `/>` that ends the tag. */
  #attributes(element: string, tagOffset: number): readonly XmlAttribute[] {
    const attributes = new Map<string, XmlAttribute>();
    for (;;) {
      const isSpaced = this.#match(whiteSpace)![0] !== '';
      const offset = this.#at;
      if (/^\/?>/.test(this.#text.slice(offset, offset + 2))) break;
      const found = isSpaced ? this.#match(attribute) : undefined;
      if (found === undefined) {
        const position = offset < this.#text.length ? offset : tagOffset;
        this.#stop(position, 'malformed tag; expected an attribute, "/>" or ">"', element);
        break;
      }
      const name = found[1]!;
      this.#checkName(name, offset, element, 'attribute', goodAttributeName);
      const value = this.#value(found[2] ?? found[3], name, offset, element);
      if (value === undefined) break;
      if (attributes.has(name)) {
        this.#report.add(offset, element, `<${element}>: attribute "${name}" appears twice`);
      }
      attributes.set(name, { name, value, offset });
    }
    return [...attributes.values()].filter((attribute) => {
      if (!isForXmlTools(attribute)) return true;
      return false;
    });
  }

  /** Decodes the value of the attribute whose closing quote was just consumed. */
  #value(
    raw: string | undefined,
    name: string,
    offset: number,
    element: string,
  ): string | undefined {
    if (raw === undefined) {
      this.#stop(offset, `<${element}>: expected ${name}="value" in quotes`, element);
      return undefined;
    }
    const start = this.#at - 1 - raw.length;
    const less = raw.indexOf('<');
    if (less !== -1) {
      this.#stop(start + less, `<${element}>: "<" in the value of "${name}"; write &lt;`, element);
      return undefined;
    }
    // XML 1.0 section 3.3.3: white space in an attribute's value is a space.
    return this.#decoded(raw.replace(/[\t\n]/g, ' '), start, element);
  }

  /**
   * Decodes the entity and character references in `raw`.
   * @param start the offset of `raw` in the file's text
   */
  #decoded(raw: string, start: number, element: string): string {
    return raw.replace(/&(?:[^;\s&<]{1,16};)?/g, (reference, at: number) => {
      if (this.#stopped) return '';
      this.#references += 1;
      if (this.#references > dcrLimits.referencesMax) {
        this.#stop(
          start + at,
          `more than ${dcrLimits.referencesMax} entity or character references`,
          element,
        );
      }
      const character = decodeReference(reference);
      if (character === undefined) {
        const expected =
          'expected &lt; &gt; &amp; &quot; &apos; or a numeric reference such as &#65;';
        const text = `reference "${reference}" is not allowed; ${expected}`;
        this.#report.add(start + at, element, text);
      }
      return character ?? '';
    });
  }

  #checkName(name: string, offset: number, element: string, what: string, good: RegExp): void {
    if (good.test(name)) return;
    this.#report.add(offset, element, `"${name.slice(0, 40)}" is not a valid ${what} name`);
  }

  /** Reports the error at a position where the text does not match the library's nodes. */
  #reportMismatch(): void {
    const { name, offset } = this.#inner;
    // Skip the text before the error, which belongs to a node that the library never completed.
    if (name !== '') this.#at = this.#text.indexOf('<', this.#at);
    if (this.#at === -1) this.#stop(offset, `<${name}> is never closed`);
    else if (this.#text.startsWith('</', this.#at)) this.#closingTag();
    else {
      const [, problem] = mismatchErrors.find(([start]) => this.#text.startsWith(start, this.#at))!;
      this.#stop(this.#at, problem);
    }
  }

  /** Consumes the expected text, or reports an error if it is not there. */
  #pass(expected: string): boolean {
    if (this.#text.startsWith(expected, this.#at)) this.#at += expected.length;
    else this.#reportMismatch();
    return !this.#stopped;
  }

  #match(sticky: RegExp): RegExpExecArray | undefined {
    sticky.lastIndex = this.#at;
    const found = sticky.exec(this.#text) ?? undefined;
    this.#at += found?.[0].length ?? 0;
    return found;
  }

  #stop(offset: number, text: string, element = this.#inner.name): void {
    this.#report.add(offset, element, text);
    this.#stopped = true;
  }
}

/** Whether an attribute is meant for XML tools: `xmlns:xsi`, `xsi:…`, `xml:space` or `xmlns=""`. */
function isForXmlTools({ name, value }: XmlAttribute): boolean {
  return name.includes(':') || (name === 'xmlns' && value === '');
}

function textOf(content: unknown): string {
  return String((content as readonly ParsedNode[])[0]?.[textKey]);
}

function openElement(
  name: string,
  offset: number,
  attributes: readonly XmlAttribute[],
): OpenElement {
  return { name, offset, attributes, children: [], text: '', textOffset: -1 };
}
