import { hexEscape } from '../../base/unicode.ts';
import type { RoutingReason } from '../../cluster/routing/envelope.ts';
import type {
  ShownHop,
  HopFailure,
  TracedPeer,
} from '../../observability/diagnostics/trace/index.ts';

/** One line of the ladder diagram before it is formatted. */
interface LadderLine {
  readonly atMs: number;
  /** Identifies a line of the diagram across successive polls, so that it is printed only once. */
  readonly id: string;
  readonly peer: string;
  readonly hop: ShownHop;
  readonly step: 'request' | 'ringing' | 'answer' | 'failure';
}

/** The number of printed lines that are remembered to suppress duplicates. */
const linesRemembered = 20_000;

/**
 * Formats traced requests and responses as a text ladder diagram, grouped by call or HTTP client, with the routing
 * reason for each request. In follow mode the caller passes overlapping results and gets only the new lines.
 */
export class Ladder {
  readonly #printed = new Set<string>();
  /** The column widths only grow, so that columns stay aligned across polls. */
  readonly #widths = { source: 0, peer: 0 };
  /** The call or HTTP client to which the last printed line of the diagram belongs. */
  #group = '';
  #hasBegun = false;

  /**
   * Returns the lines of the diagram that earlier calls have not returned. The first call returns at least one line.
   */
  lines(peers: readonly TracedPeer[]): readonly string[] {
    const lines = allLines(peers);
    const gaps = gapsIn(peers).filter((gap) => !this.#printed.has(gap));
    for (const gap of gaps) this.#printed.add(gap);
    if (!this.#hasBegun && lines.length === 0) gaps.push(emptyText(peers));
    this.#hasBegun = true;
    return [...this.#fresh(lines), ...gaps];
  }

  #fresh(lines: readonly LadderLine[]): readonly string[] {
    const fresh = lines.filter(({ id }) => !this.#printed.has(id));
    for (const { id, hop, peer } of fresh) {
      this.#printed.add(id);
      this.#widths.source = Math.max(this.#widths.source, hop.source.length);
      this.#widths.peer = Math.max(this.#widths.peer, peer.length, hop.taker.length);
    }
    for (const id of this.#printed) {
      if (this.#printed.size <= linesRemembered) break;
      this.#printed.delete(id);
    }
    fresh.sort((one, other) => one.atMs - other.atMs);
    const groups = Map.groupBy(fresh, ({ hop }) => groupOf(hop));
    return [...groups].flatMap(([group, lines]) => this.#groupLines(group, lines));
  }

  #groupLines(group: string, lines: readonly LadderLine[]): readonly string[] {
    const formatted = lines.map((line) => this.#line(line));
    if (group === this.#group) return formatted;
    const before = this.#group === '' ? [] : [''];
    this.#group = group;
    return [...before, visible(titleOf(lines[0]!.hop)), ...formatted];
  }

  #line({ atMs, peer, hop, step }: LadderLine): string {
    const { source, peer: width } = this.#widths;
    const isRequest = step === 'request';
    const from = (isRequest ? hop.source : '').padEnd(source);
    const receiver = isRequest && hop.taker !== '' ? `--> ${hop.taker.padEnd(width)}` : '';
    const arrows = `${from} ${isRequest ? '-->' : '<--'} ${peer.padEnd(width)} ${receiver.padEnd(width + 4)}`;
    return visible(
      `${timeOf(atMs)}  ${whatOf(hop, step).padEnd(9)} ${arrows}  ${whyOf(hop, step)}`,
    ).trimEnd();
  }
}

/** One request or response of a call flow. All its texts are safe to display. */
export interface FlowStep {
  readonly time: string;
  /** The sender of the request, also in the step of its response. */
  readonly source: string;
  readonly peer: string;
  /** The receiver of the request, or empty if the peer did not forward it. */
  readonly target: string;
  readonly label: string;
  readonly note: string;
  readonly isRequest: boolean;
  /** Whether an instance sent the request out of the cluster. */
  readonly isOutbound: boolean;
  readonly isFailure: boolean;
}

/** The messages of one call or HTTP client, in order of time. */
export interface CallFlow {
  readonly title: string;
  readonly steps: readonly FlowStep[];
}

/** Returns the content of the ladder diagram as data, for a caller that draws the diagram itself. */
export function callFlows(peers: readonly TracedPeer[]): {
  readonly flows: readonly CallFlow[];
  readonly notices: readonly string[];
} {
  const lines = allLines(peers).toSorted((one, other) => one.atMs - other.atMs);
  const flows = [...Map.groupBy(lines, ({ hop }) => groupOf(hop)).values()].map((group) => ({
    title: visible(titleOf(group[0]!.hop)),
    steps: group.flatMap(flowSteps),
  }));
  const notices = [...gapsIn(peers), ...(flows.length === 0 ? [emptyText(peers)] : [])];
  return { flows, notices: notices.map(visible) };
}

function flowSteps(line: LadderLine): readonly FlowStep[] {
  const { hop, step } = line;
  if (hop.kind !== 'answered') return [flowStep(line, whyOf(hop, step))];
  return [flowStep(line, whyOf(hop, step)), flowStep({ ...line, step: 'answer' }, '')];
}

function flowStep({ atMs, peer, hop, step }: LadderLine, note: string): FlowStep {
  const isRejection = step === 'answer' && (hop.answer?.status ?? 0) >= 400;
  return {
    time: timeOf(atMs),
    // An HTTP client uses a new port for each connection.
    source: visible(hop.protocol === 'http' ? groupOf(hop) : (hop.sender ?? hop.source)),
    peer: visible(peer),
    target: visible(hop.taker),
    label: step === 'failure' ? 'no response' : visible(whatOf(hop, step).trim()),
    note: visible(note),
    isRequest: step === 'request',
    isOutbound: hop.kind === 'sent',
    isFailure: isRejection || step === 'failure' || hop.kind === 'dropped',
  };
}

function allLines(peers: readonly TracedPeer[]): readonly LadderLine[] {
  return peers.flatMap((each) =>
    'silent' in each ? [] : each.hops.flatMap((hop) => linesOf(each.peer, hop)),
  );
}

/** Returns the notices about peers that returned no trace, or left requests out of it. */
function gapsIn(peers: readonly TracedPeer[]): readonly string[] {
  const byReason = Map.groupBy(peers, (each) => ('hops' in each ? each.incomplete : undefined));
  const incomplete = [...byReason].flatMap(([reason, alike]) => {
    const names = alike.map(({ peer }) => peer).join(', ');
    return reason === undefined ? [] : `requests of ${names} may be missing: ${reason}`;
  });
  return [...peers.flatMap(gapsOf), ...incomplete];
}

function gapsOf(each: TracedPeer): readonly string[] {
  if ('silent' in each) return [`${each.peer} returned no trace: ${each.silent}`];
  const { peer, omitted } = each;
  return omitted === 0 ? [] : [`${peer} has ${omitted} earlier requests that are not shown`];
}

function emptyText(peers: readonly TracedPeer[]): string {
  const since = peers.map((each) => ('silent' in each ? 0 : each.callsSinceMs));
  return `No matching requests. The trace covers all calls since ${timeOf(Math.max(...since))}.`;
}

function timeOf(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(11, 23)}Z`;
}

/** Escapes control and format characters, which could move a terminal's cursor or reverse the text direction. */
function visible(text: string): string {
  return text.replace(/\p{C}/gu, hexEscape);
}

function linesOf(peer: string, hop: ShownHop): readonly LadderLine[] {
  const { id, atMs, kind, ringing, answer, failure } = hop;
  const line = (step: LadderLine['step'], afterMs = 0): LadderLine => ({
    id: `${peer} ${id} ${step}`,
    atMs: atMs + afterMs,
    peer,
    hop,
    step,
  });
  // A response that the peer generated itself is shown on the request's line.
  if (kind === 'answered') return [line('request')];
  return [
    line('request'),
    ...(ringing === undefined ? [] : [line('ringing', ringing.afterMs)]),
    ...(answer === undefined ? [] : [line('answer', answer.afterMs)]),
    ...(failure === undefined || answer !== undefined ? [] : [line('failure')]),
  ];
}

/** Groups SIP requests by Call-ID and HTTP requests by client address. */
function groupOf({ protocol, name, source }: ShownHop): string {
  return protocol === 'sip' ? name : source.replace(/:\d+$/u, '');
}

function titleOf(hop: ShownHop): string {
  const { protocol, name, from, to } = hop;
  if (protocol === 'http') return `HTTP from ${groupOf(hop)}`;
  return `Call-ID ${name}, from ${from} to ${to}`;
}

function whatOf(hop: ShownHop, step: LadderLine['step']): string {
  if (step === 'request') return hop.method;
  if (step === 'failure') return '  -';
  return `  ${(step === 'ringing' ? hop.ringing : hop.answer)?.status ?? ''}`;
}

function whyOf(hop: ShownHop, step: LadderLine['step']): string {
  if (step === 'request') return requestText(hop);
  if (step === 'failure') return failureWords[hop.failure ?? 'broken'];
  if (step === 'ringing') return `after ${hop.ringing?.afterMs ?? 0} ms`;
  const failure = hop.failure === undefined ? '' : `; ${failureWords[hop.failure]}`;
  const failover =
    hop.answer?.isFailedOver === true ? '; not forwarded, the request failed over' : '';
  return `after ${hop.answer?.afterMs ?? 0} ms${statedText(hop)}${failover}${failure}`;
}

/** The reason phrase is quoted, so that a server's words cannot pass for those of the peer. */
function statedText({ answer }: ShownHop): string {
  const { reasonPhrase, reasonHeader, warning } = answer ?? {};
  const phrase = reasonPhrase === undefined ? '' : `; ${JSON.stringify(reasonPhrase)}`;
  return `${phrase}${labelled('Reason:', reasonHeader)}${labelled('Warning:', warning)}`;
}

function labelled(label: string, text: string | undefined): string {
  return text === undefined ? '' : `; ${label} ${text}`;
}

function requestText(hop: ShownHop): string {
  const { protocol, name, repeats, repair, border, script } = hop;
  const decision = labelled('script:', script);
  const trunk = border === undefined ? labelled('trunk', hop.trunk) : `; ${border}`;
  const purpose = repair === undefined ? '' : `${repair}: `;
  const path = protocol === 'http' ? `${name}: ` : '';
  const stated = hop.kind === 'answered' ? statedText(hop) : labelled('Reason:', hop.reasonHeader);
  const again = repeats === 0 ? '' : `; received ${repeats + 1} times`;
  return `${path}${purpose}${fateText(hop)}${decision}${trunk}${again}${stated}`;
}

function fateText(hop: ShownHop): string {
  const { kind, answer, instead } = hop;
  switch (kind) {
    case 'given':
      return `${reasonText(hop)}${engineText(hop)}${instead === '' ? '' : `; failed over from ${instead}`}`;
    case 'answered':
      if (hop.withheld !== undefined)
        return `this peer did not send its ${answer?.status ?? ''} (${instead}), because it would amplify the UDP request`;
      return `this peer responded ${answer?.status ?? ''}${instead === '' ? '' : `: ${instead}`}`;
    case 'dropped':
      return `dropped: ${instead}`;
    case 'sent':
      return `sent out of the cluster${engineText(hop)}`;
  }
}

function engineText({ engine }: ShownHop): string {
  return engine === undefined ? '' : `, media engine ${engine}`;
}

function reasonText({ reason, protocol, keyDigest, key: named, pool }: ShownHop): string {
  const inPool = pool === undefined ? '' : `, pool ${pool}`;
  const key = keyDigest === '' ? inPool : `${inPool}, key ${named ?? `digest ${keyDigest}`}`;
  if (reason === 'fallback') {
    return `${protocol === 'sip' ? 'no rule, hashed by Call-ID' : 'no rule, hashed by client address'}${key}`;
  }
  return `${reason === undefined ? '' : reasonWords[reason]}${key}`;
}

/** Display names for the routing reasons. */
export const reasonWords: Readonly<Record<Exclude<RoutingReason, 'fallback'> | 'issuer', string>> =
  {
    flow: 'flow token',
    stamp: 'same instance as before (stamp in its Route or cookie)',
    'stamp-key': 'failed over, because its former instance (stamp) is unavailable',
    addressed: 'addressed to the instance',
    memory: 'known call or transaction',
    claim: 'routing key in use or pinned',
    rule: 'routing rule',
    plugin: 'rule plug-in',
    'round-robin': 'round robin',
    'least-calls': 'least calls',
    issuer: 'issuer of the session id',
  };

const failureWords: Readonly<Record<HopFailure, string>> = {
  refused: 'rejected before it was processed',
  broken: 'connection lost',
  timeout: 'timed out',
  cancelled: 'cancelled',
  limit: 'limit exceeded',
  unreached: 'unreachable',
  'client-gone': 'client disconnected',
};
