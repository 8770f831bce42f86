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
    if (calls !== undefined) return this.#tell({ calls, ...last });
    const found = await this.#askAll<readonly FoundCall[]>({ find: wanted });
    const all = [...found.values()].flatMap((each) => (typeof each === 'string' ? [] : each));
    return this.#tell({ calls: lastCalls(all), web: wanted, ...last });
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

function isFailedPeer({ state, announced, isServer }: AnnouncedMember): boolean {
  return state === 'dead' && announced !== undefined && isServer !== true;
}
