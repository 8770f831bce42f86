import type { Counters } from '../../../../base/counters.ts';
import { SourceQuota } from '../../../../base/source-quota.ts';
import type { ReceivedRequest } from '../../../../protocol/http/index.ts';
import type { HttpRemote } from '../../../../proxy/http-proxy/forward.ts';
import { normalPath } from '../../../../proxy/http-proxy/request-path.ts';
import type { DecidingStage, StageVerdict } from '../../../../proxy/http-proxy/stage.ts';
import type { RoutingScript } from '../interface.ts';
import { scriptLimits } from '../limits.ts';
import type { ScriptRunner } from '../runner.ts';
import { ShownRequest, type RedactPath } from './shown-request.ts';
import { ambiguous, verdictOf } from './verdict.ts';

export interface HttpStageParts {
  readonly runner: ScriptRunner;
  readonly counters: Counters;
  readonly redact: RedactPath;
  readonly script: () => RoutingScript | undefined;
  readonly timeoutMs: () => number;
}

export const failed: StageVerdict = {
  kind: 'failure',
  status: 500,
  cause: 'script-failed',
  summary: 'failed',
};
const full: StageVerdict = {
  kind: 'failure',
  status: 503,
  cause: 'script-full',
  summary: 'not run',
};

/** Returns the `path` that the script sees, or undefined if the request is too ambiguous to be shown to the script. */
export function comparedPath({ target, host }: ReceivedRequest): string | undefined {
  // A URL parser decodes the escapes in a host, so such a host would evade a comparison as a path could.
  return host.includes('%') ? undefined : normalPath(target);
}

/** Runs the routing script for each HTTP request. A request has no copies, so the peers need not agree as they do for SIP. */
export class HttpScriptStage implements DecidingStage {
  readonly #parts: HttpStageParts;
  readonly #waiting = new SourceQuota(scriptLimits.httpWaitingMax);

  constructor(parts: HttpStageParts) {
    this.#parts = parts;
  }

  get isActive(): boolean {
    return this.#parts.script()?.http !== undefined;
  }

  start(
    request: ReceivedRequest,
    remote: HttpRemote,
    client: string,
    done: (verdict: StageVerdict) => void,
  ): (() => void) | undefined {
    const { runner, counters, redact, script, timeoutMs } = this.#parts;
    const path = comparedPath(request);
    if (path === undefined) {
      done(ambiguous);
      return undefined;
    }
    const shown = new ShownRequest(request, remote, client, path, redact);
    const place = this.#waiting.reserve(client);
    if (place === undefined) {
      runner.failed(shown, 'full', `${this.#waiting.count} requests are waiting for it already`);
      done(full);
      return undefined;
    }
    const abandon = runner.start({
      subject: shown,
      call: () => script()!.http!(shown),
      read: (decision) => verdictOf(decision, request, redact),
      limitMs: timeoutMs(),
      done: (verdict = failed) => {
        this.#waiting.release(place);
        if (verdict.kind === 'response')
          counters.count(
            'script_http_responses',
            `${Math.trunc(verdict.response.head.status / 100)}xx`,
          );
        done(verdict);
      },
    });
    if (abandon === undefined) return undefined;
    return () => {
      this.#waiting.release(place);
      abandon();
    };
  }
}
