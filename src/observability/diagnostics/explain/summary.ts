import { hexEscape } from '../../../base/unicode.ts';
import { admissionLimits } from '../../../proxy/sip-proxy/limits.ts';
import type { Explanation, Outcome, SeenMedia, SeenPool } from './explanation.ts';

type Explained = Omit<Explanation, 'summary'>;
type Delivery = Extract<Outcome, { readonly kind: 'instance' }>;

/** Summarises an explanation in a few sentences. */
export function summaryOf(explained: Explained): string {
  const { pool, media, script } = explained;
  return [
    routeText(explained),
    pool && `It belongs to ${poolText(pool)}.`,
    media && `Its media is ${mediaText(media)}.`,
    script?.isRun === false && 'The routing script was skipped, so the real result may differ.',
  ]
    .filter(Boolean)
    .join(' ');
}

function mediaText(media: SeenMedia): string {
  return media.state === 'none'
    ? `not anchored: ${media.why}`
    : `anchored at ${media.engine}, with ${media.outside} outside and ${media.inside} inside`;
}

/** Names a pool, and says why it cannot serve a request itself if that is the case. */
export function poolText({ name, isKnown, instances, isUnhealthy, servedBy }: SeenPool): string {
  if (!isKnown) return `the pool ${quoted(name)}, which is not configured and has no instance`;
  if (servedBy !== undefined)
    return `the pool ${name}, and is served by the fallback pool ${servedBy}`;
  if (isUnhealthy === true) return `the pool ${name}, which has no healthy instance`;
  return `the pool ${name}${instances.length === 0 ? ', which has no ready instance' : ''}`;
}

function routeText(explained: Explained): string {
  const { request, outcome, anew, asks, overloaded } = explained;
  const [method = ''] = request.split(' ', 1);
  if (overloaded !== undefined) {
    return `This ${method} ${fateOf(outcome)}, because ${overloaded} is overloaded and its window is full.`;
  }
  const what = `This ${method} ${fateOf(outcome)}${reasonOf(outcome, explained)}`;
  if (anew !== undefined) {
    return `${what}. A new one like it ${fateOf(anew)}${reasonOf(anew, explained)}.`;
  }
  if (asks.length === 0) return `${what}.`;
  return `${what}. The peer would first query ${asks.join(' and ')}, whose reply could change this result.`;
}

function trunkRouteText({ route }: Extract<Outcome, { kind: 'outside' }>): string {
  return route === undefined
    ? ''
    : `, by the route for ${route.reason} (${route.trunks.join(', then ')})`;
}

/** Describes an outcome as the predicate of a sentence whose subject is the request. */
export function fateOf(outcome: Outcome): string {
  switch (outcome.kind) {
    case 'instance':
      return `goes to ${outcome.instance}`;
    case 'any':
      return `goes to one of ${outcome.instances.join(', ')}`;
    case 'client':
      return `goes to the client at ${outcome.at} through ${outcome.peer}`;
    case 'outside':
      return outcome.trunk === undefined
        ? `is forwarded out of the cluster to ${outcome.host}`
        : `goes through the trunk ${outcome.trunk}, first to the gateway ${[outcome.host, ...(outcome.failover ?? [])].join(', then to ')}${trunkRouteText(outcome)}`;
    case 'answer':
      return `is answered by the peer itself: ${`${outcome.status} ${outcome.reason}`.trim()}`;
    case 'drop':
      if (outcome.cause === 'queued') return 'waits at the peer for room';
      return `is dropped: ${dropReasons[outcome.cause] ?? `sip_drops counts it under "${outcome.cause}"`}`;
  }
}

/** Descriptions of the drop reasons that saved requests commonly hit. Other reasons are shown by their metric label. */
const dropReasons: Readonly<Record<string, string>> = {
  amplification: `the peer's own response would be more than ${admissionLimits.amplificationMax} times as large as this UDP request, which could amplify an attack`,
  unanswerable: 'it lacks the Via or CSeq header that a response needs',
  'user-agent': 'its User-Agent is one of sip.protection.droppedUserAgents',
  'banned-manually': 'an operator has banned its source; see "sailring ban list"',
  'banned-source': 'its source is banned for guessing passwords; see "sailring ban list"',
  'banned-account':
    'its account is banned at this source after repeated wrong passwords; see "sailring ban list"',
  unfinished: 'a stage waits for something that explain cannot provide',
  'own-ack': 'it acknowledges a response that the peer generated itself',
};

