import { sessionLimits } from './limits.ts';
import type { ReplicationItem, ReplicationReply } from './messages.ts';
import type { SessionPorts } from './ports.ts';
import type { SessionRecord } from './record.ts';
import type { Replica } from './replicas.ts';

/** The replication update for one session, with the local state that is updated when the reply arrives. */
export interface Item {
  readonly record: SessionRecord;
  readonly replica: Replica;
  readonly update: ReplicationItem;
}

/** The callbacks of a {@link ReplicationQueue}. */
export interface ReplicationQueueEvents {
  /** Builds the current update for a session, or returns undefined if none is needed any more. */
  itemOf(record: SessionRecord, queue: ReplicationQueue): Item | undefined;
  answered(queue: ReplicationQueue, item: Item, answer: ReplicationReply | undefined): void;
  /**
   * Called when replication starts or stops skipping the receiving instance as unresponsive.
   * @param concerned The sessions that were waiting for the instance.
   */
  changed(queue: ReplicationQueue, concerned: Iterable<SessionRecord>): void;
}

/**
 * The queue of updates for one other instance. Only a few messages are in flight at a time. An update is built when it
 * is sent, so all changes to a session in the meantime are coalesced.
 *
 * While the instance is skipped, the queue takes only the sessions for which a caller waits. The scanner supplies the
 * others in batches once the instance responds again, because a long backlog would delay every new write.
 */
export class ReplicationQueue {
  /** The name of the receiving instance. */
  readonly name: string;
  /** Whether that instance has rejected a replica since the last probe, so that the rejected ones need not be sent again. */
  isFull = false;
  readonly #ports: Pick<SessionPorts, 'after' | 'send'>;
  readonly #events: ReplicationQueueEvents;
  readonly #waiting = new Set<SessionRecord>();
  #inFlight = 0;
  #isSkipped = false;

  constructor(
    name: string,
    ports: Pick<SessionPorts, 'after' | 'send'>,
    events: ReplicationQueueEvents,
  ) {
    this.name = name;
    this.#ports = ports;
    this.#events = events;
  }

  /**
   * Whether replication skips the receiving instance because it is unresponsive. Other instances store its
   * replicas until it responds again.
   */
  get isSkipped(): boolean {
    return this.#isSkipped;
  }

  get isBehind(): boolean {
    return this.#waiting.size > 0 && !this.#isSkipped;
  }

  add(record: SessionRecord): void {
    const isAwaited = (record.primary?.waits.length ?? 0) > 0;
    // The scan cannot supply a tombstone later, because only a limited number of them are kept.
    if (!this.#isSkipped || isAwaited || record.role.kind === 'tombstone')
      this.#waiting.add(record);
  }

  /** Sends queued updates up to the limit of messages in flight. */
  flush(): void {
    while (this.isBehind && this.#inFlight < sessionLimits.messagesMax) {
      const items = this.#nextItems();
      if (items.length > 0) this.#send(items);
    }
  }

  /**
   * Sends an empty message to an instance that is being skipped as unresponsive, to find out whether it
   * responds again.
   */
  probe(): void {
    this.isFull = false;
    if (this.#isSkipped && this.#inFlight === 0) this.#send([]);
  }

  #skip(concerned: readonly SessionRecord[] = []): void {
    if (this.#isSkipped) return;
    this.#isSkipped = true;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    this.#events.changed(this, [...concerned, ...waiting]);
  }

  #nextItems(): Item[] {
    const { messageCharactersMax, messageSessionsMax } = sessionLimits;
    const items: Item[] = [];
    let characters = 0;
    for (const record of this.#waiting) {
      if (characters >= messageCharactersMax || items.length === messageSessionsMax) break;
      this.#waiting.delete(record);
      const item = this.#events.itemOf(record, this);
      if (item === undefined) continue;
      items.push(item);
      for (const [name, , text] of item.update.entries)
        characters += name.length + (text?.length ?? 0);
    }
    return items;
  }

  #send(items: readonly Item[]): void {
    this.#inFlight++;
    const cancel = this.#ports.after(sessionLimits.keptMs, () =>
      this.#skip(items.map(({ record }) => record)),
    );
    const updates = items.map(({ update }) => update);
    this.#ports.send(this.name, updates, (answers) => {
      cancel();
      this.#inFlight--;
      if (answers === undefined) this.#skip();
      else this.#markResponsive();
      items.forEach((item, at) => this.#events.answered(this, item, answers?.[at]));
      this.flush();
    });
  }

  #markResponsive(): void {
    if (!this.#isSkipped) return;
    this.#isSkipped = false;
    this.#events.changed(this, []);
  }
}
