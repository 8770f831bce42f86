import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  answerChallenges,
  type Credentials,
  type SipMessage,
} from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { sip } from '../../support/sip-text.ts';

const bob = { user: 'bob', password: 'zanzibar' };
const invite = { method: 'INVITE', uri: 'sip:bob@biloxi.com' };

function refusal(lines: readonly string[]): SipMessage {
  return parsed(sip(['SIP/2.0 401 Unauthorized', 'CSeq: 1 INVITE', ...lines]));
}

/** What answers the header lines, when all realms have the same credentials. */
function answers(lines: readonly string[], refused: readonly string[] = []) {
  return answerChallenges(refusal(lines), invite, () => bob, '0a4f113b', new Set(refused));
}

/** Parameters of an answer, without quotes. */
function parametersOf(answer: string): Record<string, string> {
  const found = answer.matchAll(/(\w+)=(?:"((?:[^"\\]|\\.)*)"|([^, ]+))/g);
  return Object.fromEntries(
    [...found].map(([, name, quoted, bare]) => [name, quoted?.replace(/\\(.)/g, '$1') ?? bare]),
  ) as Record<string, string>;
}

function answerTo(line: string): Record<string, string> {
  const answer = answers([`WWW-Authenticate: ${line}`]);
  assert.ok(answer, line);
  assert.equal(answer.headers.length, 1, line);
  return parametersOf(answer.headers[0]![1]);
}

const offer = [
  'v=0',
  'o=bob 2890844526 2890844526 IN IP4 media.biloxi.com',
  's=-',
  'c=IN IP4 media.biloxi.com',
  't=0 0',
  'm=audio 49170 RTP/AVP 0',
  'a=rtpmap:0 PCMU/8000',
  'm=video 51372 RTP/AVP 31',
  'a=rtpmap:31 H261/90000',
  'm=video 53000 RTP/AVP 32',
  'a=rtpmap:32 MPV/90000',
  '',
].join('\r\n');

interface Example {
  readonly source: string;
  readonly challenge: string;
  readonly request: { readonly method: string; readonly uri: string; readonly body?: Buffer };
  readonly credentials: Credentials;
  readonly cnonce: string;
  readonly response: string;
}

const mufasa = {
  challenge:
    'realm="http-auth@example.org", qop="auth, auth-int", nonce="7ypf/xlj9XXwfDPEoM4URrv/xwf94BcCAzFZH4GiTo0v", ' +
    'opaque="FQhe/qaU925kfnzjCev0ciny7QMkPqMAFRtzCUYo5tdS"',
  request: { method: 'GET', uri: '/dir/index.html' },
  credentials: { user: 'Mufasa', password: 'Circle of Life' },
  cnonce: 'f2/wE4q74E6zIJEtWaHKaf5wv/H5QzzpXusqGemxURZJ',
};

const biloxi = 'realm="biloxi.com", nonce="dcd98b7102dd2f0e8b11d0f600bfb0c093"';

const examples: readonly Example[] = [
  {
    source: 'RFC 2617 section 3.5',
    challenge:
      'realm="testrealm@host.com", qop="auth,auth-int", nonce="dcd98b7102dd2f0e8b11d0f600bfb0c093"',
    request: { method: 'GET', uri: '/dir/index.html' },
    credentials: { user: 'Mufasa', password: 'Circle Of Life' },
    cnonce: '0a4f113b',
    response: '6629fae49393a05397450978507c4ef1',
  },
  {
    source: 'RFC 7616 section 3.9.1, MD5',
    ...mufasa,
    response: '8ca523f5e9506fed4657c9700eebdbec',
  },
  {
    source: 'RFC 7616 section 3.9.1, SHA-256',
    ...mufasa,
    challenge: `algorithm=SHA-256, ${mufasa.challenge}`,
    response: '753927fa0e85d155564e2e272a28d1802ca10daf4496794697cf8db5856cb6c1',
  },
  {
    source: 'RFC 7616 section 3.9.2, erratum 4897',
    challenge:
      'realm="api@example.org", qop="auth", algorithm=SHA-512-256, charset=UTF-8, ' +
      'nonce="5TsQWLVdgBdmrQ0XsxbDODV+57QdFR34I9HAbC/RVvkK"',
    request: { method: 'GET', uri: '/doe.json' },
    credentials: { user: 'Jäsøn Doe', password: 'Secret, or not?' },
    cnonce: 'NTg6RKcb9boFIAS3KrFK9BGeh+iDa/sm6jUMp2wds69v',
    response: '3798d4131c277846293534c3edc11bd8a5e4cdcbff78b05db9d95eeb1cec68a5',
  },
  ...[
    ['3.1', '', 'bf57e4e0d0bffc0fbaedce64d59add5e'],
    ['3.2', ', qop="auth"', '89eb0059246c02b2f6ee02c7961d5ea3'],
    ['3.4', ', qop="auth", algorithm=MD5-sess', 'e4e4ea61d186d07a92c9e1f6919902e9'],
    ['3.5', ', qop="auth-int", algorithm=MD5', 'bdbeebb2da6adb6bca02599c2239e192'],
    ['3.6', ', qop="auth-int", algorithm=MD5-sess', '91984da2d8663716e91554859c22ca70'],
  ].map(([section, rest, response]) => ({
    source: `draft-smith-sipping-auth-examples-01 section ${section!}`,
    challenge: `${biloxi}${rest!}`,
    request: { ...invite, body: Buffer.from(offer) },
    credentials: bob,
    cnonce: '0a4f113b',
    response: response!,
  })),
];

