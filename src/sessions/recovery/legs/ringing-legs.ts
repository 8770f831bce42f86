import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import type { Presence } from '../../../cluster/presence/index.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { Timer } from '../../../base/timer.ts';
import {
  hashedShardOf,
  type SharedTable,
  type SharedTables,
} from '../../../cluster/tables/index.ts';
import { Edits, HeaderId, messageOf, type SipMessage } from '../../../protocol/sip/index.ts';
import { recoveryLimits } from '../limits.ts';
import { withTag } from '../messages.ts';
import { cancelOf, rejectionOf } from '../unanswered-calls.ts';
import { incomingKey, outgoingKey, type EndedLegs } from './ended-legs.ts';

/*
 * Ends the INVITE transactions of an embedded module whose process has died. After a provisional response neither side
 * has a timeout (RFC 3261 section 17.1.1.2), so callers and callees would ring on.
 *
 * A transaction stays with its process when its session moves, so it is saved in a shared table and not in the
 * session. The entry has the CANCEL or the 500 that ends the leg, and is deleted with the final response. Once the process
 * is gone, the owner of their shard passes its entries to `ended-legs.ts`. That is a hashed shard, because only a module's own
 * peer keeps the shard of its instance.
 */

/** `epoch` is the start time of the process, and `ending` is in Latin-1. */
type RingingLeg = readonly [peer: string, epoch: number, ending: string];

export interface RingingLegsParts {
  readonly self: string;
  readonly epoch: number;
  readonly tables: Pick<SharedTables, 'define' | 'owns'>;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly ended: EndedLegs;
  readonly presence: Pick<Presence, 'ofProcess' | 'absent'>;
  /** Passes the key of a CANCEL that the local module does not know to the peers that keep the legs of the failed peers. */
  readonly reportMissed: (key: string) => void;
}

/** Another process with ringing legs. */
interface Watch {
  readonly peer: string;
  readonly epoch: number;
  readonly keys: Set<string>;
  /** The time since which the process counts as dead. */
  deadAtMs: number | undefined;
}

export class RingingLegs {
  readonly #parts: RingingLegsParts;
  readonly #table: SharedTable<RingingLeg>;
  /** The keys of this process's entries. This peer need not keep their shard. */
  readonly #own = new OldestFirstMap<string, true>(recoveryLimits.callsMax);
  readonly #watches = new Map<string, Watch>();
  readonly #timer: Timer;

