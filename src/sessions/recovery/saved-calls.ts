import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { SharedTable, SharedTables } from '../../cluster/tables/index.ts';
import { hash64, hashName, type SipMessage } from '../../protocol/sip/index.ts';
import { recoveryLimits } from './limits.ts';

/** The two sides of a server's call. */
export type Side = 'server' | 'party';

export type Field = readonly [name: string, value: string];

/** The initial INVITE of an incoming call, as its server has received it. */
export interface Invite {
  readonly digest: KeyDigest;
  /** The number of Record-Route values. If the 2xx has more, the server is a proxy and the call does not end with it. */
  readonly routeCount: number;
  /** What is needed to offer the call again. The 2xx repeats `proof`, so a rejected INVITE cannot pass as the answered one. */
  readonly offer?: {
    readonly uri: string;
    readonly headers: readonly Field[];
    readonly proof: string;
  };
}

/** The dialog that a 2xx has created, as the server sees it. */
export interface Answer {
  readonly callId: string;
  /** The From and To of the server's requests. `local` has the tag that the party knows. */
  readonly local: string;
  readonly remote: string;
  readonly serverTag: string;
  /** The CSeq number of the INVITE. */
  readonly sequence: number;
  readonly routes: readonly string[];
  readonly pool: string;
  readonly proof: string;
  readonly unixMs: number;
  /** The time of the first server's answer, if the call has been recovered. */
  readonly firstUnixMs?: number;
  /** The number of recoveries since the call has last been stable. */
  readonly recoveries?: number;
  /** Set in a recovered call that its first server has placed. */
  readonly wasOutgoing?: true;
}

/** Where a server wants a call to go on. */
export interface ResumePoint {
  readonly destination: string;
  /** The routing key, without a pool. */
  readonly digest?: KeyDigest;
  readonly value: string;
}

export interface Resumption {
  /** The hash of the server's tag in the dialog that has set the point. */
  readonly tag: string;
  /** After an `invalid` one the call is hung up, because the former point may grant too much. */
  readonly point: ResumePoint | 'none' | 'invalid';
}

/** An offer that the peers still have to make. Those with an even step go to the server. */
export interface Task {
  readonly cause: 'server' | 'engine';
  readonly step: number;
  /** The CSeq number with which the offer has been sent. */
  readonly sequence?: number;
  /** Set if an engine has had the time to lose the session since the previous offer. */
  readonly isLate?: true;
  /** The SDP of an answer without ICE candidates, while the offer is repeated to get them. */
  readonly firstAnswer?: string;
  /** Set for the offer that returns the server to its former engine, because the party has rejected the move. */
  readonly isReturn?: true;
}

export interface Facts {
  readonly invite: Invite;
  readonly isRejected: true;
  readonly resume: Resumption;
  /** Set once the party's Contact has had URI headers. PJSIP copies them into its NOTIFYs, which could forge or spoil a resume point. */
  readonly hasUriHeaders: true;
  /** The first 2xx that the server has sent, and the first one that it has received. */
  readonly answerSent: Answer;
  readonly answerReceived: Answer;
  readonly serverContact: string;
  readonly partyContact: string;
  /** The latest SDP of each side before any media engine, or an empty string if it was too large. */
  readonly serverSdp: string;
  readonly partySdp: string;
  /** The hashes of the audio addresses in these SDPs. They are saved even if the SDPs are not. */
  readonly serverAudio: string;
  readonly partyAudio: string;
  /** The party's latest SDP as the server has got it from a media engine. It is empty if it was too large. */
  readonly relayedSdp: string;
  /**
   * The engine that a move leaves if that may still relay the call, and a hash of `relayedSdp` at the start of the move.
   * It outlasts only a move from which the server has returned.
   */
  readonly leaving: { readonly engine: string; readonly sdpHash: string } | null;
  /** The CSeq number of the latest request of each side, before any translation. */
  readonly serverSequence: number;
  readonly partySequence: number;
  /** The flow token of a party that has reconnected. */
  readonly flow: string;
  readonly timer: { readonly seconds: number; readonly refresher: Side } | null;
  readonly task: Task | null;
  /** The sides that still have to get a BYE. A server that was silent gets it when it returns. */
  readonly byes: readonly Side[];
  /** The keys of the legs with which the party exchanges audio directly. The BYEs wait until one of them ends. */
  readonly partners: readonly string[];
  /** The number of BYEs that the peers have sent. */
  readonly byeCount: number;
  /** The hash of the server's tag in the latest BYE. An INVITE can make several dialogs (RFC 3261 section 13.2.2.4). */
  readonly endedTag: string;
  readonly isOver: true;
}

