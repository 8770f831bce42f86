import assert from 'node:assert/strict';
import { readPrefixes, withPrefixTable, type Rules } from '../../../src/protocol/dcr/index.ts';
import type { ReadPrefixes } from '../../../src/protocol/dcr/prefix-reader.ts';
import { uriReader } from '../../../src/cluster/routing/rule-subjects.ts';

/** Reads a table that may name these pools. */
export function prefixesOf(text: string, pools = ['a', 'b']): ReadPrefixes {
  const reader = readPrefixes(text, 'n.csv', new Set([...pools, 'default']));
  for (;;) {
    const { done, value } = reader.next();
    if (done === true) return value;
  }
}

export function withPrefixes(text: string, rules?: Rules, pools?: string[]): Rules {
  const read = prefixesOf(text, pools);
  assert.ok(read.ok, JSON.stringify(read));
  return withPrefixTable(rules, read.table, uriReader);
}
