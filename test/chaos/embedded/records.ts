import type { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { describeHop, type Hop } from '../../../src/testing/trace.ts';
import type { AlarmPlan, Entry, Order } from './ledger.ts';
import type { LedgerWorkload, Operation } from './workload.ts';

/** An alarm, from its first run to the end of its last. Its status is 200 if it must have appended to its list. */
export interface AlarmOperation extends Operation {
  readonly plan: AlarmPlan;
  readonly setter: Operation;
  readonly deleter: Operation | undefined;
}

/** Relates the requests and calls of a finished workload to their messages, and to the steps of the module. */
export class Records {
  readonly workload: LedgerWorkload;
  /** The messages that clients have sent on a connection to a peer that was shutting down. */
  readonly toStoppingPeer = new Set<Hop>();
  readonly #journal: readonly Entry[];
  readonly #hops: readonly Hop[];
  /** The steps by the ID of their operation, or by their leg if they have none. */
  readonly #index = new Map<string, Entry[]>();
  #indexedCount = 0;

  constructor(
    workload: LedgerWorkload,
    journal: readonly Entry[],
    cluster: SimulatedCluster<unknown>,
  ) {
    this.workload = workload;
    this.#journal = journal;
    this.#hops = cluster.trace.hops;
    cluster.trace.onHop = (hop) => {
      const life = isOnConnection(hop) ? cluster.peers.get(receiverOf(hop))?.core.life : undefined;
      if (life?.isStopping === true) this.toStoppingPeer.add(hop);
    };
  }

  get alarms(): AlarmOperation[] {
    const { appends } = this.workload;
    const deleters = new Map(appends.map((it) => [it.deletes, it]));
    return appends.flatMap((it) =>
      it.sets ? this.#alarmOf(it, it.sets, deleters.get(it.sets)) : [],
    );
  }

  /** Everything that appends to a list. */
  get writes(): Operation[] {
    return [...this.workload.appends, ...this.alarms];
  }

  #alarmOf(setter: Operation, plan: AlarmPlan, deleter: Operation | undefined): AlarmOperation {
    const entries = this.entriesOf(plan);
    const hasWritten = entries.some(({ event }) => event === 'wrote');
    return {
      id: plan.id,
      key: setter.key,
      action: 'alarm',
      beforeMs: plan.beforeMs,
      afterMs: 0,
      fromMs: entries[0]?.atMs ?? plan.dueMs,
      // The journal rounds its times down.
      toMs: (entries.at(-1)?.atMs ?? plan.dueMs) + 1,
      status: hasWritten && deleter === undefined ? 200 : undefined,
      plan,
      setter,
      deleter,
    };
  }

  lastListOf(key: string): Set<string> {
    const read = this.workload.reads.findLast((it) => it.key === key && it.status === 200);
    return new Set(read?.body!.split(','));
  }

  /** Returns the latest call of `resumed` for the session of a step. */
  resumptionBefore(step: Entry): Entry | undefined {
    return this.#journal
      .slice(0, this.#journal.indexOf(step))
      .findLast(({ event, session }) => event === 'resumed' && session === step.session);
  }

  entriesOf({ id }: Pick<Order, 'id'>, event?: Entry['event']): Entry[] {
    for (; this.#indexedCount < this.#journal.length; this.#indexedCount++) {
      const entry = this.#journal[this.#indexedCount]!;
      const name = entry.id ?? entry.leg;
      if (name !== undefined) this.#index.set(name, [...(this.#index.get(name) ?? []), entry]);
    }
    const own = this.#index.get(id) ?? [];
    const legs = new Set(own.flatMap(({ leg }) => leg ?? []));
    const ofLegs = [...legs].flatMap((leg) => this.#index.get(leg) ?? []);
    return [...own, ...ofLegs].filter((it) => it.event === (event ?? it.event));
  }

  /** Returns the hops of a request, or of all legs of a call. */
  hopsOf({ id, callee }: Order): Hop[] {
    const user = callee?.replace(/@.*/u, '@');
    const isOwn = ({ message, subject }: Hop): boolean =>
      message === undefined
        ? subject.includes(` /${id}?`)
        : message.isRequest &&
          (message.bytes.includes(`"${id}"`) ||
            (user !== undefined && message.requestUri.startsWith(user)));
    const subjects = new Set(this.#hops.filter(isOwn).map(({ subject }) => subject));
    return this.#hops.filter(({ subject }) => subjects.has(subject));
  }

  /** Describes a request or call with its messages, or everything that happened to a routing key without them. */
  describe(idOrKey: string): string {
    const { calls, reads } = this.workload;
    const operations = [...this.writes, ...calls, ...reads].filter(
      ({ id, key }) => id === idOrKey || key === idOrKey,
    );
    const entries = operations.flatMap((it) => this.entriesOf(it));
    const sessions = new Set(entries.map(({ session }) => session));
    entries.push(
      ...this.#journal.filter(
        (it) => it.id === undefined && it.session && sessions.has(it.session),
      ),
    );
    const line = (atMs: number, ...words: (string | number | undefined)[]): string =>
      `${atMs.toFixed(1).padStart(9)} ${words.filter((it) => it !== undefined).join(' ')}`;
    return [
      ...operations
        .filter(({ action }) => action !== 'alarm')
        .flatMap((it) => [
          line(it.fromMs, 'client      sends', describeOperation(it)),
          line(it.toMs, 'client      gets', it.status, 'for', it.id),
        ]),
      ...operations
        .filter(({ id }) => id === idOrKey)
        .flatMap((it) => this.hopsOf(it).map(describeHop)),
      ...entries.map((it) =>
        line(it.atMs, 'module     ', it.instance, it.event, it.id, it.leg, it.details),
      ),
    ]
      .toSorted((one, other) => parseFloat(one) - parseFloat(other))
      .join('\n');
  }
}

export function receiverOf({ to }: Hop): string {
  return to.split(' ')[0]!;
}

export function isOnConnection({ to }: Hop): boolean {
  return to.endsWith('(TCP)');
}

export function describeOperation({
  id,
  action,
  key,
  via,
  ingress,
  fromMs,
  beforeMs,
  afterMs,
}: Operation): string {
  if (action === 'alarm') return `${id} (alarm of ${key}, at ${fromMs} ms, awaits ${beforeMs} ms)`;
  const path = ingress === undefined ? 'SIP' : `HTTP at ${ingress}${via ? ` via ${via}` : ''}`;
  return `${id} (${action} ${key}, ${path}, at ${Math.round(fromMs)} ms, awaits ${beforeMs}+${afterMs} ms)`;
}
