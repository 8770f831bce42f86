import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  asksForConnectionLogin,
  bringsConnectionLogin,
  HeaderBlock,
} from '../../../src/protocol/http/index.ts';

describe('a login of the connection', () => {
  const brought: readonly (readonly [isOne: boolean, ...values: string[]])[] = [
    [true, 'NTLM TlRMTVNTUAABAAAA'],
    [true, 'ntlm TlRMTVNTUAABAAAA'],
    [true, 'Negotiate YII='],
    [true, 'Nego2 YII='],
    [true, 'Kerberos YII='],
    [true, 'Basic YTpi', 'NEGOTIATE YII='],
    [false, 'Basic bnRsbTpuZWdv'],
    [false, 'Bearer negotiate'],
    [false],
  ];
  for (const [isOne, ...values] of brought) {
    it(`is ${isOne ? '' : 'not '}brought by Authorization: ${values.join(' and ')}`, () => {
      const headers = HeaderBlock.of(values.map((value) => ['authorization', value] as const));
      assert.equal(bringsConnectionLogin(headers), isOne);
    });
  }

  const asked: readonly (readonly [isOne: boolean, status: number, ...lines: string[]])[] = [
    [true, 401, 'WWW-Authenticate: NTLM'],
    [true, 401, 'www-authenticate: negotiate'],
    [true, 401, 'WWW-Authenticate: Basic realm="a"', 'WWW-Authenticate: Negotiate'],
    [true, 401, 'WWW-Authenticate: Basic realm="a",NTLM'],
    [true, 401, 'WWW-Authenticate: NTLM TlRMTVNTUAACAAAA'],
    [true, 407, 'Proxy-Authenticate: Basic realm="a", Negotiate'],
    [false, 401, 'WWW-Authenticate: Basic realm="ntlm"'],
    [false, 401, 'WWW-Authenticate: Basic realm="Our Kerberos, NTLM site"'],
    [false, 401, 'WWW-Authenticate: Digest realm="a", negotiable=1'],
    [false, 401, 'X-Scheme: NTLM'],
    [false, 200, 'WWW-Authenticate: NTLM'],
  ];
  for (const [isOne, status, ...lines] of asked) {
    it(`is ${isOne ? '' : 'not '}asked for by ${status} with ${lines.join(' and ')}`, () => {
      const headers = HeaderBlock.checked(lines.map((line) => `${line}\r\n`).join(''));
      assert.equal(asksForConnectionLogin(status, headers), isOne);
    });
  }
});
