import { z } from 'zod';
import type { KeyDigest } from '../../../base/key-digest.ts';

/* Outside `admin/openapi`, import only the types, so that the schemas are not built until `/openapi.json` is requested. */

const text = z.string();
const texts = z.array(text);
export const keyDigest = text as z.ZodType as z.ZodType<KeyDigest>;

/** The result of routing a request: where it is sent, or why it is not forwarded. */
const outcome = z.discriminatedUnion('kind', [
  /** `by` is a `RoutingReason`, an `HttpBasis` or `session`. `passedOver` lists the preferred instances that are unreachable. */
  z.object({ kind: z.literal('instance'), instance: text, by: text, passedOver: texts }),
  /** No routing key determines the instance, so any of these can get the request. */
  z.object({ kind: z.literal('any'), instances: texts, by: text }),
  /** The request goes to a client through `peer`. `at` is the client's address, or the flow id of its connection. */
  z.object({ kind: z.literal('client'), peer: text, at: text }),
  z.object({
    kind: z.literal('outside'),
    /** The host outside the cluster, which is the preferred gateway if `trunk` is present. */
    host: text,
    trunk: text.exactOptional(),
    /** The further gateways, in the order in which the request would try them. */
    failover: z.array(text).exactOptional(),
    /** What has selected the trunks that the call may try, and their order. */
    route: z.object({ reason: text, trunks: texts }).exactOptional(),
  }),
  /** The peer responds to the request itself. */
  z.object({ kind: z.literal('answer'), status: z.int(), reason: text }),
  z.object({ kind: z.literal('drop'), cause: text }),
]);

/** The stamp (affinity token) found in a request, and whether its signature is valid. */
const stamp = z.discriminatedUnion('state', [
  z.object({ state: z.literal('none') }),
  z.object({ state: z.literal('valid'), instance: text, digest: keyDigest }),
  z.object({ state: z.literal('invalid'), instance: text, why: text }),
]);

/** The flow token found in a SIP request (RFC 5626). */
const flow = z.discriminatedUnion('state', [
  z.object({ state: z.literal('none') }),
  z.object({ state: z.literal('valid'), peer: text, flow: text }),
  z.object({ state: z.literal('invalid') }),
]);

const step = z.object({
  line: z.int(),
  column: z.int(),
  depth: z.int(),
  element: text,
  variable: text.exactOptional(),
  value: text.nullable(),
  note: text.exactOptional().describe('why the element has no value'),
});

const locationMembers = {
  /** The routing key. It is omitted if only the digest is known. */
  key: text.exactOptional(),
  digest: keyDigest,
  /** The instance that owns the routing key on the ring, which may differ from `instance`. An empty ring has none. */
  owner: text.exactOptional(),
  instance: text
    .exactOptional()
    .describe('the instance that gets new sessions with this routing key'),
  /** The failover targets of the owner, in the order in which they are tried. */
  successors: texts,
  home: text.exactOptional().describe('the instance where the routing key is in use or pinned'),
  /** The reason for `home`: an operator's pin or an affinity lease. Both members are omitted if `home` is the owner. */
  homeBy: z.enum(['pin', 'use']).exactOptional(),
};
const keyLocation = z.object(locationMembers);
/** The ring that the peer used to explain the request. */
const ring = z.object({ version: text, members: texts });

const pool = z
  .object({
    name: text,
    /** Requests for an unknown pool get 404. */
    isKnown: z.boolean().describe('the pool is configured, or an instance names it'),
    instances: texts.describe('the ready instances of the pool'),
    isUnhealthy: z.literal(true).exactOptional().describe('none of them accepts new sessions'),
    /** The pools to which sessions may fail over, in order of preference. */
    fallbacks: texts,
    /** This member is omitted if the selected instance is in the pool itself. */
    servedBy: text.exactOptional().describe('the fallback pool of the selected instance'),
  })
  .exactOptional()
  .describe('omitted in a cluster without pools');

export const locatedKey = z.object({
  ...locationMembers,
  peer: text,
  ring,
  pool,
});

/** `admin/openapi/shapes.ts` adds the members about the trunk, whose schemas the overview shares. */
export const explanation = z.object({
  protocol: z.enum(['sip', 'http']),
  /** The method and the Request-URI or request target. */
  request: text,
  /** The peer whose cluster view, rules and tables were used. */
  peer: text,
  source: z.object({
    /** The IP address without brackets, or an empty string if it is unknown. */
    address: text,
    port: z.int(),
    transport: text,
    /** The instance whose application sent the request. It is omitted for a request from outside the cluster. */
    sender: text.exactOptional(),
    /** The trunk whose sources contain the address. */
    trunk: text.exactOptional(),
  }),
  numbers: z
    .array(z.object({ field: text, before: text, after: text }))
    .exactOptional()
    .describe("the values that the trunk's numbers change"),
  /** Present if the request was captured after a peer (`by`) had forwarded it to an instance (`to`). */
  delivered: z.object({ by: text, to: text.exactOptional() }).exactOptional(),
  /** Present with `media`, for an initial INVITE and for a request whose Route names an engine. */
  media: z
    .discriminatedUnion('state', [
      z.object({ state: z.literal('none'), why: text }),
      z.object({ state: z.literal('anchored'), engine: text, outside: text, inside: text }),
    ])
    .exactOptional()
    .describe('the media engine of the call, and the profile of each side'),
  flow,
  stamp,
  /** The pool is also omitted if the request needs no instance. */
  pool,
  /** If the respective rules were not evaluated, `poolSteps` is omitted and `steps` is empty. */
  poolSteps: z.array(step).exactOptional().describe('the evaluation of the pool rules'),
  steps: z.array(step).describe('the rule elements in the order of evaluation'),
  /** The routing key and its location. It is omitted if routing needed no key. */
  key: keyLocation.exactOptional(),
  /** Present if the peer already knows this transaction or call. */
  anew: outcome.exactOptional().describe('where the request would go if it started a new session'),
  ring,
  overloaded: text.exactOptional().describe('the first choice, if its overload window is full'),
  /** The explanation assumes that none of these peers knows the request. */
  asks: texts.describe('peers that would be queried before routing'),
  outcome,
  /** The outcomes if the chosen instance were draining or gone. They are omitted if no instance is chosen. */
  ifDraining: outcome.exactOptional(),
  ifGone: outcome.exactOptional(),
  script: z
    .object({
      isRun: z.boolean().describe('false if the script was skipped, so that the result may differ'),
      decision: text.exactOptional().describe('what the script has decided, or why it has failed'),
      hasKey: z.literal(true).exactOptional().describe('the script has chosen the routing key'),
    })
    .exactOptional()
    .describe('present if the peer has a routing script'),
  summary: text.describe('the result as text'),
});
