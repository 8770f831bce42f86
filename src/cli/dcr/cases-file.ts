import { defaultPool } from '../../base/pool.ts';
import { isRecord } from '../../base/is-record.ts';
import { suggest } from '../../base/suggest.ts';
import { decodeYaml, formatPath, valueError, YamlSource } from '../../host/config/index.ts';
import type { ConfigError, KeyPath, Problem } from '../../host/config/index.ts';
import { readRequest, titleOf, type ExplainedRequest } from '../explain/request-file.ts';

/** One request in a test cases file. */
export interface CaseMessage {
  /** The name of the case, or the method and target if it has no name. */
  readonly name: string;
  /** The request's position in the test cases file, counted from 1. */
  readonly line: number;
  readonly column: number;
  readonly request: ExplainedRequest;
}

/** One or more requests that must all get the same routing key and the same pool. */
export interface Case {
  readonly messages: readonly CaseMessage[];
  /**
   * The routing key that the requests of this test case must get. Null means that they must get no routing key.
   * Undefined accepts any routing key, provided that all the requests get the same one.
   */
  readonly key: string | null | undefined;
  /** Whether the routing key is checked. It is not if the case states only a pool. */
  readonly checksKey: boolean;
  /** The expected pool in lower case. Undefined accepts any pool, provided that all the requests get the same one. */
  readonly pool: string | undefined;
}

/** The keys of a script's case that say how its request has arrived. */
const arrivalKeys = ['listener', 'client', 'trunk', 'server'] as const;

/** A request for a routing script. */
export interface ScriptCase extends CaseMessage {
  readonly stated: Readonly<Partial<Record<(typeof arrivalKeys)[number], string>>>;
  /** What the script must return, with numbers as text, or null for no decision. */
  readonly decision: unknown;
}

/** The content of `NAME.cases.yaml`, which tests the rules in `NAME.xml`. */
export interface Cases {
  /** Simulated ENUM results by telephone number. Other numbers do not resolve. */
  readonly numbers: Readonly<Record<string, string>>;
  readonly cases: readonly Case[];
  /** A file in which a case has `decision` tests a routing script. Only one of the two lists has entries. */
  readonly scriptCases: readonly ScriptCase[];
}

export type ReadCases =
  | ({ readonly ok: true } & Cases)
  | { readonly ok: false; readonly problems: readonly Problem[] };

/** Parses a test cases file and reports all its errors at once. */
export function readCases(bytes: Uint8Array, file: string): ReadCases {
  const decoded = decodeYaml(bytes, file);
  if (!decoded.ok) return { ok: false, problems: [decoded.problem] };
  const source = new YamlSource(decoded.text, file, 'text');
  const broken = source.yamlProblems();
  if (broken.length > 0) return { ok: false, problems: broken };
  const content = source.content();
  if (!content.ok) return { ok: false, problems: [content.problem] };
  const reader = new CasesReader(source);
  const cases = reader.read(content.value);
  const problems = source.problems(reader.faults);
  if (problems.length > 0)
    return { ok: false, problems: [...source.pastedIn(problems), ...problems] };
  return { ok: true, ...cases };
}

type Keys = Readonly<Record<string, unknown>>;

class CasesReader {
  readonly faults: ConfigError[] = [];
  readonly #source: YamlSource;

  constructor(source: YamlSource) {
    this.#source = source;
  }

