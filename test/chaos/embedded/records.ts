import type { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { describeHop, type Hop } from '../../../src/testing/trace.ts';
import type { Entry, Order } from './ledger.ts';
import type { LedgerWorkload, Operation } from './workload.ts';

/** Relates the requests and calls of a finished workload to their messages, and to the steps of the module. */
export class Records {
  readonly workload: LedgerWorkload;
  /** The messages that clients have sent on a connection to a peer that was shutting down. */
  readonly toStoppingPeer = new Set<Hop>();
  readonly #journal: readonly Entry[];
  readonly #hops: readonly Hop[];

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

  entriesOf({ id }: Order, event?: Entry['event']): Entry[] {
    const legs = this.#journal.filter((it) => it.id === id).flatMap(({ leg }) => leg ?? []);
    return this.#journal.filter(
      (it) => (it.id === id || legs.includes(it.leg!)) && it.event === (event ?? it.event),
    );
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
    const { appends, calls, reads } = this.workload;
    const operations = [...appends, ...calls, ...reads].filter(
      ({ id, key }) => id === idOrKey || key === idOrKey,
    );
    const entries = operations.flatMap((it) => this.entriesOf(it));
    const sessions = new Set(entries.map(({ session }) => session));
    entries.push(
      ...this.#journal.filter((it) => it.event === 'resumed' && sessions.has(it.session)),
    );
    const line = (atMs: number, ...words: (string | number | undefined)[]): string =>
      `${atMs.toFixed(1).padStart(9)} ${words.filter((it) => it !== undefined).join(' ')}`;
    return [
      ...operations.flatMap((it) => [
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
  ingress,
  fromMs,
  beforeMs,
  afterMs,
}: Operation): string {
  const path = ingress === undefined ? 'SIP' : `HTTP at ${ingress}`;
  return `${id} (${action} ${key}, ${path}, at ${Math.round(fromMs)} ms, awaits ${beforeMs}+${afterMs} ms)`;
}
