import { z } from 'zod';
import {
  failures,
  kinds,
  reasons,
  transports,
  type ShownHop,
  type TracedPeer,
} from '../../diagnostics/trace/index.ts';
import { keyDigest } from './explanation-shapes.ts';

const text = z.string();
const count = z.int().min(0);
const answer = z.object({ status: count, afterMs: count });

const hop: z.ZodType<ShownHop> = z.object({
  id: text.describe('unique within its peer'),
  atMs: count.describe('Unix time in milliseconds'),
  kind: z.enum(kinds),
  protocol: z.enum(['sip', 'http']),
  method: text,
  name: text.describe('SIP Call-ID or HTTP path'),
  from: text,
  to: text,
  source: text.describe('host:port of the sender'),
  transport: z.enum(transports),
  taker: text.describe(
    'instance, peer or host:port that received the request; empty if it was not forwarded',
  ),
  reason: z.enum(reasons).exactOptional(),
  keyDigest,
  key: text.exactOptional().describe('the routing key, if the filter `key` or `text` has named it'),
  pool: text.exactOptional().describe('omitted in a cluster without pools, or if it is unknown'),
  engine: text
    .exactOptional()
    .describe('the media engine, if the request negotiates anchored media'),
  border: text
    .exactOptional()
    .describe('the trunk of an initial request, if it has hideTopology, accept or callDurationMs'),
  repair: text
    .exactOptional()
    .describe('the purpose of a request that the peer has sent itself; `source` is then empty'),
  instead: text.describe(
    'the instance that it failed over or spilled over from, or the reason why it was not forwarded',
  ),
  repeats: count.describe('number of retransmissions'),
  ringing: answer.exactOptional().describe('the last provisional response'),
  answer: answer.exactOptional().describe('the final response'),
  failure: z.enum(failures).exactOptional(),
});

export const tracedPeer: z.ZodType<TracedPeer> = z.union([
  z.object({ peer: text, hops: z.array(hop), omitted: count, callsSinceMs: count }),
  z.object({ peer: text, silent: text.describe('why the peer returned no trace') }),
]);
