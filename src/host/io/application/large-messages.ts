import { applicationLimits } from '../../../sessions/module/limits.ts';

/** A block of memory, which counts once however many connections use it. */
export interface Content {
  readonly bytes: number;
  claims: number;
}

export interface Payload extends Content {
  readonly data: Buffer;
  /** The string that `data` encodes; undefined for a binary message. */
  readonly text: string | undefined;
}

/** The use of a block by one connection. */
export interface Claim {
  readonly content: Content;
  /** Drops the connection, which must release all its claims at once. */
  readonly drop: () => void;
}

/**
 * Bounds the memory of the large messages that all WebSockets of a module are receiving or sending.
 *
 * Above the limit, the connection with the oldest message is dropped, so that stalled clients cannot keep the memory from
 * the others. A message that is broadcast to a room is stored once.
 */
export class LargeMessages {
  /** Oldest first. */
  readonly #claims = new Set<Claim>();
  #bytes = 0;
  #latest: Payload | undefined;

  /** Returns a copy of an outgoing message, which is the previous copy if that is equal and still in use. */
  copyOf(message: string | Uint8Array): Payload {
    const text = typeof message === 'string' ? message : undefined;
    const latest = this.#latest;
    const isSameText = latest !== undefined && latest.text === text;
    if (isSameText && (typeof message === 'string' || latest.data.equals(message))) return latest;
    const data = Buffer.from(message);
    return (this.#latest = { data, text, bytes: data.length, claims: 0 });
  }

  /** Adds a claim, which may drop any connection, including its own. */
  add(claim: Claim): void {
    this.#claims.add(claim);
    if (claim.content.claims++ === 0) this.#bytes += claim.content.bytes;
    for (const oldest of this.#claims) {
      if (this.#bytes <= applicationLimits.webSocketLargeBytesMax) return;
      oldest.drop();
    }
  }

  release(claim: Claim): void {
    if (!this.#claims.delete(claim) || --claim.content.claims > 0) return;
    this.#bytes -= claim.content.bytes;
    if (this.#latest === claim.content) this.#latest = undefined;
  }
}
