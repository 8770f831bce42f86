import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  createResponseHeadParser,
  endToEndRequestHeaders,
  endToEndResponseHeaders,
  type ReceivedResponse,
} from '../../../src/protocol/http/index.ts';

const hopByHop = [
  'Connection',
  'content-LENGTH',
  'Transfer-Encoding',
  'TE',
  'upgrade',
  'Keep-Alive',
  'HTTP2-Settings',
];
const internal = [
  'Proxy',
  'x-forwarded-client-certificate-of-the-user',
  'Forwarded',
  'Client-Cert',
];
const endToEnd = ['Host', 'Date', 'Cookie', 'Content-Digest', '_odd', '3d', '~', 'X-Custom'];
const known = [...hopByHop, ...internal, ...endToEnd];
const name = fc.constantFrom(...known);
// Short lists leave the masks sparse, and long ones have more lines than a mask has bits.
const nameLists = fc.oneof(
  fc.array(name, { maxLength: 3 }),
  fc.array(name, { minLength: 28, maxLength: 40 }),
);

const linesOf = (names: readonly string[]): string =>
  names.map((each) => `${each}: close\r\n`).join('');

function parsed(names: readonly string[]): ReceivedResponse {
  const progress = createResponseHeadParser().feed(
    Buffer.from(`HTTP/1.1 200 OK\r\n${linesOf(names)}\r\n`),
    0,
  );
  assert.equal(progress.kind, 'head');
  return progress.head;
}

describe('The masks that the parser derives from header names', () => {
  it('remove exactly the hop-by-hop lines of a response, and hide no other line', async () => {
    await fc.assert(
      fc.property(nameLists, (names) => {
        const { headers, connectionOptions, hopByHopLines } = parsed(names);
        const kept = endToEndResponseHeaders(headers, connectionOptions, false, hopByHopLines);
        const expected = names.filter((each) => !hopByHop.includes(each));
        assert.equal(kept.text, linesOf(expected));
        for (const each of known)
          assert.equal(kept.has(each.toLowerCase()), expected.includes(each));
      }),
    );
  });

  it('let no hop-by-hop or internal header of a request pass', async () => {
    await fc.assert(
      fc.property(nameLists, (names) => {
        const kept = endToEndRequestHeaders(parsed(names).headers, []);
        assert.equal(kept.text, linesOf(names.filter((each) => endToEnd.includes(each))));
      }),
      { examples: known.map((each) => [[each]]) },
    );
  });
});
