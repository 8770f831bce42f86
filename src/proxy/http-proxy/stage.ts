import type { ReceivedRequest } from '../../protocol/http/index.ts';
import type { HttpDenial } from './access-control.ts';
import type { Decided, HttpRemote } from './forward.ts';
import type { OwnResponse } from './return-head.ts';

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

/**
 * Decides once about each client request, after the access rules and the redirect to HTTPS, and before the routing. It may
 * wait, and the request body stays unread meanwhile. `sailring explain` never runs a peer's own stage.
 */
export interface DecidingStage {
  /** While this is false, requests skip the stage. */
  readonly isActive: boolean;
  /**
   * @param client the client's IP address, which trusted proxies may have reported
   * @param done called once, possibly before this returns
   * @returns a function that ends the wait without calling `done`, or undefined if `done` has been called
   */
  start(
    request: ReceivedRequest,
    remote: HttpRemote,
    client: string,
    done: (verdict: StageVerdict) => void,
  ): (() => void) | undefined;
}

export type StageVerdict = StageAction & {
  /** The decision in words and without secrets, for the trace and the access log. */
  readonly summary: string;
};

/** A `cause` names the stage's reason in the trace. */
type StageAction =
  | { readonly kind: 'unchanged' }
  | StageChanges
  /** The response is intended, so the status and the alerts ignore it. */
  | { readonly kind: 'response'; readonly response: OwnResponse; readonly cause: string }
  /** The stage could not decide, and has logged why. */
  | { readonly kind: 'failure'; readonly status: 500 | 503; readonly cause: string }
  | HttpDenial;

export interface StageChanges {
  readonly kind: 'changes';
  /** The request with its new target and headers. */
  readonly request: ReceivedRequest;
  readonly decided: Decided;
}

/** The stages of all features. */
export interface HttpStages {
  /** They run in this order. */
  readonly stages?: readonly HttpStage[];
  readonly decidingStage?: DecidingStage | undefined;
}
