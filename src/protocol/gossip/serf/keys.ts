import { gossipLimits } from '../limits.ts';
import type { Keyring, KeyOutcome } from '../keyring.ts';
import type { Endpoint } from '../address.ts';
import {
  decodeKeyRequest,
  encodeKeyAnswer,
  encodeKeyRequest,
  encodeResponse,
  type KeyAnswer,
  type Query,
} from './message.ts';

/** An operation on the gossip keyrings of all members. */
export type KeyOperation =
  | { readonly kind: 'install' | 'use' | 'remove'; readonly key: Uint8Array }
  | { readonly kind: 'list' };

const queryNames: Readonly<Record<KeyOperation['kind'], string>> = {
  install: '_serf_install-key',
  use: '_serf_use-key',
  remove: '_serf_remove-key',
  list: '_serf_list-keys',
};

/** Builds the Serf query that asks all members to apply a key operation. */
export function keyQuery(
  operation: KeyOperation,
  from: {
    readonly id: number;
    readonly time: number;
    readonly timeoutMs: number;
    readonly options: { readonly name: string; readonly endpoint: Endpoint };
  },
): Query {
  const { id, time, timeoutMs, options } = from;
  return {
    kind: 'query',
    time,
    id,
    source: options.endpoint,
    sourceNode: options.name,
    filters: [],
    isAckWanted: false,
    isForUsAlone: false,
    timeoutMs,
    name: queryNames[operation.kind],
    payload: encodeKeyRequest(operation.kind === 'list' ? new Uint8Array(0) : operation.key),
  };
}

/** Returns the key operation that a query requests, or undefined if the query is unrelated or malformed. */
export function keyOperation(query: Query): KeyOperation | undefined {
  if (query.name === queryNames.list) return { kind: 'list' };
  for (const kind of ['install', 'use', 'remove'] as const) {
    if (query.name !== queryNames[kind]) continue;
    const key = decodeKeyRequest(query.payload);
    return key === undefined ? undefined : { kind, key };
  }
  return undefined;
}

/**
 * Encodes the response to a query about gossip keys. Gossip keys that exceed the size limit of the response are
 * omitted, and the response's `message` field reports the omission.
 */
export function encodeKeyResponse(query: Query, from: string, answer: KeyAnswer): Uint8Array {
  for (let kept = answer.keys.length; ; kept--) {
    const isWhole = kept === answer.keys.length;
    const message = isWhole ? answer.message : `only ${kept} of ${answer.keys.length} keys fit`;
    const payload = encodeKeyAnswer({ ...answer, message, keys: answer.keys.slice(0, kept) });
    const { time, id } = query;
    const bytes = encodeResponse({ kind: 'queryResponse', time, id, from, isAck: false, payload });
    if (bytes.length <= gossipLimits.serfResponseBytesMax || kept === 0) return bytes;
  }
}

/** Applies an operation to this peer's keyring. Every operation is rejected if gossip is not encrypted. */
export function changeKeys(keyring: Keyring | undefined, operation: KeyOperation): KeyAnswer {
  if (keyring === undefined) return rejected('gossip is not encrypted here');
  if (operation.kind === 'list') {
    const keys = keyring.secrets().map((key) => Buffer.from(key).toString('base64'));
    return { isDone: true, message: '', keys };
  }
  const outcome = keyring[operation.kind](operation.key);
  // Operations can arrive twice, so removing an absent key succeeds, as it does in Serf.
  if (outcome === 'unknown' && operation.kind === 'remove') return done;
  const reason = reasons[outcome];
  return reason === undefined ? done : rejected(reason);
}

const done: KeyAnswer = { isDone: true, message: '', keys: [] };

const reasons: Readonly<Record<KeyOutcome, string | undefined>> = {
  done: undefined,
  unchanged: undefined,
  'bad-size': 'a gossip key must have 16, 24 or 32 bytes',
  full: 'there are too many keys: remove one first',
  unknown: 'the key is not installed',
  primary: 'the key is the primary key: switch to another key first',
};

function rejected(message: string): KeyAnswer {
  return { isDone: false, message, keys: [] };
}
