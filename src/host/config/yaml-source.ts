import type { Document, Pair, YAMLMap } from 'yaml';
import { LineCounter, isMap, isNode, isScalar, isSeq } from 'yaml';
import { configLimits } from './limits.ts';
import { markdownFence, pastedCharacters, pastedSpace } from './pasted-characters.ts';
import type { ConfigError, KeyPath, Problem } from './problem.ts';
import { parseYaml, type YamlError } from './yaml-document.ts';

/** A parsed YAML text that maps key paths to lines and columns. */
export class YamlSource {
  readonly #file: string;
  readonly #text: string;
  readonly #lines = new LineCounter();
  readonly #document: Document;
  readonly #errors: readonly YamlError[];
  /** Indexes maps by key, so that locating many errors in a large map does not take quadratic time. */
  readonly #pairs = new Map<YAMLMap, ReadonlyMap<string, Pair>>();

  /**
   * @param scalars with `text`, every scalar except `null`, `~` and the empty value stays a string, so that `0042`
   *   keeps its zeros
   */
  constructor(
    text: string,
    file: string,
    scalars: 'typed' | 'text' = 'typed',
    tokensMax: number = Number.POSITIVE_INFINITY,
  ) {
    this.#file = file;
    this.#text = text;
    const options = scalars === 'text' ? { schema: 'failsafe', customTags: ['null' as const] } : {};
    const { document, errors } = parseYaml(text, this.#lines, options, tokensMax);
    this.#document = document;
    this.#errors = errors;
  }

  yamlProblems(): Problem[] {
    if (this.#errors.length === 0) return [];
    // A fence makes the parser reject every line after it, so its errors would only hide the cause.
    const fence = markdownFence(this.#text, this.#file);
    if (fence !== undefined) return [fence];
    const problems = this.#errors
      .slice(0, configLimits.problemsMax)
      .map(({ offset, message, remedy }) => this.#problem(offset, message, remedy));
    return [...pastedCharacters(this.#text, problems, true), ...problems];
  }

  /** Reports the invisible and look-alike characters on the lines of `problems`, which they have probably caused. */
  pastedIn(problems: readonly Problem[]): Problem[] {
    const fence = problems.length > 0 ? markdownFence(this.#text, this.#file) : undefined;
    return fence === undefined ? pastedCharacters(this.#text, problems, false) : [fence];
  }

  /** Returns the fence or special space that has probably caused a failure whose line is unknown. */
  pastedCause(): Problem | undefined {
    return markdownFence(this.#text, this.#file) ?? pastedSpace(this.#text, this.#file);
  }

  /** Returns the YAML content as plain JavaScript values. Call this only when there are no {@link yamlProblems}. */
  content(): { ok: true; value: unknown } | { ok: false; problem: Problem } {
    try {
      const value: unknown = this.#document.toJS();
      return { ok: true, value: value ?? {} };
    } catch (error) {
      // The YAML library throws on a merge key (`<<`) whose value is not a map.
      const message = error instanceof Error ? error.message : String(error);
      return { ok: false, problem: this.#problem(0, message, 'correct the YAML') };
    }
  }

  /** Adds lines and columns to errors, and sorts them by their position in the file. */
  problems(errors: readonly ConfigError[]): Problem[] {
    return errors
      .map((error) => ({ error, offset: this.#find(error.path, error.at).offset }))
      .sort((a, b) => a.offset - b.offset)
      .slice(0, configLimits.problemsMax)
      .map(({ error, offset }) => this.#problem(offset, error.message, error.remedy));
  }

  /** Line and column of the value at `path`, both from 1. */
  place(path: KeyPath): { readonly line: number; readonly column: number } {
    const { line, col } = this.#lines.linePos(this.#find(path, 'value').offset);
    return { line, column: col };
  }

  /**
   * Returns the source text of the scalar at `path`. For example, it returns `600.000` where the parsed value is 600.
   */
  scalarText(path: KeyPath): string | undefined {
    const { node } = this.#find(path, 'value');
    return isScalar(node) ? node.source : undefined;
  }

  #problem(offset: number, whole: string, remedy: string): Problem {
    const { line, col } = this.#lines.linePos(offset);
    // Error messages are truncated, because they quote the file, where one value may be a megabyte long.
    const { messageCharactersMax } = configLimits;
    const message =
      whole.length > messageCharactersMax ? `${whole.slice(0, messageCharactersMax)}…` : whole;
    return { file: this.#file, line: Math.max(line, 1), column: Math.max(col, 1), message, remedy };
  }

  /** The node at a path and its offset. A path that does not exist gets the offset of its nearest ancestor. */
  #find(path: KeyPath, at: 'key' | 'value'): { readonly offset: number; readonly node?: unknown } {
    let node: unknown = this.#document.contents;
    let offset = startOf(node) ?? 0;
    for (const [depth, step] of path.entries()) {
      if (isSeq(node)) {
        node = node.items[Number(step)];
      } else if (isMap(node)) {
        const pair = this.#pairsOf(node).get(String(step));
        if (pair === undefined) return { offset };
        offset = startOf(pair.key) ?? offset;
        if (at === 'key' && depth === path.length - 1) return { offset };
        node = pair.value;
      } else return { offset };
      offset = startOf(node) ?? offset;
    }
    return { offset, node };
  }

  #pairsOf(map: YAMLMap): ReadonlyMap<string, Pair> {
    const pairs =
      this.#pairs.get(map) ?? new Map(map.items.map((pair) => [keyText(pair.key), pair]));
    this.#pairs.set(map, pairs);
    return pairs;
  }
}

function keyText(key: unknown): string {
  return isScalar(key) ? String(key.value) : '';
}

function startOf(node: unknown): number | undefined {
  return isNode(node) ? node.range?.[0] : undefined;
}