  constructor(parts: RingingLegsParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#checkAll());
    this.#table = parts.tables.define<RingingLeg>({
      name: 'ringing-legs',
      entriesMax: recoveryLimits.callsMax,
      onEvicted: () => parts.counters.count('recovery_limits', 'calls-full'),
      lifeMs: () => recoveryLimits.ringingMs,
      hasOneWriter: true,
      onChange: ({ key, value, before }) => {
        if (before !== undefined) this.#watchOf(before)?.keys.delete(key);
        if (value !== undefined) this.#watchOf(value)?.keys.add(key);
      },
    });
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Sees each message that the local module sends. */
  sent(message: SipMessage): void {
    const { method, cseqMethod, status, isRequest } = message;
    if (method === 'ACK') {
      this.endMissed(() => outgoingKey(message));
      return this.responded(message);
    }
    if (cseqMethod === 'CANCEL' && status === 481) {
      this.#parts.reportMissed(incomingKey(message));
      return this.endMissed(() => incomingKey(message));
    }
    if (cseqMethod !== 'INVITE') return;
    const { self, epoch, counters } = this.#parts;
    if (status >= 200) return this.#delete(() => incomingKey(message));
    const key = isRequest ? outgoingKey(message) : incomingKey(message);
    if (this.#own.has(key)) return;
    const ending = isRequest ? cancelOf(message) : rejectionOf(withoutEarlyTag(message));
    if (ending === undefined) return;
    if (ending.length > recoveryLimits.dialogBytesMax)
      return counters.count('recovery_limits', 'dialog');
    this.#own.set(key, true);
    this.#table.set(hashedShardOf(self), `${self} ${key}`, [self, epoch, ending]);
  }

  /** Sees the final response to an INVITE of the local module, or its ACK. */
  responded(message: SipMessage): void {
    this.#delete(() => outgoingKey(message));
  }

  /** Ends a leg whose CANCEL or answer has failed over to another module, because its process would ring on after a pause. */
  endMissed(keyOf: () => string): void {
    if (this.#watches.size === 0) return;
    const key = keyOf();
    for (const { peer, epoch } of this.#watches.values()) {
      const ending = this.#table.get(hashedShardOf(peer), `${peer} ${key}`)?.[2];
      if (ending === undefined || this.#parts.presence.ofProcess(peer, epoch) !== 'declared-dead')
        continue;
      this.#parts.ended.end(peer, key, ending);
      this.#table.deleteKnown(hashedShardOf(peer), `${peer} ${key}`);
    }
  }

  #delete(keyOf: () => string): void {
    const { self } = this.#parts;
    if (this.#own.size === 0) return;
    const key = keyOf();
    if (this.#own.delete(key)) this.#table.delete(hashedShardOf(self), `${self} ${key}`);
  }

  #watchOf([peer, epoch]: RingingLeg): Watch | undefined {
    const { self, clock } = this.#parts;
    if (peer === self && epoch === this.#parts.epoch) return undefined;
    const name = `${peer} ${epoch}`;
    const watch = this.#watches.get(name) ?? { peer, epoch, keys: new Set(), deadAtMs: undefined };
    this.#watches.set(name, watch);
    this.#timer.noLaterThan(clock.now() + recoveryLimits.legCheckMs);
    return watch;
  }

  #checkAll(): void {
    for (const [name, watch] of this.#watches) {
      if (watch.keys.size === 0) this.#watches.delete(name);
      else this.#check(watch);
    }
    if (this.#watches.size > 0)
      this.#timer.noLaterThan(this.#parts.clock.now() + recoveryLimits.legCheckMs);
  }

  #check(watch: Watch): void {
    const { tables, clock, presence } = this.#parts;
    const [fate, nowMs] = [presence.ofProcess(watch.peer, watch.epoch), clock.now()];
    watch.deadAtMs = fate === 'alive' || fate === 'exiting' ? undefined : (watch.deadAtMs ?? nowMs);
    const deadMs = nowMs - (watch.deadAtMs ?? nowMs);
    // A process whose link port is still open is only paused, and can answer its calls when it resumes.
    const mayResume = (): boolean =>
      deadMs < recoveryLimits.legSilenceMs || presence.absent.isPaused(watch.peer);
    if (fate === 'alive' || (fate === 'declared-dead' && mayResume())) return;
    if (tables.owns(hashedShardOf(watch.peer)))
      this.#end(watch, deadMs >= recoveryLimits.legRejectionMs);
  }

  #end({ peer, keys }: Watch, endsIncoming: boolean): void {
    const shard = hashedShardOf(peer);
    let left: number = recoveryLimits.callsPerCheck;
    for (const key of keys) {
      const ending = this.#table.get(shard, key)?.[2];
      if (ending === undefined || !(endsIncoming || ending.startsWith('CANCEL'))) continue;
      this.#parts.ended.end(peer, key.slice(peer.length + 1), ending);
      this.#table.deleteKnown(shard, key);
      if (--left === 0) return;
    }
  }
}

/**
 * Removes the To tag of an early dialog, so that the 500 gets its own. A module that is only cut off would otherwise take the ACK
 * of the 500 for that of its 200. A 100 has only the tag of a re-INVITE, which the 500 must keep (RFC 3261 section 8.2.6.2).
 */
function withoutEarlyTag(provisional: SipMessage): SipMessage {
  if (provisional.status === 100) return provisional;
  const [edits, line] = [new Edits(provisional), provisional.line(HeaderId.to)];
  const to = withTag(provisional.first(HeaderId.to));
  edits.replace(provisional.valueStart(line), provisional.valueEnd(line), to);
  return messageOf(edits.toBuffer());
}