/** Of two values of a fact, the one with the higher rank wins. If the ranks are equal, the later one does. */
export type Ranked<Value> = readonly [rank: number, unixMs: number, value: Value];

/** Different peers see different messages of a call, in any order, so each fact is merged by itself. */
export type SavedCall = { readonly [Name in keyof Facts]?: Ranked<Facts[Name]> };

/** An answered call that a peer can act on. */
export interface Call extends Partial<Facts> {
  readonly instance: string;
  readonly key: string;
  readonly answer: Answer;
  readonly isIncoming: boolean;
  /** The Routes of a request for the server, if that is a proxy. */
  readonly innerRoutes?: readonly string[];
}

/** Whether the party was called. A recovered call is always incoming for its present server. */
export function isOutgoing({ isIncoming, answer }: Call): boolean {
  return !isIncoming || answer.wasOutgoing === true;
}

const hashLength = 13;
const tombstone: SavedCall = { isOver: [0, 0, true] };

/** Names a call by its Call-ID and the party's tag, which stay the same when its server changes. */
export function partyKey(
  { callIdHash64 }: Pick<SipMessage, 'callIdHash64'>,
  partyTag = '',
): string {
  return hashName(callIdHash64) + hash64(partyTag);
}

/**
 * Returns the key of a saved call. Its generation is the number of its recoveries. The tag keeps two legs apart that both
 * sides of a partition have made at the same server.
 */
export function keyOf(party: string, { generation = 0, serverTag = '' } = {}): string {
  return generation === 0 ? `${party}0` : `${party}${generation}-${hash64(serverTag)}`;
}

export function readKey(key: string): { name: string; party: string; generation: number } {
  const [name, party] = [key.slice(0, hashLength), key.slice(0, 2 * hashLength)];
  return { name, party, generation: Number.parseInt(key.slice(party.length), 10) };
}

/**
 * The calls that may have to be hung up or recovered, in the shard of their instance. They are not part of the call
 * table, because that forgets the calls of a dead server just when they are needed.
 */
export class SavedCalls {
  readonly #table: SharedTable<SavedCall>;
  readonly #unixMs: () => number;

