import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { fieldLines, HeaderBlock } from '../../../src/protocol/http/index.ts';

/** Every character of a name, and some that lie one bit apart. */
const token = fc.oneof(
  fc.stringMatching(/^[!#$%&'*+.^_`|~0-9A-Za-z-]{1,3}$/),
  fc.stringMatching(/^[Xx^~_.-]{1,2}$/),
);

describe('a block of field lines', () => {
  it('finds every header by its name in lower case, and no other', async () => {
    const list = fc.array(fc.tuple(token, fc.stringMatching(/^[a-z0-9]{0,3}$/)), { maxLength: 6 });
    await fc.assert(
      fc.property(list, token, (headers, other) => {
        const block = HeaderBlock.of(headers);
        for (const name of [other, ...headers.map(([own]) => own)]) {
          const lower = name.toLowerCase();
          const values = headers
            .filter(([own]) => own.toLowerCase() === lower)
            .map(([, value]) => value);
          assert.deepEqual(block.all(lower), values);
          assert.equal(block.get(lower), values[0]);
        }
      }),
      { numRuns: 2_000 },
    );
  });

  it('finds the headers of every part after blocks were joined and extended', async () => {
    const name = fc.oneof(token, fc.stringMatching(/^x{30,36}$/));
    const header = fc.tuple(name, fc.constant('v'));
    const list = fc.array(header, { maxLength: 3 });
    await fc.assert(
      fc.property(list, header, list, (first, middle, last) => {
        const headers = [...first, middle, ...last];
        for (const [own] of headers) {
          const block = HeaderBlock.indexed(fieldLines(first))
            .followedBy(fieldLines([middle]), middle[0])
            .joinedWith(HeaderBlock.indexed(fieldLines(last)));
          assert.ok(block.has(own.toLowerCase()));
          assert.deepEqual(block.list(), headers);
        }
      }),
      { numRuns: 300 },
    );
  });

  it('rejects a framing header or a bare line feed from another peer, wherever its bytes start', () => {
    const read = (lines: string): HeaderBlock | undefined =>
      HeaderBlock.read(lines, Buffer.from(`\0\0\0${lines}\r\n`, 'latin1'), 3);
    assert.equal(read('A: 1\r\nB: 2\r\n')?.get('b'), '2');
    for (const lines of [
      'A: 1\r\nCONTENT-length: 5\r\n',
      'Transfer-Encoding: chunked\r\nA: 1\r\n',
      'A: 1\r\n\r\nGET / HTTP/1.1\r\n',
      'A: 1\nB: 2\r\n',
      'A: 1',
    ])
      assert.equal(read(lines), undefined, lines);
  });

  it('knows where its lines stand after some were taken out and others added', async () => {
    const list = fc.array(fc.tuple(token, fc.stringMatching(/^[a-z:\xe9]{0,3}$/)), {
      maxLength: 6,
    });
    const keeps = (lower: string): boolean => lower.length !== 2;
    await fc.assert(
      fc.property(list, list, (first, more) => {
        const kept = HeaderBlock.read(fieldLines(first))!.filtered(keeps);
        const left = first.filter(([name]) => keeps(name));
        assert.equal(kept.text, fieldLines(left));
        assert.deepEqual(kept.list(), left);
        assert.deepEqual(kept.followedBy(fieldLines(more)).list(), [...left, ...more]);
      }),
      { numRuns: 2_000 },
    );
  });
});
