import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SourceQuota, type Reservation } from '../../src/base/source-quota.ts';

function fill(quota: SourceQuota, addressAt: (at: number) => string | undefined, bytes = 0) {
  const reserved: Reservation[] = [];
  for (let room; (room = quota.reserve(addressAt(reserved.length), bytes));) reserved.push(room);
  return reserved;
}

describe('SourceQuota', () => {
  it('gives one source the whole limit, and each further one half of the remaining reserve', () => {
    const quota = new SourceQuota(500);
    const taken = ['192.0.2.1', '192.0.2.2', '2001:db8::1'].map(
      (it) => fill(quota, () => it).length,
    );
    assert.deepEqual(taken, [500, 150, 75]);
  });

  it('limits bytes in the same way, also when an entry grows', () => {
    const quota = new SourceQuota(500, 5_000);
    const reserved = fill(quota, () => '192.0.2.1', 100);
    assert.equal(reserved.length, 50);
    assert.equal(quota.grow(reserved.at(-1)!, 100), false);
    assert.equal(quota.grow(quota.reserve('192.0.2.2', 100)!, 100), true);
    assert.equal(quota.bytes, 5_200);
  });

  it('keeps giving one source the whole limit while its entries come and go', () => {
    const quota = new SourceQuota(500);
    const reserved = Array.from({ length: 500 }, () => quota.reserve('192.0.2.1'));
    for (let at = 0; at < 1_000; at++) {
      quota.release(reserved.shift()!);
      reserved.push(quota.reserve('192.0.2.1'));
      assert.notEqual(reserved.at(-1), undefined);
    }
  });

  it('counts an IPv6 /64 as one source', () => {
    assert.equal(fill(new SourceQuota(500), (at) => `2001:db8::${at.toString(16)}`).length, 500);
  });

  it('lets a trusted source use the reserve too, and no source exceed it', () => {
    assert.equal(fill(new SourceQuota(500), () => undefined).length, 800);
    assert.equal(fill(new SourceQuota(500), (at) => `10.0.${at >> 8}.${at & 255}`).length, 800);
  });

  it('has the same room again after the entries are released', () => {
    const quota = new SourceQuota(500, 50_000);
    for (const room of fill(quota, () => '192.0.2.1', 10)) {
      quota.grow(room, 5);
      quota.release(room);
    }
    assert.deepEqual([quota.count, quota.bytes], [0, 0]);
    assert.equal(fill(quota, () => '192.0.2.1', 10).length, 500);
  });
});
