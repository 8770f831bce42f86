import type { Simulate } from './interface.ts';
import { ModuleCluster } from './module-cluster.ts';
import { watchRequests } from './real-work/requests.ts';

// A module may begin a computation while it is imported, and await it in a handler.
watchRequests();

/** Starts a simulated cluster that runs a module. `interface.ts` documents the API. */
export const simulate: Simulate = async (module, options = {}) => {
  const cluster = new ModuleCluster(module, options);
  await cluster.started();
  return cluster;
};