describe('the answer to a challenge', () => {
  for (const { source, challenge, request, credentials, cnonce, response } of examples) {
    it(`is that of ${source}`, () => {
      const message = refusal([`WWW-Authenticate: Digest ${challenge}`]);
      const answer = answerChallenges(message, request, () => credentials, cnonce, new Set());
      const [name, value] = answer!.headers[0]!;
      assert.equal(name, 'Authorization');
      const read = parametersOf(value);
      assert.equal(read['response'], response);
      assert.equal(read['username'], credentials.user);
    });
  }

  it('has quotes where the grammar has them, and an empty opaque as it came', () => {
    const line = `Digest ${biloxi}, opaque="", algorithm="MD5", qop="auth-int,auth", stale=FALSE`;
    assert.deepEqual(answers([`Proxy-Authenticate: ${line}`]), {
      headers: [
        [
          'Proxy-Authorization',
          'Digest username="bob", realm="biloxi.com", nonce="dcd98b7102dd2f0e8b11d0f600bfb0c093", ' +
            'uri="sip:bob@biloxi.com", response="89eb0059246c02b2f6ee02c7961d5ea3", algorithm=MD5, ' +
            'qop=auth, nc=00000001, cnonce="0a4f113b", opaque=""',
        ],
      ],
      realms: ['biloxi.com'],
    });
  });

  it('names no qop to a server that knows none, and none that it left empty', () => {
    for (const rest of ['', ', qop=""']) {
      const { qop, nc, cnonce, response } = answerTo(`Digest ${biloxi}${rest}`);
      assert.deepEqual([qop, nc, cnonce], [undefined, undefined, undefined]);
      assert.equal(response, 'bf57e4e0d0bffc0fbaedce64d59add5e');
    }
    assert.equal(answerTo(`Digest ${biloxi}, algorithm=MD5-sess`)['cnonce'], '0a4f113b');
  });

  it('is right for whatever realm, user and password', async () => {
    const text = fc.string({ maxLength: 12 });
    const quote = (value: string): string => `"${value.replace(/["\\]/g, '\\$&')}"`;
    const md5 = (value: string): string => createHash('md5').update(value).digest('hex');
    await fc.assert(
      fc.property(text, text, text, fc.string({ minLength: 1 }), (realm, user, password, nonce) => {
        const line = `WWW-Authenticate: Digest realm=${quote(realm)},nonce=${quote(nonce)},qop="auth"`;
        const asked: string[] = [];
        const credentialsOf = (name: string): Credentials => {
          asked.push(name);
          return { user, password };
        };
        const answer = answerChallenges(refusal([line]), invite, credentialsOf, 'c', new Set());
        assert.deepEqual(asked, [realm]);
        const read = parametersOf(answer!.headers[0]![1]);
        assert.deepEqual([read['username'], read['realm'], read['nonce']], [user, realm, nonce]);
        const secret = md5(`${user}:${realm}:${password}`);
        const call = md5(`${invite.method}:${invite.uri}`);
        assert.equal(read['response'], md5(`${secret}:${nonce}:00000001:c:auth:${call}`));
      }),
      { numRuns: 300 },
    );
  });
});

