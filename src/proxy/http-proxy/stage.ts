import type { ReceivedRequest } from '../../protocol/http/index.ts';

/** A plain-text response that the peer sends itself. */
export interface StageResponse {
  readonly status: number;
  readonly text: string;
}

/**
 * Sees each HTTP request once at its ingress peer, before the access rules, redirects and routing. It returns undefined to
 * pass the request on. `sailring explain` never runs it. The target is not normalized, so compare paths with `RequestPath`.
 */
export type HttpStage = (request: ReceivedRequest) => StageResponse | undefined;
