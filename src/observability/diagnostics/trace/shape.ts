import { z } from 'zod';
import { keyDigest } from '../explain/shape.ts';
import { failures, kinds, reasons, transports } from './hop-codes.ts';

/* Outside `admin/openapi`, import only the types, so that the schemas are not built until `/openapi.json` is requested. */

const text = z.string();
const count = z.int().min(0);
/** A response and its delay after the request. */
const answer = z.object({ status: count, afterMs: count });

const finalAnswer = answer.extend({
  reasonPhrase: text.exactOptional().describe('of a SIP failure other than a challenge'),
  reasonHeader: text.exactOptional().describe('the Reason of that failure'),
  warning: text.exactOptional().describe('the Warning of that failure'),
  isFailedOver: z
    .literal(true)
    .exactOptional()
    .describe('the peer has tried another destination instead of forwarding this response'),
});

export const hop = z.object({
  id: text.describe('unique within its peer'),
  /** The time at which the request arrived, by the peer's clock. */
  atMs: count.describe('Unix time in milliseconds'),
  kind: z.enum(kinds),
  protocol: z.enum(['sip', 'http']),
  method: text,
  /** An HTTP path is recorded without its query. */
  name: text.describe('SIP Call-ID or HTTP path'),
  /** The user parts of From and To. They are empty for HTTP. */
  from: text,
  to: text,
  source: text.describe('host:port of the sender'),
  sender: text.exactOptional().describe('the instance that has sent a request out of the cluster'),
  transport: z.enum(transports),
  taker: text.describe(
    'instance, peer or host:port that received the request; empty if it was not forwarded',
  ),
  reason: z.enum(reasons).exactOptional(),
  /** The digest of the routing key, or empty if none was needed. */
  keyDigest,
  key: text
    .exactOptional()
    .describe(
      'the routing key, if a filter names it, or if the result shows it anyway as a user, a Call-ID or a segment of a path',
    ),
  pool: text.exactOptional().describe('omitted in a cluster without pools, or if it is unknown'),
  engine: text
    .exactOptional()
    .describe('the media engine, if the request negotiates anchored media'),
  trunk: text
    .exactOptional()
    .describe('the trunk from which the request came, or to which it went'),
  reasonHeader: text.exactOptional().describe('the Reason of a BYE or CANCEL'),
  /** The trunk's name is followed by its `borderSummary`. */
  border: text
    .exactOptional()
    .describe('the trunk of an initial request, if it has hideTopology, accept or callDurationMs'),
  script: text.exactOptional().describe('what the routing script has decided'),
  withheld: text
    .exactOptional()
    .describe("why the peer's own response was not sent: `amplification`"),
  /** A peer sends requests itself to repair or hang up a call. */
  repair: text
    .exactOptional()
    .describe('the purpose of a request that the peer has sent itself; `source` is then empty'),
  instead: text.describe(
    'the instance that it failed over or spilled over from, or the reason why it was not forwarded',
  ),
  repeats: count.describe('number of retransmissions'),
  ringing: answer.exactOptional().describe('the last provisional response'),
  answer: finalAnswer.exactOptional().describe('the final response'),
  failure: z.enum(failures).exactOptional(),
});

export const tracedPeer = z.union([
  z.object({
    peer: text,
    hops: z.array(hop),
    omitted: count,
    callsSinceMs: count,
    incomplete: text.exactOptional().describe('why matching requests of this peer may be missing'),
  }),
  z.object({ peer: text, silent: text.describe('why the peer returned no trace') }),
]);
