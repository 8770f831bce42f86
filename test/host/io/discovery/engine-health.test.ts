import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  EngineHealth,
  type EngineWarnings,
} from '../../../../src/host/io/discovery/engine-health.ts';

it('says once that an engine fails, and what the operator has to mend as soon as it is known', () => {
  const told: string[] = [];
  const line = (level: string) => (fields: { fault?: string }) =>
    told.push(`${level} ${fields.fault ?? ''}`.trimEnd());
  const log = {
    debug: () => undefined,
    info: line('info'),
    warn: line('warn'),
    error: line('error'),
  };
  const engineWarnings: EngineWarnings = new Map();
  const health = new EngineHealth('etcd', 'registration', log, engineWarnings);
  for (let time = 0; time < 3; time++) health.failed('away');
  for (let time = 0; time < 3; time++) health.failed('wrong password', 'correct it');
  health.failed('away');
  health.failed('wrong password', 'correct it');
  health.answered();
  health.answered();
  assert.equal(engineWarnings.size, 0);
  health.failed('wrong password', 'correct it');
  assert.deepEqual(
    [...engineWarnings.values()],
    ['etcd: registration fails: wrong password; correct it'],
  );
  assert.deepEqual(told, ['warn away', 'warn wrong password', 'info', 'warn wrong password']);
});
