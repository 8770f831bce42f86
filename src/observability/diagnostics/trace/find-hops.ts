import type { KeyDigest } from '../../../base/key-digest.ts';
import {
  endOfDigest,
  placeOfDigest,
  poolMarker,
  tagOfDigest,
  tagOfPool,
} from '../../../protocol/ring/index.ts';
import { digestOf } from '../../../cluster/routing/routing-key.ts';
import type { Hop } from './hop.ts';
import type { HopTable } from './hop-table.ts';
import { failures, kinds, fields, reasons, transports } from './hop-codes.ts';
import { outcomeTest, type Outcome } from './outcome-filter.ts';
import { userOf, type Wanted } from './wanted.ts';

/** Returns whether the request that is recorded in a slot of the trace buffer matches the search filter. */
type Test = (slot: number) => boolean;

/**
 * Returns the slots of the matching requests, oldest first. It scans the whole table and allocates no object for a slot
 * that does not match.
 *
 * @param sinceMs Only requests that were updated at or after this Unix time in ms are returned.
 */
export function findSlots(table: HopTable, fits: Test, sinceMs: number): number[] {
  const slots: number[] = [];
  for (let slot = 0; slot < table.slots; slot++) {
    if (table.at[slot] !== 0 && table.changedAt[slot]! >= sinceMs && fits(slot)) slots.push(slot);
  }
  return slots.sort((one, other) => table.at[one]! - table.at[other]!);
}

/** @param holdsCall returns whether a slot is one for an initial INVITE */
export function fitsSip(table: HopTable, wanted: Wanted, holdsCall: Test = () => false): Test {
  const { caller, callee, path, text } = wanted;
  if (path !== undefined) return () => false;
  const tests = [...commonTests(table, wanted), ...outcomeTests(table, wanted, holdsCall)];
  // In a dialog, From names whichever party sends the request (RFC 3261 section 12.2.1.1).
  if ((caller ?? callee) !== undefined) tests.push((slot) => table.isInDialog[slot] === 0);
  if (caller !== undefined) tests.push(ends(table, fields.from, userOf(caller)));
  if (callee !== undefined) tests.push(ends(table, fields.to, userOf(callee)));
  if (text !== undefined) {
    const user = userOf(text);
    const users = user === '' ? [] : [fields.from, fields.to];
    tests.push(anyOf([...textTests(table, text), ...users.map((at) => ends(table, at, user))]));
  }
  return (slot) => tests.every((test) => test(slot));
}

export function fitsHttp(table: HopTable, wanted: Wanted): Test {
  const { caller, callee, path, text } = wanted;
  if ((caller ?? callee) !== undefined) return () => false;
  const tests = [...commonTests(table, wanted), ...outcomeTests(table, wanted, undefined)];
  if (path !== undefined) tests.push(begins(table, fields.name, path));
  if (text !== undefined) tests.push(anyOf(textTests(table, text)));
  return (slot) => tests.every((test) => test(slot));
}

function commonTests(table: HopTable, { address, port, keyDigest, pool }: Wanted): Test[] {
  return [
    ...(port === undefined ? [] : [(slot: number) => table.port[slot] === port]),
    ...(address === undefined ? [] : [is(table, fields.source, address)]),
    ...(keyDigest === undefined ? [] : [hasRoutingKey(table, placeOfDigest(keyDigest))]),
    ...(pool === undefined ? [] : [isInPool(table, pool)]),
  ];
}

/** @param holdsCall undefined for a table of HTTP requests */
function outcomeTests(table: HopTable, { outcome }: Wanted, holdsCall: Test | undefined): Test[] {
  if (outcome === undefined) return [];
  const outcomeAt = (slot: number): Outcome => ({
    call: holdsCall?.(slot) === true ? table.name[slot] : undefined,
    isHttp: holdsCall === undefined,
    atMs: table.at[slot]!,
    trunk: table.trunk(slot),
    status: table.status[slot]!,
    hasRung: table.ringing[slot] !== 0,
    isLost: table.failure[slot] !== 0 || kinds[table.kind[slot]!] === 'dropped',
  });
  const calls = table.at
    .keys()
    .filter((slot) => table.at[slot] !== 0 && holdsCall?.(slot) === true);
  const test = outcomeTest(outcome, calls.map(outcomeAt));
  return [(slot) => test(outcomeAt(slot))];
}

