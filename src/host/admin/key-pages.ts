import type { ApiBody } from './openapi/shapes.ts';
import { json, type AdminRequest, type AuditLog, type Answer, type Route } from './route.ts';
import { objectOf } from './state-change.ts';

export type KeyDescription = ApiBody<'GossipKeys'>['keys'][number];
export type KeyChange = ApiBody<'GossipKeyChange'>['change'];

/** The members' responses to a query about gossip encryption keys, and the number of live members that were queried. */
export interface MemberAnswers {
  readonly answers: ReadonlyMap<string, MemberAnswer>;
  readonly of: number;
}

export interface MemberAnswer {
  readonly isDone: boolean;
  /** The member's error message, if the operation on its gossip keys failed. */
  readonly message: string;
  /**
   * The member's gossip encryption keys in base64, if the query asked for them. The key that the member encrypts with
   * comes first.
   */
  readonly keys: readonly string[];
}

/** The gossip encryption keys of this peer and of the other members. */
export interface KeySource {
  /** Returns this peer's gossip encryption keys, or undefined if gossip is not encrypted. */
  list(): readonly KeyDescription[] | undefined;
  /** Whether this process has had the key with this id at any time. */
  hasHad(id: string): boolean;
  idOf(key: Uint8Array): string;
  /** Queries the gossip encryption keys of all members, including this peer. */
  ask(): Promise<MemberAnswers>;
  /** Applies a change of the gossip encryption keys on this peer and then on all other members. */
  change(change: KeyChange, key: Uint8Array): Promise<MemberAnswers>;
}

interface ChangeRequest {
  readonly change: KeyChange;
  readonly id: string;
  /** Is missing if the request names only the id. */
  readonly key?: Uint8Array;
  /** Whether to change the gossip keys even if some members could then no longer decrypt gossip. */
  readonly isForced: boolean;
}

/**
 * The reasons why a change of the gossip encryption keys is unsafe. `members` names the members that the change would
 * cut off from the cluster, and `silent` counts the members that did not respond to the query for their keys.
 */
interface Obstacle {
  readonly members: readonly string[];
  readonly silent: number;
}

const changes: readonly string[] = ['install', 'use', 'remove'];

/**
 * Returns the routes that list and change the gossip keys of all members. Responses identify a key by its id and never
 * contain the key itself.
 */
export function keyPages(source: KeySource, audit: AuditLog): readonly Route[] {
  const pages = new KeyPages(source, audit);
  const path = '/gossip/keys';
  return [
    { method: 'GET', path, serve: () => pages.list() },
    { method: 'POST', path, serve: (request) => pages.change(request) },
  ];
}

class KeyPages {
  readonly #source: KeySource;
  readonly #audit: AuditLog;

  constructor(source: KeySource, audit: AuditLog) {
    this.#source = source;
    this.#audit = audit;
  }

  async list(): Promise<Answer> {
    const keys = this.#source.list();
    if (keys === undefined) return plain;
    const { answers, of } = await this.#source.ask();
    const members = [...answers].map(([member, { isDone, message, keys: held }]) => {
      const ids = held.map((key) => this.#source.idOf(Buffer.from(key, 'base64')));
      return { member, keys: ids, ...(isDone ? {} : { fault: message }) };
    });
    return json(200, { keys, members, silent: of - answers.size });
  }

  async change(request: AdminRequest): Promise<Answer> {
    if (this.#source.list() === undefined) return plain;
    const submitted = this.#read(await request.body());
    if (typeof submitted === 'string') return json(400, { error: submitted });
    const { change, id, isForced } = submitted;
    const held = await this.#source.ask();
    const key = submitted.key ?? this.#keyWithId(id, held);
    if (key === undefined) return this.#unknownKey(change, id, held);
    const obstacle = isForced ? undefined : this.#obstacle(change, id, held);
    if (obstacle !== undefined) return json(409, { error: explained(change, id, obstacle) });
    this.#audit(`admin: ${change} of gossip key ${id} requested by ${request.by}`);
    const { answers, of } = await this.#source.change(change, key);
    const members = [...answers].map(([member, { isDone, message }]) => ({
      member,
      isDone,
      ...(isDone ? {} : { fault: message }),
    }));
    const silent = of - answers.size;
    const isDone = silent === 0 && members.every((member) => member.isDone);
    return json(200, { change, id, isDone, members, silent });
  }

  /** Parses the body of a request to change the gossip keys. Returns an error message if it is invalid. */
  #read(body: string): ChangeRequest | string {
    const { change, key, id, force } = objectOf(body) ?? {};
    if (typeof change !== 'string' || !changes.includes(change)) {
      return 'change must be install, use or remove';
    }
    if (force !== undefined && typeof force !== 'boolean') return 'force must be true or false';
    const request = { change: change as KeyChange, isForced: force === true };
    if (typeof id === 'string') return { ...request, id };
    const bytes = typeof key === 'string' ? Buffer.from(key, 'base64') : undefined;
    if (bytes === undefined || ![16, 24, 32].includes(bytes.length)) {
      return 'key must be 16, 24 or 32 bytes in base64, or id must name an installed key';
    }
    return { ...request, id: this.#source.idOf(bytes), key: bytes };
  }

  #keyWithId(id: string, { answers }: MemberAnswers): Uint8Array | undefined {
    return [...answers.values()]
      .flatMap(({ keys }) => keys.map((key) => Buffer.from(key, 'base64')))
      .find((key) => this.#source.idOf(key) === id);
  }

  /** A former key that no member has needs no removal, because reloads have done that. Any other id is a mistake. */
  #unknownKey(change: KeyChange, id: string, { answers, of }: MemberAnswers): Answer {
    if (change === 'remove' && answers.size === of && this.#source.hasHad(id))
      return json(200, { change, id, isDone: true, members: [], silent: 0 });
    const error =
      'the members that responded have no gossip key with that id; see "sailring keys list"';
    return json(400, { error });
  }

  /**
   * Checks that a change of the gossip encryption keys is safe. If one member encrypts with a key that the other
   * members lack, they cannot read its packets and declare it dead.
   */
  #obstacle(change: KeyChange, id: string, { answers, of }: MemberAnswers): Obstacle | undefined {
    if (change === 'install') return undefined;
    const members = [...answers].flatMap(([member, { keys }]) => {
      const ids = keys.map((key) => this.#source.idOf(Buffer.from(key, 'base64')));
      const isMet = change === 'use' ? ids.includes(id) : ids[0] !== id;
      return isMet ? [] : [member];
    });
    const silent = of - answers.size;
    return members.length === 0 && silent === 0 ? undefined : { members, silent };
  }
}

const plain: Answer = json(409, { error: 'gossip is not encrypted: gossip.keys is empty' });

function explained(change: KeyChange, id: string, { members, silent }: Obstacle): string {
  const state = change === 'use' ? 'have not installed' : 'still encrypt with';
  const named =
    members.length === 0 ? [] : [`these members ${state} key ${id}: ${members.join(', ')}`];
  const missing = silent === 0 ? [] : [`${silent} of the members did not report their keys`];
  return `${[...named, ...missing].join('; ')}; no key was changed`;
}
