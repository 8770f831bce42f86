/**
 * Parses YAML at a cost that is linear in its size. Without the checks in this file, the `yaml` library compares every
 * key of a map with every other key, searches the whole document for each alias, and overflows the stack on deep
 * nesting.
 */
import type { Document, LineCounter, Node, SchemaOptions, YAMLError } from 'yaml';
import {
  CST,
  Composer,
  Lexer,
  Parser,
  isAlias,
  isMap,
  isNode,
  isPair,
  isScalar,
  isSeq,
} from 'yaml';
import { configLimits } from './limits.ts';

export interface YamlError {
  readonly offset: number;
  readonly message: string;
  readonly remedy: string;
}

export interface ParsedYaml {
  /**
   * The parsed YAML document, with every alias replaced by the node that it names. It is unusable if there are errors.
   */
  readonly document: Document;
  readonly errors: readonly YamlError[];
}

const syntaxRemedy = 'correct the YAML';

const quotesRemedy = 'correct the YAML, or put the value in single quotes if it is text';

/** Matches the start of each message of the `yaml` library that goes on to quote the file. */
const beforeQuotation =
  /^(?:Invalid escape sequence|Unknown directive|Unsupported YAML version|.*?\w(?=: ))/u;

const layoutTokens: ReadonlySet<string | null> = new Set(['space', 'newline', 'comment', 'scalar']);

export function parseYaml(
  text: string,
  lines: LineCounter,
  options: SchemaOptions,
  tokensMax: number,
): ParsedYaml {
  const { tokens, error } = tokenize(text, lines, tokensMax);
  const [first, second] = compose(tokens, text.length, options);
  const document = first!;
  if (error !== undefined) return { document, errors: [error] };
  const errors: YamlError[] = [...document.errors, ...document.warnings].map(libraryError);
  if (second !== undefined)
    errors.push({
      offset: second.range[0],
      message: 'a second YAML document begins here',
      remedy: 'keep one document in the file',
    });
  if (errors.length === 0) new TreeCheck(errors).visit(document.contents);
  return { document, errors };
}

/** Converts an error of the `yaml` library without the text that it quotes, which may be a secret with punctuation. */
function libraryError({ code, message, pos: [offset] }: YAMLError): YamlError {
  if (code === 'TAG_RESOLVE_FAILED')
    return {
      offset,
      message: 'the YAML tag that "!" begins here cannot be resolved',
      remedy: quotesRemedy,
    };
  const start = beforeQuotation.exec(message)?.[0];
  return { offset, message: start ?? message, remedy: start ? quotesRemedy : syntaxRemedy };
}

function compose(
  tokens: CST.Token[],
  endOffset: number,
  options: SchemaOptions,
): (Document.Parsed | undefined)[] {
  const composer = new Composer({ ...options, uniqueKeys: false, logLevel: 'error' });
  // The library creates an Error for every mistake. In a file that is not YAML, stack traces would take most of the time.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    const [first, second] = composer.compose(tokens, true, endOffset);
    return [first, second];
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

function tokenize(
  text: string,
  lines: LineCounter,
  tokensMax: number,
): { tokens: CST.Token[]; error?: YamlError } {
  const parser = new Parser(lines.addNewLine);
  const tokens: CST.Token[] = [];
  let count = 0;
  lines.addNewLine(0);
  for (const lexeme of new Lexer().lex(text)) {
    tokens.push(...parser.next(lexeme));
    if (!layoutTokens.has(CST.tokenType(lexeme)) && ++count > tokensMax) {
      const message = `the file has more than ${tokensMax} keys, values and punctuation marks`;
      return {
        tokens: [],
        error: { offset: parser.offset, message, remedy: 'check that this is the right file' },
      };
    }
    // The parser's stack holds the document and the current scalar in addition to the nested maps and lists.
    if (parser.stack.length > configLimits.yamlDepthMax + 2) {
      const message = `the YAML is nested more than ${configLimits.yamlDepthMax} levels deep`;
      return { tokens: [], error: { offset: parser.offset, message, remedy: syntaxRemedy } };
    }
  }
  return { tokens: [...tokens, ...parser.end()] };
}

/** Finds duplicate keys and replaces aliases, in one pass. */
class TreeCheck {
  readonly #errors: YamlError[];
  /** Each anchor's node, and its length in characters with the aliases in it expanded. */
  readonly #anchors = new Map<string, { readonly node: Node; readonly length: number }>();
  #expandedLength = 0;

  constructor(errors: YamlError[]) {
    this.#errors = errors;
  }

  /** Checks a YAML node and its children. Returns the node that an alias names, or else the node itself. */
  visit(node: unknown): unknown {
    if (isPair(node)) {
      node.key = this.visit(node.key);
      node.value = this.visit(node.value);
    }
    if (!isNode(node)) return node;
    const [start, end] = node.range ?? [0, 0];
    if (isAlias(node)) return this.#resolve(node.source, start) ?? node;
    const expandedBefore = this.#expandedLength;
    if (isMap(node)) this.#visitPairs(node.items);
    if (isSeq(node)) node.items = node.items.map((item) => this.visit(item));
    // Register a YAML anchor only after its node has been visited, so that an alias inside the node cannot refer to the
    // node itself.
    if (node.anchor !== undefined) {
      const length = end - start + this.#expandedLength - expandedBefore;
      this.#anchors.set(node.anchor, { node, length });
    }
    return node;
  }

  #visitPairs(pairs: readonly { readonly key: unknown }[]): void {
    const keys = new Set<unknown>();
    for (const pair of pairs) {
      const { key } = pair;
      this.visit(pair);
      if (!isScalar(key)) continue;
      if (keys.has(key.value)) this.#error(key.range?.[0] ?? 0, 'Map keys must be unique');
      keys.add(key.value);
    }
  }

  #resolve(name: string, offset: number): Node | undefined {
    const { aliasCharactersMax } = configLimits;
    if (this.#expandedLength > aliasCharactersMax) return undefined;
    const anchor = this.#anchors.get(name);
    const remedy = 'correct or remove the aliases';
    if (anchor === undefined)
      this.#error(
        offset,
        'the alias that "*" begins here does not refer to a complete anchor earlier in the file',
        quotesRemedy,
      );
    this.#expandedLength += anchor?.length ?? 0;
    if (this.#expandedLength > aliasCharactersMax)
      this.#error(offset, `aliases expand to more than ${aliasCharactersMax} characters`, remedy);
    return anchor?.node;
  }

  #error(offset: number, message: string, remedy = syntaxRemedy): void {
    this.#errors.push({ offset, message, remedy });
  }
}
