import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type CookieReach,
  parseReach,
  reachText,
  widerReach,
} from '../../../src/proxy/http-proxy/cookie-reach.ts';

const now = 1_800_000_000;
const reaches: fc.Arbitrary<CookieReach> = fc.record({
  sameSite: fc.constantFrom('Strict', 'Lax', 'None', undefined),
  domain: fc.constantFrom(undefined, 'shop.example', 'www.shop.example'),
  until: fc.option(fc.integer({ min: now + 1, max: now + 34_560_000 }), { nil: undefined }),
  isSecure: fc.boolean(),
  isPartitioned: fc.boolean(),
});

describe('how far a cookie reaches', () => {
  it('is read as it was written', async () => {
    await fc.assert(
      fc.property(reaches, (reach) => {
        const text = reachText(reach);
        assert.deepEqual(parseReach(text), { ...reach });
        assert.match(text, /^[\w.]+$/);
      }),
    );
  });

  it('is nothing where a peer has not written it', () => {
    for (const text of ['', 'Q', 'T', 'Lx.', 'L-', '.shop.example']) {
      assert.equal(parseReach(text), undefined, text);
    }
  });

  it('never gets less by another cookie, and no more by the same one', async () => {
    const widths = ['Strict', 'Lax', undefined, 'None'];
    await fc.assert(
      fc.property(reaches, reaches, (one, other) => {
        const wider = widerReach(one, other, now);
        for (const { sameSite, domain, until } of [one, other]) {
          assert.ok(widths.indexOf(wider.sameSite) >= widths.indexOf(sameSite));
          assert.ok(domain === undefined || domain.endsWith(wider.domain!));
          assert.ok(until === undefined || wider.until! >= until);
        }
        assert.deepEqual(widerReach(wider, one, now), wider);
        assert.deepEqual(widerReach(wider, other, now), wider);
      }),
    );
  });
});
