import type { Counters } from '../../base/counters.ts';
import { parseAddress } from '../../base/network.ts';
import { parseHostPort } from '../config/address.ts';
import type { Source } from '../../observability/diagnostics/explain/index.ts';
import { trialInput, type Trial } from '../../observability/diagnostics/trial/shape.ts';
import { CpuBudget } from './cpu-budget.ts';
import { trialLimits } from './limits.ts';
import type { ApiBody } from './openapi/shapes.ts';
import { PacedQueue } from './paced-queue.ts';
import { json, type AdminRequest, type Answer, type Route } from './route.ts';

/** A draft of the rules, and the sample requests that it is to route. */
export interface TrialOrder {
  readonly draft: string;
  readonly requests: readonly string[];
  readonly client: Source | undefined;
  /** All work that depends on the draft must be charged to this budget. */
  readonly budget: CpuBudget;
}

const { draftBytesMax, sampleBytesMax, samplesMax, cpuMsMax, queuedMax, timeShare } = trialLimits;
const advice = 'check it with "sailring dcr check" instead. It can still be applied';

/** Returns `POST /rules/try`, which checks a draft and routes sample requests with it, within {@link trialLimits}. */
export function trialPages(
  tryDraft: (order: TrialOrder) => Promise<Trial>,
  counters: Counters,
): readonly Route[] {
  const queue = new PacedQueue(timeShare);
  const overLimit = (status: number, reason: string, error: string): Answer => {
    counters.count('admin_requests', reason);
    return json(status, { error });
  };
  const serve = async ({ body }: AdminRequest): Promise<Answer> => {
    const order = orderOf(await body());
    if (typeof order === 'string') return json(400, { error: order });
    const oversize = sizeError(order);
    if (oversize !== undefined) return overLimit(422, 'trial_size', oversize);
    if (queue.length >= queuedMax)
      return overLimit(
        429,
        'trial_queue',
        'this peer is checking too many drafts; try again in a moment',
      );
    try {
      return await queue.run(async () => json(200, await tryDraft(order)));
    } catch (error) {
      if (!order.budget.isExceeded) throw error;
      return overLimit(
        422,
        'trial_work',
        `the draft needs more work than a peer that routes calls can spare (${cpuMsMax} ms); ${advice}`,
      );
    }
  };
  return [{ method: 'POST', path: '/rules/try', isReading: true, serve }];
}

function sizeError({ draft, requests }: TrialOrder): string | undefined {
  if (Buffer.byteLength(draft) > draftBytesMax)
    return `the draft is larger than ${draftBytesMax / 1024} KiB; ${advice}`;
  if (requests.length > samplesMax || requests.some((it) => Buffer.byteLength(it) > sampleBytesMax))
    return `a draft is tried with at most ${samplesMax} requests of ${sampleBytesMax / 1024} KiB each; shorten the requests`;
  return undefined;
}

/** Parses the request body, or returns an error message. */
function orderOf(body: string): TrialOrder | string {
  let input: ApiBody<'RulesDraft'>;
  try {
    input = trialInput.parse(JSON.parse(body));
  } catch {
    return 'expected {"draft":XML,"requests":[TEXT],"from":ADDRESS}, of which only draft is required';
  }
  const { draft, requests = [], from = '' } = input;
  const client = clientOf(from);
  if (typeof client === 'string') return client;
  return { draft, requests, client, budget: new CpuBudget(cpuMsMax) };
}

/** Parses the client of the sample requests, which may be empty, or returns an error message. */
export function clientOf(from: string): Source | string | undefined {
  if (from === '') return undefined;
  const { host: address, port } = parseHostPort(from) ?? { host: from, port: 5060 };
  return parseAddress(address) === undefined
    ? 'the client address is invalid; write it like 192.0.2.7 or 192.0.2.7:5060'
    : { address, port };
}
