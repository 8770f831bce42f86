import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import { noDigest } from '../../../base/key-digest.ts';
import type { RequestLinks } from '../../../cluster/messages/index.ts';
import {
  livingPeers,
  type AnnouncedMember,
  type ClusterView,
} from '../../../cluster/view/index.ts';
import { tagOfDigest } from '../../../protocol/ring/index.ts';
import {
  answerTo,
  lastCalls,
  traceRequest,
  type FoundCall,
  type FoundHops,
  type Hop,
  type PeerQuery,
  type TracedPeer,
  type TraceResult,
  type TraceQuery,
  type Wanted,
} from './index.ts';
import { traceLimits } from './limits.ts';
import { outcomeOf, outcomeTest, type OutcomeFilter } from './outcome-filter.ts';
import type { FoundCalls } from './peer-query.ts';

export interface ClusterTraceOptions {
  /** The name of this peer. */
  readonly self: string;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly links: RequestLinks;
  readonly members: () => readonly AnnouncedMember[];
  readonly view: () => Pick<ClusterView, 'pools'>;
  /** The trace buffers of this peer; undefined if tracing is off. */
  readonly local: TraceResult | undefined;
}

const olderPeer = `it runs an older release, which records no trunk, and only the latest ${traceLimits.callsReturnedMax} calls of such peers were searched`;

const moreCalls = `only the latest ${traceLimits.callsReturnedMax} calls are shown; narrow the search, or set its end with "until"`;

/** Searches the trace buffers of all peers, because the INVITE and the BYE of a call may enter at different peers. */
export class ClusterTrace {
  readonly #options: ClusterTraceOptions;

  constructor(options: ClusterTraceOptions) {
    this.#options = options;
  }

  async trace(
    wanted: Wanted,
    calls: readonly number[] | undefined,
    lastMs: number | undefined,
  ): Promise<readonly TracedPeer[]> {
    const last = lastMs === undefined ? {} : { lastMs };
    const { outcome } = wanted;
    if (calls !== undefined) return matching(await this.#tell({ calls, ...last }), outcome);
    const filtered = new Map<string, readonly FoundCall[]>();
    const unfiltered = new Map<string, readonly FoundCall[]>();
    for (const [peer, found] of await this.#askAll<FoundCalls>({ find: wanted })) {
      if (typeof found === 'string') continue;
      if ('filtered' in found) filtered.set(peer, found.filtered);
      else unfiltered.set(peer, found);
    }
    // The latest calls of an older peer must not displace the calls that are known to match.
    const selected = [filtered, unfiltered].flatMap((it) => lastCalls([...it.values()].flat()));
    const told = await this.#tell({ calls: selected, web: wanted, ...last });
    const gapAt = (peer: string): string | undefined => {
      if (outcome !== undefined && unfiltered.has(peer)) return olderPeer;
      const found = filtered.get(peer) ?? unfiltered.get(peer) ?? [];
      const isFull = found.length === traceLimits.callsReturnedMax;
      return isFull || found.some(([call]) => !selected.includes(call)) ? moreCalls : undefined;
    };
    return matching(told, outcome).map((each) => {
      const incomplete = gapAt(each.peer);
      return 'hops' in each && incomplete !== undefined ? { ...each, incomplete } : each;
    });
  }

  async #tell(tell: TraceQuery): Promise<readonly TracedPeer[]> {
    const told = await this.#askAll<FoundHops>({ tell });
    return [...told].map(([peer, found]) =>
      typeof found === 'string'
        ? { peer, silent: found }
        : { peer, ...found, hops: found.hops.map((hop) => this.#withPool(hop)) },
    );
  }

  /** Adds the name of the pool. A trace record holds only the pool's tag, alone or as the start of a digest. */
  #withPool(hop: Hop): Hop {
    if (hop.kind !== 'given') return hop;
    const tag = tagOfDigest(hop.keyDigest);
    const pool = this.#options.view().pools?.get(tag)?.name;
    const keyDigest = hop.keyDigest === tag ? noDigest : hop.keyDigest;
    return { ...hop, keyDigest, ...(pool === undefined ? {} : { pool }) };
  }

  /** Queries all live peers. The result maps each live or failed peer to its reply, or to the reason why there is none. */
  async #askAll<Answer>(question: PeerQuery): Promise<ReadonlyMap<string, Answer | string>> {
    const { self, members, local } = this.#options;
    const others = livingPeers(members()).filter(({ name }) => name !== self);
    const answers = others.map(async ({ name }): Promise<[string, Answer | string]> => {
      return [name, await this.#ask<Answer>(name, question)];
    });
    return new Map([
      [self, answerTo(question, local) as Answer | string],
      ...(await Promise.all(answers)),
      ...members()
        .filter(isFailedPeer)
        .map(({ name }): [string, string] => [
          name,
          'it is down, so the requests that entered there are missing',
        ]),
    ]);
  }

  async #ask<Answer>(peer: string, question: PeerQuery): Promise<Answer | string> {
    const { links, clock, counters } = this.#options;
    const asked = traceRequest.ask(links, clock, peer, question, traceLimits.askMs);
    if (asked === undefined) return 'there is no link to it';
    const reply = await asked;
    if (reply !== undefined) return reply as Answer | string;
    counters.count('trace', 'unanswered');
    return 'it did not answer';
  }
}

/** Applies a filter to the records of all peers together, because a call that has failed at one may have succeeded at another. */
function matching(
  peers: readonly TracedPeer[],
  filter: OutcomeFilter | undefined,
): readonly TracedPeer[] {
  if (filter === undefined) return peers;
  const all = peers.flatMap((each) => ('hops' in each ? each.hops : []));
  const test = outcomeTest(filter, all.map(outcomeOf));
  const calls = new Set(
    all.filter((hop) => hop.protocol === 'sip' && test(outcomeOf(hop))).map(({ name }) => name),
  );
  const isShown = (hop: Hop): boolean =>
    hop.protocol === 'sip' ? calls.has(hop.name) : test(outcomeOf(hop));
  return peers.map((each) =>
    'hops' in each ? { ...each, hops: each.hops.filter(isShown) } : each,
  );
}

function isFailedPeer({ state, announced, isServer }: AnnouncedMember): boolean {
  return state === 'dead' && announced !== undefined && isServer !== true;
}
