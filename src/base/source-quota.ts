import { networkKey, parseAddress } from './network.ts';

/** The prefix length that identifies an IPv6 source. A single site can choose the remaining bits freely. */
export const v6SourceBits = 64;

/** The part of a table that is not attributed to sources, so that ordinary traffic costs no accounting. */
const commonShare = 0.25;

/** The part of a table that one source can fill. */
const loneSourceShare = (1 + commonShare) / 2;

/** The room that one entry occupies. */
export interface Reservation {
  /** The source that is charged; undefined if none is. */
  readonly source: string | undefined;
  bytes: number;
}

/**
 * Bounds a table that outside traffic fills, so that no single source can use it up.
 *
 * Nothing is rejected below the given limits, because a site may get all its traffic from one source, such as a carrier.
 * The table has room for three fifths more, and each further source can take half of what is left.
 *
 * This is the dynamic threshold of Choudhury and Hahne: once a quarter of the table is in use, a source gets further
 * room only while it has taken less than is still free.
 */
export class SourceQuota {
  count = 0;
  bytes = 0;
  readonly #countMax: number;
  readonly #bytesMax: number;
  readonly #bySource = new Map<string, { count: number; bytes: number }>();

  constructor(countMax: number, bytesMax = Infinity) {
    this.#countMax = countMax / loneSourceShare;
    this.#bytesMax = bytesMax / loneSourceShare;
  }

  /**
   * Reserves room for an entry, or returns undefined if there is none for this source.
   *
   * @param address the source's IP address; undefined for a trusted source, which may fill the table
   */
  reserve(address: string | undefined, bytes = 0): Reservation | undefined {
    const isCrowded =
      this.count >= this.#countMax * commonShare || this.bytes >= this.#bytesMax * commonShare;
    const source = isCrowded && address !== undefined ? sourceOf(address) : undefined;
    return this.#add(source, 1, bytes) ? { source, bytes } : undefined;
  }

  /** Makes an entry larger. Returns false if there is no room. */
  grow(reservation: Reservation, bytes: number): boolean {
    const isGrown = this.#add(reservation.source, 0, bytes);
    if (isGrown) reservation.bytes += bytes;
    return isGrown;
  }

  release({ source, bytes }: Reservation): void {
    this.count--;
    this.bytes -= bytes;
    if (source === undefined) return;
    const used = this.#bySource.get(source)!;
    used.bytes -= bytes;
    if (--used.count === 0) this.#bySource.delete(source);
  }

  #add(source: string | undefined, count: number, bytes: number): boolean {
    const freeCount = this.#countMax - this.count - count;
    const freeBytes = this.#bytesMax - this.bytes - bytes;
    if (freeCount < 0 || freeBytes < 0) return false;
    if (source !== undefined) {
      const used = this.#bySource.get(source) ?? { count: 0, bytes: 0 };
      // In a table that stays crowded, all entries of a lone source are charged, and its threshold falls to one half.
      const isBelowLimits =
        this.count + count <= this.#countMax * loneSourceShare &&
        this.bytes + bytes <= this.#bytesMax * loneSourceShare;
      if (!isBelowLimits && (used.count > freeCount || used.bytes > freeBytes)) return false;
      this.#bySource.set(source, { count: used.count + count, bytes: used.bytes + bytes });
    }
    this.count += count;
    this.bytes += bytes;
    return true;
  }
}

/** Returns the source that an IP address belongs to: the address itself, or its IPv6 network. */
export function sourceOf(address: string): string {
  const groups = address.includes(':') ? parseAddress(address) : undefined;
  return groups === undefined || groups.length === 2 ? address : networkKey(groups, v6SourceBits);
}
