import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LenientResponseParser } from '../../../src/protocol/http/index.ts';

const ok = 'HTTP/1.1 200 OK\r\n';
const both = 'Content-Length: 1\r\nTransfer-Encoding: chunked\r\n';

describe('the lenient parser of response heads', () => {
  for (const [raw, headers, isPersistent] of [
    [`${ok}A: b\r\n\r\n`, 'A: b\r\n', true],
    [`${ok}${both}\r\n`, both, false],
    ['HTTP/1.1 200 OK\nA: b\n\n', 'A: b\r\n', false],
    [`${ok}A: b\r\n\t c\r\n\r\n`, 'A: b c\r\n', false],
    [`${ok}A \t: b : c\r\n\r\n`, 'A: b : c\r\n', false],
    [`${ok}A: b\rC: \0\x85\r\n\r\n`, 'A: b C:  \x85\r\n', false],
  ] as const) {
    it(`reads ${JSON.stringify(raw)} alike wherever it is divided`, () => {
      const parser = new LenientResponseParser();
      const bytes = Buffer.from(`${raw}body\r\n\r\n`, 'latin1');
      for (let at = 0; at < raw.length; at++) {
        if (at > 0) assert.equal(parser.feed(bytes.subarray(0, at), 0).kind, 'more');
        const progress = parser.feed(bytes, at);
        assert.ok(progress.kind === 'head');
        const { head, next } = progress;
        assert.deepEqual(
          [head.headers.text, head.isPersistent, next],
          [headers, isPersistent, raw.length],
        );
      }
    });
  }

  it('rejects another protocol at its first line', () => {
    assert.equal(new LenientResponseParser().feed(Buffer.from('SSH-2.0-x\r\n'), 0).kind, 'fault');
  });
});
