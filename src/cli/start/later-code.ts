/**
 * Loads the code that a peer needs only later, and that its start has therefore left out. An upgrade replaces the package's
 * files while the former release still runs, and that release could no longer load them.
 */
export async function loadLaterCode(): Promise<void> {
  await import('../../host/admin/metrics/metrics.ts');
  await import('../../host/admin/openapi/shapes.ts');
  await import('../../host/admin/openapi/document.ts');
  await import('../../host/admin/dashboard/dashboard.ts');
  await import('../../observability/diagnostics/trial/shape.ts');
  await import('../module-check/module-check.ts');
}
