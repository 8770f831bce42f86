import type { Explanation, KnownPeer } from '../../../observability/diagnostics/explain/index.ts';
import type { ReceivedRequest } from '../../../protocol/http/index.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';

/** How a test case says that its request has arrived. */
export interface StatedArrival {
  readonly listener?: string | undefined;
  readonly client?: string | undefined;
  readonly trunk?: string | undefined;
  readonly server?: string | undefined;
}

/** What the script has returned, or why a peer would count the run as a failure. */
export type TrialResult = { readonly decision: unknown } | { readonly fault: string };

export type ExplainAt = (peer: KnownPeer) => Promise<Explanation | string>;

/** A routing script that runs in the process of a command, for `dcr test` and `explain --run-script`. */
export interface ScriptTrial {
  /** Shows a request to the script as it is, without the earlier stages of a peer. */
  testSip(message: SipMessage, stated: StatedArrival): Promise<TrialResult>;
  testHttp(request: ReceivedRequest, stated: StatedArrival): Promise<TrialResult>;
  /** Explains a request with the script's decision. */
  explain(known: KnownPeer, timeoutMs: number, explainAt: ExplainAt): Promise<Explanation | string>;
  /** The promise never rejects. */
  close(): Promise<void>;
}
