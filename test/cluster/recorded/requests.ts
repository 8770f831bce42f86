import type { PeerRequest } from '../../../src/cluster/messages/index.ts';
import type { logReportsRequest } from '../../../src/diagnostics/logs/sip-logs.ts';
import type { reportRequest } from '../../../src/diagnostics/overview/report.ts';
import type { traceRequest } from '../../../src/diagnostics/trace/index.ts';
import type { replicationRequest } from '../../../src/replication/index.ts';
import recorded from './requests.json' with { type: 'json' };

/*
 * `requests.json` holds JSON requests and replies that simulated peers of 0.3.0 have sent, and `outcomes.json` holds
 * what 0.3.0 made of them in `../messages/replay.ts`. Released peers depend on them, so never change either file to
 * match the current code. Add exchanges for whatever is new.
 */

type Exchanges<Request> =
  Request extends PeerRequest<infer Content, infer Reply>
    ? readonly { readonly content: Content; readonly reply: Reply }[]
    : never;

export const requests = recorded as unknown as {
  readonly 'POST /sessions': Exchanges<typeof replicationRequest>;
  readonly 'GET /trace': Exchanges<typeof traceRequest>;
  readonly 'POST /log-reports': Exchanges<typeof logReportsRequest>;
  readonly 'POST /report': Exchanges<typeof reportRequest>;
};
