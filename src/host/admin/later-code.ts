import type * as Dashboard from './dashboard/dashboard.ts';
import type * as Metrics from './metrics/metrics.ts';
import type * as OpenApi from './openapi/document.ts';
import type * as Shapes from './openapi/shapes.ts';

/*
 * The code of the admin pages that a start leaves out. An upgrade replaces the package's files while the former release
 * still runs, so a peer loads all of it soon after its start. Node resolves an import once for each importing file, so
 * only this file may import it.
 */

export const loadMetrics = (): Promise<typeof Metrics> => import('./metrics/metrics.ts');

export const loadShapes = (): Promise<typeof Shapes> => import('./openapi/shapes.ts');

export const loadOpenApi = (): Promise<typeof OpenApi> => import('./openapi/document.ts');

export const loadDashboard = (): Promise<typeof Dashboard> => import('./dashboard/dashboard.ts');

/** Loads one part at a time, so that traffic is served in between. */
export async function loadAdminPages(): Promise<void> {
  for (const load of [loadMetrics, loadShapes, loadOpenApi, loadDashboard]) await load();
}