/** The digests of one routing key in different pools differ only at their start. */
function hasRoutingKey(table: HopTable, keyDigest: KeyDigest): Test {
  const end = endOfDigest(keyDigest);
  if (tagOfDigest(keyDigest) !== '' || end === '') return is(table, fields.keyDigest, keyDigest);
  return ends(table, fields.keyDigest, end);
}

function isInPool(table: HopTable, pool: string): Test {
  const tag = tagOfPool(pool);
  if (tag !== '') return begins(table, fields.keyDigest, tag);
  const isTagged = begins(table, fields.keyDigest, poolMarker);
  return (slot) => !isTagged(slot);
}

function textTests(table: HopTable, text: string): readonly Test[] {
  return [
    begins(table, fields.name, text),
    is(table, fields.source, text),
    hasRoutingKey(table, digestOf(text)),
  ];
}

function anyOf(tests: readonly Test[]): Test {
  return (slot) => tests.some((test) => test(slot));
}

function begins(table: HopTable, field: number, text: string): Test {
  const bytes = Buffer.from(text);
  return (slot) => table.startsWith(slot, field, bytes);
}

function ends(table: HopTable, field: number, text: string): Test {
  const bytes = Buffer.from(text);
  return (slot) => table.endsWith(slot, field, bytes);
}

function is(table: HopTable, field: number, text: string): Test {
  const [isBegun, isEnded] = [begins(table, field, text), ends(table, field, text)];
  return (slot) => isBegun(slot) && isEnded(slot);
}

function answerAt(table: HopTable, slot: number): NonNullable<Hop['answer']> {
  return {
    status: table.status[slot]!,
    afterMs: table.statusMs[slot]!,
    ...table.statedReason(slot),
    ...(table.isFailedOver[slot] === 1 && { isFailedOver: true }),
  };
}

/** Decodes the request that is recorded in a slot of the trace buffer into a {@link Hop} for display. */
export function hopAt(table: HopTable, slot: number, protocol: Hop['protocol']): Hop {
  const text = (field: keyof typeof fields): string => table.text(slot, fields[field]);
  const [address, port] = [text('source'), table.port[slot]!];
  const kind = kinds[table.kind[slot]!]!;
  const ringing = table.ringing[slot]!;
  const trunk = table.trunk(slot);
  const failure = failures[table.failure[slot]! - 1];
  const [sender, instead] = kind === 'sent' ? [text('instead'), ''] : ['', text('instead')];
  return {
    id: `${protocol}-${slot}-${table.at[slot]!}`,
    atMs: table.at[slot]!,
    kind,
    protocol,
    method: text('method'),
    name: text('name'),
    from: text('from'),
    to: text('to'),
    source:
      port === 0 ? address : address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`,
    transport: transports[table.transport[slot]!]!,
    taker: text('taker'),
    ...(kind === 'given' ? { reason: reasons[table.reason[slot]!]! } : {}),
    keyDigest: text('keyDigest') as KeyDigest,
    ...table.marks(slot),
    ...(trunk === undefined ? {} : { trunk }),
    ...(sender === '' ? {} : { sender }),
    instead,
    repeats: table.repeats[slot]!,
    ...(ringing === 0 ? {} : { ringing: { status: ringing, afterMs: table.ringingMs[slot]! } }),
    ...(table.status[slot] === 0 ? {} : { answer: answerAt(table, slot) }),
    ...(failure === undefined ? {} : { failure }),
  };
}
