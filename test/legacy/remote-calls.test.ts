import assert from 'node:assert/strict';
import { it } from 'node:test';
import { KeysInUse } from '../../src/affinity/keys-in-use.ts';
import { leaseLimits } from '../../src/affinity/limits.ts';
import { RemoteCalls } from '../../src/legacy/remote-calls.ts';
import { lowerLimits } from '../support/lower-limits.ts';

it('tracks a new call of a remote server although ignored INVITEs have filled the table', (t) => {
  lowerLimits(t, leaseLimits, { keysMax: 1_024 });
  const ignore = (): undefined => undefined;
  const keys = new KeysInUse('s', ignore, ignore);
  let full = 0;
  const calls = new RemoteCalls({
    keysOf: () => keys,
    now: () => 0,
    isEnabled: () => true,
    broadcast: ignore,
    full: () => full++,
  });
  const begin = (call: string, digest: string): void =>
    calls.receive({ kind: 'keyed-call', instance: 's', call, invite: '1', digest });
  for (let call = 0; call < leaseLimits.keysMax; call++) begin(`ignored-${call}`, 'scanned');
  begin('new', 'room');
  assert.equal(keys.get('room', 0)?.calls, 1);
  assert.deepEqual([keys.get('scanned', 0)?.calls, full], [leaseLimits.keysMax - 1, 1]);
});
