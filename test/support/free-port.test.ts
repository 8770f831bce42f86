import assert from 'node:assert/strict';
import { it } from 'node:test';
import { processLimits } from '../../src/host/config/limits.ts';
import { freeBasePort, freeSipPorts } from './free-port.ts';

it('gives no test the ports of a second worker process or of a local cluster', async () => {
  const [port = 0] = await freeSipPorts(1, 2);
  const base = await freeBasePort(2);
  const later = await freeSipPorts(processLimits.portStep);
  const isTaken = (other: number): boolean =>
    other === port + processLimits.portStep || (other >= base && other <= base + 25);
  assert.deepEqual(later.filter(isTaken), []);
});
