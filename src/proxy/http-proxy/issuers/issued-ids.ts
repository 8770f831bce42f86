import type { Counters } from '../../../base/counters.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import type { ReceivedRequest, ResponseHead } from '../../../protocol/http/index.ts';
import { digestInPool } from '../../../protocol/ring/index.ts';
import { type BodyReader, bodyReader } from './body-reader.ts';
import type { IdRule } from './id-rules.ts';
import { type IssuerRecord, IssuerTable } from './issuer-table.ts';

/*
 * Routes a request to the instance that issued its session ID, like `stick store-response` in HAProxy. A client without
 * cookies sends no stamp, and the ID names no instance.
 *
 * 1. The ingress peer finds IDs in each response (id-rules.ts) and stores their digests before the client gets them.
 * 2. It copies each entry to a few other peers, so that the entry survives its restart (shared-issuers.ts).
 * 3. A peer that does not know the ID of a request queries all other peers before it routes (issuer-search.ts).
 *
 * The digest of an ID names the pool of the request, so two pools may issue the same ID.
 */

const mcpHeader = 'mcp-session-id';

/** Receives an entry that other peers should store. `hasMoved` means that it replaces one for another instance. */
export type IssuerListener = (record: IssuerRecord, hasMoved: boolean) => void;

/** Finds session IDs in requests and responses, and remembers which instance issued each. */
export class IssuedIds {
  readonly table = new IssuerTable();
  onChange: IssuerListener | undefined;
  readonly #rules: readonly IdRule[];
  readonly #counters: Counters;
  /** Whether only the built-in rule for MCP exists, so that one header lookup rules out most messages. */
  readonly #hasOnlyMcp: boolean;

  constructor(rules: readonly IdRule[], counters: Counters) {
    this.#rules = rules;
    this.#hasOnlyMcp = rules.length === 1;
    this.#counters = counters;
  }

  /** Returns the digest of the session ID that the first matching rule finds in a request. */
  digestIn(request: ReceivedRequest, pool: string): KeyDigest | undefined {
    if (this.#hasOnlyMcp && request.headers.get(mcpHeader) === undefined) return undefined;
    for (const rule of this.#rules) {
      const text = rule.inRequest?.(request);
      if (text !== undefined && text !== '') return this.#digestOf(text, rule, pool);
    }
    return undefined;
  }

  /** Returns the instance that issued a session ID, or undefined if this peer does not know it. */
  issuerOf(digest: KeyDigest): string | undefined {
    return this.table.issuerOf(digest);
  }

  /** Like {@link issuerOf}, for an ID that a request carries. */
  use(digest: KeyDigest): string | undefined {
    const instance = this.table.issuerOf(digest);
    if (instance !== undefined && !this.table.isUsed(digest)) {
      this.#publish({ digest, instance, isUsed: true }, false);
    }
    if (instance !== undefined) this.table.shared?.used(digest, instance);
    return instance;
  }

  /** Stores the result of a query to other peers. */
  learn(digest: KeyDigest, instance: string): void {
    this.table.store({ digest, instance, isUsed: false });
  }

  /** Learns the session IDs in the headers of a response. Returns the readers that must see its body, if any. */
  readers(
    instance: string,
    request: ReceivedRequest,
    head: ResponseHead,
    pool: string = defaultPool,
  ): BodyReader[] | undefined {
    if (this.#hasOnlyMcp && head.headers.get(mcpHeader) === undefined) return undefined;
    let readers: BodyReader[] | undefined;
    for (const rule of this.#rules) {
      if (rule.header !== undefined && head.headers.get(rule.header) === undefined) continue;
      const reader = this.#read(rule, instance, request, head, pool);
      if (reader !== undefined) (readers ??= []).push(reader);
    }
    return readers;
  }

  #read(
    rule: IdRule,
    instance: string,
    request: ReceivedRequest,
    head: ResponseHead,
    pool: string,
  ): BodyReader | undefined {
    const found = (text: string): void => {
      const digest = this.#digestOf(text, rule, pool);
      if (digest === undefined) return;
      const known = this.table.issuerOf(digest);
      if (known === instance) return;
      // An instance that rejects a request and echoes its ID has not issued that ID.
      if (head.status >= 400 && digest === this.digestIn(request, pool)) return;
      this.#publish({ digest, instance, isUsed: false }, known !== undefined);
    };
    rule.inHeaders?.(head.headers, found);
    const search = rule.inBody?.(found);
    return (
      search &&
      bodyReader(search, head, () => this.#counters.count('http_overlooked', 'response-body'))
    );
  }

  #digestOf(text: string, rule: IdRule, pool: string): KeyDigest | undefined {
    const digest = rule.digestOf(text);
    if (digest === undefined && text !== '') this.#counters.count('http_overlooked', 'session-id');
    return digest === undefined ? undefined : digestInPool(digest, pool);
  }

  #publish(record: IssuerRecord, hasMoved: boolean): void {
    this.table.store(record);
    this.onChange?.(record, hasMoved);
  }
}
