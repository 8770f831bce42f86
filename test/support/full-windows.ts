import { fullness, openGate } from '../../src/cluster/gate.ts';
import type { ClusterView } from '../../src/cluster/view/index.ts';
import { InstanceWindows } from '../../src/proxy/overload/sip-windows.ts';

/** Returns windows to which a coordinator has just announced that the given instances are full. Time stands still. */
export function fullWindows(
  view: ClusterView,
  instances: readonly string[],
  isBurst = false,
): InstanceWindows {
  const windows = new InstanceWindows({
    view: () => view,
    clock: { now: () => 0, schedule: () => () => undefined },
    notify: () => undefined,
    isCongested: () => false,
    isEnabled: () => true,
    statuses: () => [503],
    isAuthentic: () => true,
    isForThisPeer: () => true,
  });
  const gate = { ...openGate, size: 5, fullness: fullness.full, ...(isBurst && { isBurst }) };
  for (const instance of instances) windows.receive({ kind: 'window-gate', instance, gate });
  return windows;
}