  /** Converts the parsed YAML into test cases. The result is meaningless if errors were recorded. */
  read(content: unknown): Cases {
    const keys = this.#keys([], content, ['cases', 'numbers']);
    const numbers = Object.entries(this.#keys(['numbers'], keys['numbers'] ?? {}));
    const cases = this.#list(['cases'], keys['cases'], 1);
    const isForScript = cases.some((entry) => isRecord(entry) && 'decision' in entry);
    const [ofRules, ofScript] = isForScript ? [[], cases] : [cases, []];
    return {
      numbers: Object.fromEntries(
        numbers.map(([number, uri]) => [number, this.#text(['numbers', number], uri)]),
      ),
      cases: ofRules.map((entry, at) => this.#case(['cases', at], entry)),
      scriptCases: ofScript.flatMap((entry, at) => this.#scriptCase(['cases', at], entry)),
    };
  }

  #case(path: KeyPath, entry: unknown): Case {
    const keys = this.#keys(path, entry, [
      'name',
      'sip',
      'http',
      'same',
      'listener',
      'key',
      'pool',
    ]);
    const key = keys['key'];
    const pool = this.#poolOf(path, keys['pool']);
    const checksKey = 'key' in keys || pool === undefined;
    if (!('same' in keys)) {
      if (!('key' in keys) && pool === undefined) {
        const remedy = 'add "key:" with the expected routing key, or null for none';
        this.#fault(path, 'has no key', remedy);
      }
      return { messages: this.#message(path, keys), key: this.#keyOf(path, key), checksKey, pool };
    }
    const messages = this.#list([...path, 'same'], keys['same'], 2).flatMap((message, at) => {
      const inner: KeyPath = [...path, 'same', at];
      const own = this.#keys(inner, message, ['name', 'sip', 'http', 'listener']);
      return this.#message(inner, { listener: keys['listener'], ...own });
    });
    const name = 'name' in keys ? `${this.#text([...path, 'name'], keys['name'])}: ` : '';
    return {
      messages: messages.map((message) => ({ ...message, name: `${name}${message.name}` })),
      key: 'key' in keys ? this.#keyOf(path, key) : undefined,
      checksKey,
      pool,
    };
  }

  #scriptCase(path: KeyPath, entry: unknown): readonly ScriptCase[] {
    const keys = this.#keys(path, entry, ['name', 'sip', 'http', ...arrivalKeys, 'decision']);
    const { decision } = keys;
    if (decision !== null && !isRecord(decision))
      this.#fault(
        path,
        'has no decision',
        'add one such as "decision: { status: 403 }", or null for none',
      );
    const stated = Object.fromEntries(
      arrivalKeys
        .filter((key) => key in keys)
        .map((key) => [key, this.#text([...path, key], keys[key])]),
    );
    if ('http' in keys && ('trunk' in keys || 'server' in keys))
      this.#fault(path, 'is an HTTP request', 'remove "trunk" and "server", which only SIP has');
    return this.#message(path, keys).map((message) => ({ ...message, stated, decision }));
  }

  #poolOf(path: KeyPath, pool: unknown): string | undefined {
    if (pool === undefined) return undefined;
    return pool === null ? defaultPool : this.#text([...path, 'pool'], pool).toLowerCase();
  }

  /** Reads the request under `sip` or `http`. Returns an empty list after an error. */
  #message(path: KeyPath, keys: Keys): readonly CaseMessage[] {
    const protocols = (['sip', 'http'] as const).filter((protocol) => protocol in keys);
    const [protocol] = protocols;
    if (protocol === undefined || protocols.length > 1) {
      const message = protocol === undefined ? 'has no request' : 'has two requests';
      this.#fault(
        path,
        message,
        'write one request under "sip:" or "http:", or a list under "same:"',
      );
      return [];
    }
    const place = [...path, protocol];
    const listener =
      keys['listener'] === undefined
        ? undefined
        : this.#text([...path, 'listener'], keys['listener']);
    const read = readRequest(Buffer.from(this.#text(place, keys[protocol])), { listener });
    if (!read.ok || read.request.kind !== protocol) {
      const reason = read.ok ? `it is ${read.request.kind.toUpperCase()}` : read.fault;
      this.#fault(
        place,
        `is not a valid ${protocol.toUpperCase()} request: ${reason}`,
        `write an address such as ${protocol === 'sip' ? 'sip:42@example.com' : 'https://example.com/page'}, or the request line and its headers below "|", indented`,
      );
      return [];
    }
    const { request } = read;
    const name = 'name' in keys ? this.#text([...path, 'name'], keys['name']) : titleOf(request);
    return [{ name, ...this.#source.place(path), request }];
  }

  #keyOf(path: KeyPath, key: unknown): string | null {
    return key === null || key === undefined ? null : this.#text([...path, 'key'], key);
  }

  #text(path: KeyPath, value: unknown): string {
    if (typeof value === 'string') return value;
    this.#fault(path, 'must be text', 'write text after the colon');
    return '';
  }

  #list(path: KeyPath, value: unknown, least: number): readonly unknown[] {
    if (Array.isArray(value) && value.length >= least) return value;
    const message = value === undefined ? 'is missing' : `must be a list of ${least} or more`;
    this.#fault(path, message, 'write lines that begin with "- " below it');
    return [];
  }

  /**
   * Reads a YAML mapping, and records an error if the value is not one.
   * @param known the allowed keys; if undefined, all keys are allowed
   */
  #keys(path: KeyPath, value: unknown, known?: readonly string[]): Keys {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      this.#fault(
        path,
        'must be a mapping',
        `write ${known?.join(', ') ?? 'its keys'} as "key: value" lines`,
      );
      return {};
    }
    for (const key of Object.keys(value)) {
      if (known?.includes(key) !== false) continue;
      const near = suggest(key, known);
      const remedy =
        near === undefined ? `valid keys: ${known.join(', ')}` : `did you mean "${near}"?`;
      this.faults.push({
        path: [...path, key],
        at: 'key',
        message: `unknown key "${key}"`,
        remedy,
      });
    }
    return value as Keys;
  }

  #fault(path: KeyPath, message: string, remedy: string): void {
    this.faults.push(valueError(path, `${formatPath(path)} ${message}`, remedy));
  }
}
