import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { breaks } from './facts.ts';
import { schemaFacts, type Schema } from './surface/json-schema.ts';

const integer = { type: 'integer', minimum: 10, maximum: 100 };
const word = (...words: string[]): Schema => ({ type: 'string', enum: words });
const object = (properties: Record<string, Schema>, ...required: string[]): Schema => ({
  type: 'object',
  properties,
  required,
});
const variants = (...required: string[]): Schema => ({
  oneOf: [
    object({ kind: word('a'), n: integer }, 'kind', ...required),
    object({ kind: word('b') }, 'kind'),
  ],
});

const cases: readonly (readonly [change: string, Schema, Schema, breaks: string[]])[] = [
  ['wider bounds', integer, { type: 'integer', minimum: 0, maximum: 1_000 }, []],
  ['any number', integer, { type: 'number' }, []],
  ['another word', word('a'), word('a', 'b'), []],
  ['any string', word('a'), { type: 'string' }, []],
  ['a new section with a required key', object({}), object({ s: variants('n') }), []],
  ['a key that is no longer required', variants('n'), variants(), []],
  [
    'narrower bounds',
    integer,
    { type: 'integer', minimum: 11, maximum: 99 },
    ['new x: may be integer; requires at least 11', 'new x: may be integer; requires at most 99'],
  ],
  [
    'a first bound',
    { type: 'array' },
    { type: 'array', maxItems: 8 },
    ['new x: may be array; requires at most 8 items'],
  ],
  ['a removed word', word('a', 'b'), word('a'), ['lost x: may be "b"']],
  [
    'a new pattern',
    { type: 'string' },
    { type: 'string', pattern: 'a' },
    ['lost x: may be string'],
  ],
  ['another default', { default: 1 }, { default: 2 }, ['lost x: defaults to 1']],
  [
    'a new required key',
    object({}),
    object({ n: integer }, 'n'),
    ['new x: may be object; requires member n'],
  ],
  [
    'a key that one variant now requires',
    variants(),
    variants('n'),
    ['new x: may be object with kind "a"; requires member n'],
  ],
];

describe('The comparison with a release', () => {
  for (const [change, before, now, expected] of cases) {
    it(`${expected.length === 0 ? 'allows' : 'reports'} ${change}`, () => {
      const [release, today] = [before, now].map((it) => schemaFacts('x', [it], 'written'));
      assert.deepEqual(breaks(release!, today!), expected);
    });
  }

  it('reports a response member that has become optional', () => {
    const [release, today] = [['n'], []].map((required) =>
      schemaFacts('x', [object({ n: integer }, ...required)], 'read'),
    );
    assert.deepEqual(breaks(release!, today!), ['lost x.n: is always there']);
  });
});
