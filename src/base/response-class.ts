/*
 * Classifies HTTP and gRPC responses for load balancing, the queues and the status. Only `health.statuses` decides
 * which responses eject a server.
 */

/**
 * - `rejected`: a 4xx. Healthy servers send these too, so only a comparison with other servers reveals a fault.
 * - `throttled`: a 429, which is a rejection that may also mean that the server is full.
 * - `failed`: a 5xx or no response.
 */
export type ResponseClass = 'success' | 'rejected' | 'throttled' | 'failed';

const statusOfGrpcCode: ReadonlyMap<string, number> = new Map([
  ['0', 200], // OK
  ['1', 499], // CANCELLED
  ['2', 500], // UNKNOWN
  ['4', 504], // DEADLINE_EXCEEDED
  ['5', 404], // NOT_FOUND
  ['7', 403], // PERMISSION_DENIED
  ['8', 429], // RESOURCE_EXHAUSTED
  ['12', 501], // UNIMPLEMENTED
  ['13', 500], // INTERNAL
  ['14', 503], // UNAVAILABLE
  ['15', 500], // DATA_LOSS
  ['16', 401], // UNAUTHENTICATED
]);

/** Returns the HTTP status that a response amounts to. A gRPC error arrives with the HTTP status 200. */
export function effectiveStatus(status: number, grpcStatus: string | undefined): number {
  if (status !== 200 || grpcStatus === undefined) return status;
  return statusOfGrpcCode.get(grpcStatus) ?? 400;
}

/** @param status the result of {@link effectiveStatus}, or 0 if there was no response */
export function responseClass(status: number): ResponseClass {
  if (status === 0 || status >= 500) return 'failed';
  if (status === 429) return 'throttled';
  return status >= 400 ? 'rejected' : 'success';
}
