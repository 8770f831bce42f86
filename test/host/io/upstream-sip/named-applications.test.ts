import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { upstreamLimits } from '../../../../src/host/io/upstream-sip/limits.ts';
import { NamedApplications } from '../../../../src/host/io/upstream-sip/named-applications.ts';

describe('Names of applications beside other peers', () => {
  it('have their addresses once these were looked up, and keep them when nobody answers', async () => {
    const seen = { nowMs: 0, asked: 0, found: ['10.0.0.7', '2001:DB8:0::7'] };
    const named = new NamedApplications(
      () => seen.nowMs,
      () => {
        seen.asked++;
        return seen.found.length > 0 ? Promise.resolve(seen.found) : Promise.reject(new Error());
      },
    );
    assert.deepEqual(named.addressesOf('app.test'), []);
    await setImmediate();
    assert.deepEqual(named.addressesOf('app.test'), ['10.0.0.7', '2001:db8::7']);
    assert.equal(seen.asked, 1);
    seen.found = [];
    seen.nowMs = upstreamLimits.resolveIntervalMs;
    named.addressesOf('app.test');
    await setImmediate();
    assert.deepEqual(named.addressesOf('app.test'), ['10.0.0.7', '2001:db8::7']);
    assert.equal(seen.asked, 2);
  });

  it('are looked up again when too many were kept', async () => {
    const named = new NamedApplications(
      () => 0,
      () => Promise.resolve(['10.0.0.7']),
    );
    named.addressesOf('first.test');
    await setImmediate();
    for (let at = 1; at < upstreamLimits.namesKeptMax; at++) named.addressesOf(`${at}.test`);
    assert.deepEqual(named.addressesOf('first.test'), ['10.0.0.7']);
    named.addressesOf('one-more.test');
    assert.deepEqual(named.addressesOf('first.test'), []);
  });
});
