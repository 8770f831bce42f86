import { applicationLimits } from '../../../sessions/module/limits.ts';

/** The number of different messages that a broadcast may send to each connection in turn, and still store once. */
const recentMax = 8;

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
  /** The latest outgoing messages that are still in use, newest first. */
  #recent: Payload[] = [];

  /** Returns a copy of an outgoing message, which is a recent copy if that is equal. */
  copyOf(message: string | Uint8Array): Payload {
    const text = typeof message === 'string' ? message : undefined;
    const equal = this.#recent.find(
      (it) => it.text === text && (typeof message === 'string' || it.data.equals(message)),
    );
    if (equal !== undefined) return equal;
    const data = Buffer.from(message);
    const payload = { data, text, bytes: data.length, claims: 0 };
    this.#recent = [payload, ...this.#recent].slice(0, recentMax);
    return payload;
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
    this.#recent = this.#recent.filter((it) => it !== claim.content);
  }
}