  /** @param onChange called when an answered call has changed, in a shard that this peer keeps */
  constructor(
    tables: Pick<SharedTables, 'define'>,
    counters: Counters,
    unixMs: () => number,
    onChange: (call: Call) => void,
  ) {
    this.#unixMs = unixMs;
    this.#table = tables.define<SavedCall>({
      name: 'saved-calls',
      entriesMax: recoveryLimits.callsMax,
      onEvicted: () => counters.count('recovery_limits', 'calls-full'),
      lifeMs: lifeMsOf,
      merge: mergeSaved,
      onChange: ({ shard, key, value }) => {
        const call = value && callOf(shard, key, value);
        if (call !== undefined) onChange(call);
      },
    });
  }

  get(instance: string, key: string): Call | undefined {
    const saved = this.#table.get(instance, key);
    return saved && callOf(instance, key, saved);
  }

  has(instance: string): boolean {
    return this.#table.sizeOf(instance) > 0;
  }

  /** Lists the answered calls of an instance in the order of their arrival. The table may change meanwhile. */
  *of(instance: string): Generator<Call, undefined> {
    for (const [key, saved] of this.#table.entriesOf(instance)) {
      const call = callOf(instance, key, saved);
      if (call !== undefined) yield call;
    }
  }

  /** Returns the time since a call last changed. */
  ageMs({ instance, key }: Call): number {
    return this.#table.ageMs(instance, key);
  }

  /** Adds facts to a call. Each replaces the known one, even if that came from a peer whose clock is ahead. */
  update(instance: string, key: string, facts: Partial<Facts>): void {
    const known = this.#table.get(instance, key) ?? {};
    const ranked = Object.entries(facts).map(([name, value]) => {
      const [rank = 0, unixMs = 0] = known[name as keyof Facts] ?? [];
      return [name, [rank, Math.max(unixMs + 1, Math.round(this.#unixMs())), value]];
    });
    this.merge(instance, key, Object.fromEntries(ranked) as SavedCall);
  }

  end(instance: string, key: string): void {
    this.merge(instance, key, tombstone);
  }

  merge(instance: string, key: string, saved: SavedCall, isUrgent = true): void {
    // The digest of an entry depends on the order of its facts.
    const sorted = Object.entries(saved).sort(([one], [other]) => (one < other ? -1 : 1));
    this.#table.merge(instance, key, Object.fromEntries(sorted), isUrgent);
  }
}

function callOf(instance: string, key: string, saved: SavedCall): Call | undefined {
  const isIncoming = saved.invite !== undefined;
  const answer = (isIncoming ? saved.answerSent : saved.answerReceived)?.[2];
  if (answer === undefined) return undefined;
  if (isIncoming && saved.invite[2].routeCount !== answer.routes.length) return undefined;
  const values = Object.entries(saved).map(([name, [, , value]]) => [name, value]);
  return { ...(Object.fromEntries(values) as Partial<Facts>), instance, key, answer, isIncoming };
}

function lifeMsOf(saved: SavedCall): number {
  const { invite, isRejected, answerSent, answerReceived, byes, partners, isOver } = saved;
  if (isOver !== undefined) return 0;
  if (byes !== undefined && partners === undefined) return recoveryLimits.returnMs;
  if ((answerSent ?? answerReceived) !== undefined) return recoveryLimits.answeredMs;
  // The INVITE and its rejection have their CSeq number as their rank.
  const isRinging = invite !== undefined && invite[0] > (isRejected?.[0] ?? -1);
  // Other facts wait for their call in a tombstone, so that requests for unknown dialogs cannot evict a call.
  return isRinging ? recoveryLimits.ringingMs : 0;
}

/** Returns `known` itself if `other` adds nothing. The tombstone of a call keeps no other fact. */
export function mergeSaved(known: SavedCall, other: SavedCall): SavedCall {
  if (known.isOver !== undefined) return known;
  if (other.isOver !== undefined) return other;
  const names = Object.keys({ ...known, ...other }).sort() as (keyof Facts)[];
  const merged = names.map((name) => [name, laterOf(known[name], other[name])] as const);
  const saved = withoutRejected(Object.fromEntries(merged));
  if (names.every((name) => saved[name] === known[name])) return known;
  return hasEnded(saved) ? tombstone : saved;
}

/** The server's facts stay, because they may belong to a further INVITE whose own facts are still on their way. */
function withoutRejected(saved: SavedCall): SavedCall {
  if (saved.isRejected === undefined || lifeMsOf(saved) > 0) return saved;
  const { invite: _invite, partyContact: _contact, partySdp: _sdp, ...kept } = saved;
  return kept;
}

function hasEnded({ endedTag, answerSent, answerReceived }: SavedCall): boolean {
  if (endedTag === undefined) return false;
  return [answerSent, answerReceived].some((it) => it && hash64(it[2].serverTag) === endedTag[2]);
}

export function laterOf(
  known: Ranked<unknown> | undefined,
  other: Ranked<unknown> | undefined,
): Ranked<unknown> | undefined {
  if (known === undefined || other === undefined) return known ?? other;
  const lead = other[0] - known[0] || other[1] - known[1];
  const isLater = lead === 0 ? JSON.stringify(other[2]) > JSON.stringify(known[2]) : lead > 0;
  return isLater ? other : known;
}
