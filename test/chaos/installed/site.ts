import { planOf, type Row } from '../../scenarios/options.ts';
import { Rig } from '../../scenarios/rig/rig.ts';
import {
  SimulatedDeployment,
  simulatedPremises,
} from '../../scenarios/rig/simulated-deployment.ts';
import { filesOf, type Variant } from './files.ts';
import { layouts, type LayoutName } from './layouts.ts';

export interface InstalledSite {
  readonly rig: Rig;
  readonly deployment: SimulatedDeployment;
}

/** Starts a layout in the simulator. The row selects the clients, the sprayer and the routing rule. */
export async function startSite(
  layout: LayoutName,
  options: Variant & { readonly row: Row; readonly seed: number },
): Promise<InstalledSite> {
  const { row, seed, serverTransport } = options;
  const { servers, isFloating, hasInnerAddress } = layouts[layout];
  const files = filesOf(layout, options);
  const plan = planOf(row, {
    ...simulatedPremises,
    serverTransport,
    isLoopback: servers === 'loopback',
  });
  plan.instances = servers === 'remote' ? 'remote' : 'sidecar';
  plan.installation = { isFloating, hasInnerAddress, configOf: (peer) => files.get(peer)! };
  const deployment = new SimulatedDeployment(plan, seed, true);
  const rig = new Rig(deployment);
  await rig.pass(1_000);
  return { rig, deployment };
}