describe('challenges as servers write them', () => {
  it('may lack quotes, or have them where none belong, or white space', () => {
    for (const line of [
      'Digest realm=biloxi.com,nonce=dcd98b7102dd2f0e8b11d0f600bfb0c093,qop=auth',
      'digest REALM = "biloxi.com" ,\r\n\tNonce = "dcd98b7102dd2f0e8b11d0f600bfb0c093", Qop="AUTH"',
      `Digest ${biloxi}, algorithm="md5", qop="auth"`,
      `Digest qop=auth,auth-int, ${biloxi}`,
      `Digest ${biloxi}, domain="sip:a.example, sip:b.example", qop="auth,new-one"`,
      `Digest ${biloxi}, opaque=, qop="auth",`,
    ]) {
      assert.equal(answerTo(line)['response'], '89eb0059246c02b2f6ee02c7961d5ea3', line);
    }
  });

  it('may be several on one line, with other schemes between them', () => {
    const line =
      'Negotiate, NTLM TlRMTVNTUAACAAAA==, Bearer realm="b", scope="x", ' +
      'Digest realm="one, \\"1\\"", nonce="n1", Basic realm="basic", Digest realm="two", nonce="n2"';
    const answer = answers([`WWW-Authenticate: ${line}`, 'WWW-Authenticate: Kerberos realm="k"']);
    assert.deepEqual(answer?.realms, ['one, "1"', 'two']);
    const nonces = answer.headers.map(([, value]) => parametersOf(value)['nonce']);
    assert.deepEqual(nonces, ['n1', 'n2']);
  });

  it('may come from a server and proxies at once', () => {
    const answer = answers([
      'Proxy-Authenticate: Digest realm="p1", nonce="1"',
      'WWW-Authenticate: Digest realm="server", nonce="2"',
      'Proxy-Authenticate: Digest realm="p2", nonce="3"',
    ]);
    assert.deepEqual(
      answer?.headers.map(([name]) => name),
      ['Authorization', 'Proxy-Authorization', 'Proxy-Authorization'],
    );
    assert.deepEqual(answer.realms, ['server', 'p1', 'p2']);
  });

  it('are answered by the topmost algorithm of a realm that is known', () => {
    const lines = ['SHA3-512', 'AKAv1-MD5', 'SHA-256', 'MD5'].map(
      (algorithm) => `WWW-Authenticate: Digest ${biloxi}, qop="auth", algorithm=${algorithm}`,
    );
    const algorithmOf = (each: readonly string[]): string[] | undefined =>
      answers(each)?.headers.map(([, value]) => parametersOf(value)['algorithm']!);
    assert.deepEqual(algorithmOf(lines), ['SHA-256']);
    assert.deepEqual(algorithmOf(lines.toReversed()), ['MD5']);
    assert.equal(algorithmOf(lines.slice(0, 2)), undefined);
  });
});

describe('there is no answer', () => {
  it('to what is no challenge, or none that is understood', () => {
    for (const line of [
      'X-Other: 1',
      'WWW-Authenticate: Basic realm="biloxi.com"',
      'WWW-Authenticate: Digest realm="biloxi.com"',
      'WWW-Authenticate: Digest realm="biloxi.com", nonce="left open',
      `WWW-Authenticate: Digest ${biloxi}, qop="auth-conf"`,
    ]) {
      assert.equal(answers([line]), undefined, line);
    }
  });

  it('when one of the realms has no credentials', () => {
    const lines = ['a', 'b'].map(
      (realm) => `Proxy-Authenticate: Digest realm="${realm}", nonce="1"`,
    );
    const credentialsOf = (realm: string) => (realm === 'a' ? bob : undefined);
    const answer = answerChallenges(refusal(lines), invite, credentialsOf, 'c', new Set());
    assert.equal(answer, undefined);
  });

  it('when the last one was refused, but one when its nonce was only too old', () => {
    const line = `WWW-Authenticate: Digest ${biloxi}`;
    assert.equal(answers([line], ['biloxi.com']), undefined);
    assert.equal(answers([`${line}, stale=false`], ['biloxi.com']), undefined);
    assert.deepEqual(answers([`${line}, stale=TRUE`], ['biloxi.com'])?.realms, ['biloxi.com']);
    assert.deepEqual(answers([`${line}, stale="true"`], ['biloxi.com'])?.realms, ['biloxi.com']);
    assert.deepEqual(answers([line], ['elsewhere'])?.realms, ['biloxi.com']);
  });
});
