import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  HeaderBlock,
  type HeaderChangeList,
  HeaderChanges,
} from '../../../src/protocol/http/index.ts';

const received = HeaderBlock.of([
  ['Host', 'shop.example'],
  ['X-One', '1'],
  ['x_one', '2'],
  ['Link', '</a>'],
]);

const rows: Readonly<Record<string, readonly [HeaderChangeList, string]>> = {
  nothing: [{}, 'Host: shop.example|X-One: 1|x_one: 2|Link: </a>'],
  'a header that is removed, also with underscores': [
    { remove: ['x-ONE'] },
    'Host: shop.example|Link: </a>',
  ],
  'a header that is set': [{ set: { 'X-One': '3' } }, 'Host: shop.example|Link: </a>|X-One: 3'],
  'a header that is added': [
    { add: { Link: '</b>' } },
    'Host: shop.example|X-One: 1|x_one: 2|Link: </a>|Link: </b>',
  ],
  'all of them': [
    { set: { Host: 'app' }, add: { 'X-One': '3' }, remove: ['X-One', 'Link', 'X-None'] },
    'Host: app|X-One: 3',
  ],
  'text beyond ASCII, as UTF-8': [
    { set: { 'X-One': 'ä' }, remove: ['Link'] },
    'Host: shop.example|X-One: \u00c3\u00a4',
  ],
};

describe('changes to headers', () => {
  for (const [title, [changes, expected]] of Object.entries(rows))
    it(title, () => {
      const { text } = HeaderChanges.of(changes).applyTo(received);
      assert.equal(text, `${expected.replaceAll('|', '\r\n')}\r\n`);
    });

  it('cannot make another message', () => {
    for (const set of [{ 'Content-Length': '1' }, { A: 'b\r\nC: d' }, { 'A b': 'c' }, { '': 'c' }])
      assert.throws(() => HeaderChanges.of({ set: set }), TypeError);
  });
});
