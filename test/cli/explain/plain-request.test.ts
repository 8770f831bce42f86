import assert from 'node:assert/strict';
import { it } from 'node:test';
import { readRequestArgument } from '../../../src/cli/explain/request-argument.ts';
import { savedRequest } from '../../../src/observability/diagnostics/explain/index.ts';

for (const [text, expected] of [
  ['sip:42@example.com\r\n', /^INVITE sip:42@example.com SIP.*\nTo: <sip:42@example.com>/su],
  ['\uFEFF <tel:+4930123>', /^INVITE tel:\+4930123 /u],
  ['REGISTER sip:ann@a.example', /^REGISTER sip:a.example .*\nFrom: <sip:ann@a.example>/su],
  ['sip:42@a.example\nfrom: <sip:bob@b.example>', /\nfrom: <sip:bob@b.example>(?!.*From)/su],
  [
    'HTTPS://me:secret@A.example:8443/r/ä?b=1#c',
    /^GET \/r\/%C3%A4\?b=1 HTTP\/1.1\r\nHost: a.example:8443\r\n\r\n$/u,
  ],
  ['wss://a.example', /^GET \/ .*Upgrade: websocket/su],
  ['POST //rooms/42', /^POST \/\/rooms\/42 .*Host: example.com/su],
] as const)
  it(`the address ${JSON.stringify(text)} stands for a request`, () => {
    const saved = savedRequest(text);
    assert.ok(typeof saved === 'object');
    assert.match(saved.bytes.toString(), expected);
  });

it('an invalid URL and a list of addresses are no request', () => {
  for (const text of ['http://[', 'sip:1@a.example\nsip:2@a.example'])
    assert.equal(savedRequest(text), undefined);
});

it('a missing file is not taken for the path of a URL', async () => {
  await assert.rejects(readRequestArgument('/missing/invite.sip', {} as never), /ENOENT/u);
  assert.equal(String(await readRequestArgument('/join?room=1', {} as never)), '/join?room=1');
});

it('names a space in the query of a URL as the reason', () => {
  assert.match(savedRequest('https://example.com/?room=a b') as string, /space; write it as %20/);
});
