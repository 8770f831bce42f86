import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  parseCookieDate,
  parseSetCookie,
  type SetCookie,
} from '../../../src/protocol/http/index.ts';

const plain: Omit<SetCookie, 'name' | 'value'> = {
  domain: undefined,
  sameSite: undefined,
  maxAge: undefined,
  expires: undefined,
  isSecure: false,
  isHttpOnly: false,
  isPartitioned: false,
};

describe('a cookie that a response sets', () => {
  const rows: readonly (readonly [text: string, cookie: Partial<SetCookie>])[] = [
    ['JSESSIONID=a.b; Path=/; HttpOnly', { name: 'JSESSIONID', value: 'a.b', isHttpOnly: true }],
    [' a = b ', { name: 'a', value: 'b' }],
    ['a=b=c;', { name: 'a', value: 'b=c' }],
    ['a=', { name: 'a', value: '' }],
    ['a=b; SECURE ;samesite=none', { name: 'a', value: 'b', isSecure: true, sameSite: 'None' }],
    ['a=b; SameSite=whatever', { name: 'a', value: 'b' }],
    ['a=b; SameSite=Lax; SameSite=Strict', { name: 'a', value: 'b', sameSite: 'Strict' }],
    ['a=b; Domain=.Shop.Example', { name: 'a', value: 'b', domain: 'shop.example' }],
    ['a=b; Domain=', { name: 'a', value: 'b' }],
    ['a=b; Max-Age=60; Partitioned', { name: 'a', value: 'b', maxAge: 60, isPartitioned: true }],
    ['a=b; Max-Age=-1', { name: 'a', value: 'b', maxAge: -1 }],
    ['a=b; Max-Age=1h', { name: 'a', value: 'b' }],
    ['a=b; Expires=Thu, 01 Jan 1970 00:00:07 GMT', { name: 'a', value: 'b', expires: 7 }],
  ];
  for (const [text, cookie] of rows) {
    it(text, () => {
      assert.deepEqual(parseSetCookie(text), { ...plain, ...cookie });
    });
  }

  for (const text of ['nothing', '=x; a=b', '', '; a=b']) {
    it(`${JSON.stringify(text)} is none`, () => {
      assert.equal(parseSetCookie(text), undefined);
    });
  }
});

describe('the date of a cookie', () => {
  it('is that of the calendar', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: -1_000_000_000, max: 8_000_000_000 }), (seconds) => {
        const text = new Date(seconds * 1_000).toUTCString();
        assert.equal(parseCookieDate(text), seconds, text);
      }),
    );
  });

  it('is read as older servers write it', () => {
    const seconds = Date.parse('Wed, 21 Oct 2015 07:28:00 GMT') / 1_000;
    for (const text of [
      'Wed, 21-Oct-2015 07:28:00 GMT',
      'Wednesday, 21-Oct-15 07:28:00 GMT',
      '21 october 2015 7:28:00',
    ]) {
      assert.equal(parseCookieDate(text), seconds, text);
    }
  });

  it('is none where there is no such month or no time', () => {
    for (const text of ['', 'tomorrow', '21 Foo 2015 07:28:00', '21 Oct 2015', undefined]) {
      assert.equal(parseCookieDate(text), undefined);
    }
  });
});
