import type { Counters } from '../../base/counters.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../cluster/tables/index.ts';
import { versionOf } from '../../proxy/media/sdp-edits.ts';
import type { Stamp } from '../../cluster/routing/stamp.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { recoveryLimits } from './limits.ts';
import { partyKey } from './saved-calls.ts';

/** How the party's dialog differs from the server's, after a peer has sent requests in it. */
export interface Translation {
  readonly generation: number;
  /** The instance that has the call now. */
  readonly stamp: Stamp;
  /** The tag of the first server, which the party still uses, and that of the present one. */
  readonly shownTag: string;
  readonly serverTag: string;
  /** The tags of the servers that have lost the call. */
  readonly formerTags: readonly string[];
  /** The Contact of a new server. */
  readonly contact?: string;
  /** The flow token of a party that had reconnected when a peer last sent a request. The route set names its former flow. */
  readonly flow?: string;
  /** The `o=` line that the party knows, and the number that is added to the versions of the new server. */
  readonly origin?: readonly [line: string, step: string];
  /** The CSeq numbers in the requests of each side. */
  readonly server?: Numbering;
  readonly party?: Numbering;
  readonly isOver?: true;
}

/** Moves the CSeq numbers of a sender above those that a peer has used in its name (RFC 3261 section 12.2.2). */
export interface Numbering {
  /** The number that the peer has used last. */
  readonly own: number;
  /** The sender's latest number at that time, or -1. Its transaction may still be open, and so keeps `formerOffset`. */
  readonly after: number;
  readonly offset: number;
  readonly formerOffset?: number;
  /** The part of the sender's numbers that {@link span} removes. It is known only once a NOTIFY may have to name them. */
  readonly base?: number;
}

/** Only the low bits of a sender's numbers count, so that the sum with an offset stays below 2^31 (RFC 3261 section 8.1.1.5). */
const span = 2 ** 24;

/** Returns the number that the receiver gets for one of the sender's. */
export function shifted(numbering: Numbering | undefined, sequence: number): number {
  const offset = sequence > (numbering?.after ?? 0) ? numbering?.offset : numbering?.formerOffset;
  return offset === undefined ? sequence : offset + (sequence % span);
}

/** Reverses {@link shifted}. */
export function unshifted(numbering: Numbering | undefined, sequence: number): number {
  if (numbering === undefined) return sequence;
  const offset = sequence > numbering.own ? numbering.offset : numbering.formerOffset;
  return offset === undefined ? sequence : sequence - offset + (numbering.base ?? 0);
}

export function baseOf(sequence: number): number {
  return sequence - (sequence % span);
}

/** Takes a number for the peer's own request. `latest` is the sender's latest number, if it has sent a request. */
export function afterOwnRequest(before: Numbering | undefined, latest = -1): Numbering {
  const used = latest < 0 ? 0 : shifted(before, latest);
  const own = Math.max(used, before?.own ?? 0) + recoveryLimits.sequenceGap;
  const formerOffset = before?.after === latest ? before.formerOffset : before?.offset;
  return {
    ...before,
    ...{ own, after: latest, offset: own - (latest % span) },
    ...(formerOffset !== undefined && { formerOffset }),
  };
}

/** Returns the numbering of a dialog with a new server, in which the sender may begin with any number. */
export function restartedAt(own: number): Numbering {
  return { own, after: -1, offset: own + 1 };
}

const originPattern = /^(o=\S+ \S+ )\d{1,40}( .*)$/mu;

/** Returns how the SDP of a new server continues the latest one of the former server (RFC 3264 section 8). */
export function originAfter(former = '', next = ''): Pick<Translation, 'origin'> {
  const [line] = originPattern.exec(former) ?? [];
  if (line === undefined || !originPattern.test(next)) return {};
  return { origin: [line, String(BigInt(versionOf(line)!) + 1n - BigInt(versionOf(next)!))] };
}

/** Returns a server's SDP as the party must get it. */
export function withOrigin(sdp: string, { origin }: Pick<Translation, 'origin'>): string {
  if (origin === undefined || !originPattern.test(sdp)) return sdp;
  const [, start, end] = originPattern.exec(origin[0])!;
  const version = BigInt(versionOf(sdp)!) + BigInt(origin[1]);
  return sdp.replace(originPattern, () => `${start}${version < 0n ? 0n : version}${end}`);
}

/**
 * The translations of all repaired calls. Every peer keeps them, because the route set of a dialog cannot change (RFC
 * 3261 section 12.2), and some parties also ignore a new Contact.
 */
export class Translations {
  readonly #table: SharedTable<Translation>;

  constructor(tables: Pick<SharedTables, 'define'>, counters: Counters, onChange: () => void) {
    this.#table = tables.define<Translation>({
      name: 'recovered-calls',
      entriesMax: recoveryLimits.callsMax,
      onEvicted: () => counters.count('recovery_limits', 'recovered-full'),
      // A BYE may be retransmitted until its transaction times out.
      lifeMs: ({ isOver }) =>
        isOver ? 2 * transactionLimits.timeoutMs : recoveryLimits.answeredMs,
      onChange,
    });
  }

  get isEmpty(): boolean {
    return this.#table.sizeOf(globalShard) === 0;
  }

  /** @param party the `partyKey` of the call */
  get(party: string): Translation | undefined {
    return this.#table.get(globalShard, party);
  }

  of(
    message: Pick<SipMessage, 'callIdHash64'>,
    partyTag: string | undefined,
  ): Translation | undefined {
    return this.isEmpty ? undefined : this.get(partyKey(message, partyTag));
  }

  set(party: string, translation: Translation): void {
    this.#table.set(globalShard, party, translation);
  }

  /** Keeps a translation only for the retransmissions of a BYE. Each further BYE renews that time. */
  end(party: string): void {
    const known = this.get(party);
    if (known !== undefined) this.set(party, { ...known, isOver: true });
  }
}
