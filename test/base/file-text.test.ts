import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { decodeFile, lenientText } from '../../src/base/file-text.ts';

describe('a text file', () => {
  it('is decoded by its byte order mark, which takes precedence over a declared encoding', () => {
    const text = 'Zürich \ufffd €\r\n';
    const wide = Buffer.from(`\ufeff${text}`, 'utf16le');
    for (const bytes of [Buffer.from(`\ufeff${text}`), wide, Buffer.from(wide).swap16()]) {
      const expected = { ok: true, text, hasByteOrderMark: true };
      assert.deepEqual(decodeFile(bytes, 'windows-1252'), expected);
      assert.equal(lenientText(bytes), text);
    }
    assert.deepEqual(decodeFile(Buffer.from(text)), { ok: true, text, hasByteOrderMark: false });
  });

  it('is rejected at the first character in an encoding that it does not declare', () => {
    const bytes = Buffer.from('a\r\nb\rZürich', 'latin1');
    const decoded = decodeFile(bytes);
    assert.ok(!decoded.ok);
    assert.deepEqual([decoded.problem.line, decoded.problem.column], [3, 2]);
    assert.ok(decodeFile(bytes, 'windows-1252').ok);
    assert.equal(lenientText(bytes), 'a\r\nb\rZ\ufffdrich');
  });
});