function reasonOf(outcome: Outcome, explained: Explained): string {
  if (outcome.kind === 'any') return `: ${anyReasons[outcome.by] ?? outcome.by}`;
  if (outcome.kind !== 'instance') return '';
  const { by, passedOver } = outcome;
  const source = keySources[by];
  const why =
    source === undefined
      ? (reasons[by]?.(explained) ?? `: ${by}`)
      : ownerOf(outcome, explained) + source(explained);
  if (passedOver.length === 0) return why;
  return ` in place of ${passedOver.join(', ')}, which ${explained.peer} cannot reach now${why}`;
}

const anyReasons: Readonly<Record<string, string>> = {
  'round-robin': 'it has no routing key, so round robin applies',
  fallback:
    'no rule gives a routing key, so the address and port of the client are used, which the saved request does not show',
};

const scriptGives = 'the routing script gives that key';

type Clause = (explained: Explained) => string;

/**
 * The phrases that say where the routing key came from, for each routing reason that uses the ring. The last rule step
 * is the one that produced the key.
 */
const keySources: Readonly<Record<string, Clause>> = {
  rule: (explained) => giverOf(explained, `line ${explained.steps.at(-1)?.line ?? 0} of the rules`),
  plugin: (explained) => giverOf(explained, 'the rule plug-in'),
  fallback: ({ protocol }) =>
    `no rule gives a key, so ${protocol === 'sip' ? 'the Call-ID' : 'the client address'} is used`,
  'affinity-key': (explained) =>
    explained.script?.hasKey ? scriptGives : 'that key comes from a URL parameter or the JSON body',
  'session-id': () => 'that key is the session id, which names no instance',
};

function giverOf({ script }: Explained, rule: string): string {
  return script?.hasKey ? scriptGives : `${rule} gives that key`;
}

/** The phrases that say why the instance was chosen, for each routing reason that does not use the ring. */
const reasons: Readonly<Record<string, Clause>> = {
  stamp: () => ', the instance named in its stamp',
  'stamp-key': ({ stamp }) =>
    stamp.state === 'valid'
      ? `, which has taken over from ${stamp.instance}, the instance named in its stamp`
      : ', which serves the routing key of its session: no valid stamp names an instance',
  memory: ({ peer }) => `: ${peer} remembers routing the same transaction or call there`,
  claim: ({ key }) =>
    `, ${key?.homeBy === 'pin' ? 'to which' : 'where'} the key ${keyText(key)} is ` +
    `${key?.homeBy === 'pin' ? 'pinned' : 'in use'}, although its owner on the ring is ${key?.owner ?? 'no instance'}`,
  session: ({ key }) => `, where the module's session of the key ${keyText(key)} is now`,
  addressed: () => ', because its Route or Request-URI addresses that instance',
  'least-calls': () => ', which has the fewest calls for its weight now',
  'least-connections': ({ peer }) =>
    `, which least connections selects now from the requests that are open through ${peer}`,
  'bounded-load': () =>
    ', the first instance on the ring for its routing key that is below its bounded load now',
  'less-loaded': () => ', because the instance that was chosen first is slow or overloaded',
  'jvm-route': () => ', which matches the jvmRoute in its session id',
  issuer: () => ', which issued the session id in the request',
  hint: () => ', which its hint cookie names',
  login: () => ', where its connection was authenticated',
};

/** Describes the ring's owner of the routing key, and how it relates to the chosen instance. */
function ownerOf({ instance, passedOver }: Delivery, { key }: Explained): string {
  const text = keyText(key);
  const owner = key?.owner ?? 'no instance';
  if (owner === instance) return `, which owns the key ${text} on the ring; `;
  const isPassed = passedOver.includes(owner);
  return `: the ring maps the key ${text} to ${owner}${isPassed ? '' : ', which is not accepting new sessions'}; `;
}

function keyText(key: Explanation['key']): string {
  return quoted(key?.key ?? key?.digest ?? '');
}

/** Quotes text from a request and escapes its control characters, so that it is safe to print on a terminal. */
export function quoted(text: string): string {
  return JSON.stringify(text).replace(/\p{Cc}/gu, hexEscape);
}
