import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { httpLimits } from '../../../src/protocol/http/limits.ts';
import { parseRequestHead } from '../../../src/protocol/http/index.ts';

/** Target and host that are read, or the code of the fault. @param line as its client writes it, in UTF-8 */
function read(line: string | Buffer): string {
  const bytes = Buffer.concat([Buffer.from(line), Buffer.from('\r\nHost: a\r\n\r\n')]);
  const progress = parseRequestHead(bytes);
  if (progress.kind !== 'head') return progress.kind === 'fault' ? progress.code : progress.kind;
  return `${progress.head.host} ${progress.head.target}`;
}

describe('a target that is no proper URL', () => {
  const rows: readonly (readonly [who: string, target: string, read: string])[] = [
    ['browsers leave these in queries', '/a?b=|{}^`"[]', 'a /a?b=|{}^`"[]'],
    ['templates nobody filled in', '/{id}/<name>', 'a /{id}/<name>'],
    ['a percent sign that stands for itself', '/100%/%zz', 'a /100%/%zz'],
    ['a base URL that ends with a slash', '//a//b/', 'a //a//b/'],
    ['backslashes of file names', '/a\\b', 'a /a\\b'],
    ['letters as they were typed', '/café/日本?q=ü', 'a /caf%C3%A9/%E6%97%A5%E6%9C%AC?q=%C3%BC'],
    ['a letter whose last byte is a blank elsewhere', '/à', 'a /%C3%A0'],
    ['letters, as clients of a proxy write it', 'http://b:81/é', 'b:81 /%C3%A9'],
    ['letters behind a host without path', 'http://b?é', 'b /?%C3%A9'],
    ['letters in a host', 'http://bé/', 'HTTP_TARGET_INVALID'],
    ['letters before a fragment', '/é#a', 'HTTP_START_LINE_INVALID'],
    ['letters before a blank', '/é a', 'HTTP_START_LINE_INVALID'],
    ['letters for a server as a whole', '*é', 'HTTP_TARGET_INVALID'],
  ];
  for (const [who, target, expected] of rows) {
    it(`${who}: ${target}`, () => {
      assert.equal(read(`GET ${target} HTTP/1.1`), expected);
    });
  }

  it('has letters of UTF-8 alone, and they are nowhere else in the line', () => {
    assert.equal(read(Buffer.from('GET /caf\xe9 HTTP/1.1', 'latin1')), 'HTTP_START_LINE_INVALID');
    assert.equal(read(Buffer.from('GET /\xc0\xaf HTTP/1.1', 'latin1')), 'HTTP_START_LINE_INVALID');
    for (const line of ['GÉT / HTTP/1.1', 'GET / HTTP/1.1é', 'GET é HTTP/1.1', 'éGET / HTTP/1.1']) {
      assert.match(read(line), /^HTTP_(START_LINE|TARGET)_INVALID$/, line);
    }
  });

  it('is as long as it goes on', () => {
    const letters = (count: number): string => `GET /${'é'.repeat(count)} HTTP/1.1`;
    const most = Math.floor((httpLimits.targetBytesMax - 1) / '%C3%A9'.length);
    assert.equal(read(letters(most)).length, 'a /'.length + 6 * most);
    assert.equal(read(letters(most + 1)), 'HTTP_TARGET_TOO_LONG');
  });
});
