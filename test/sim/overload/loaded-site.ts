import type { Rules } from '../../../src/protocol/dcr/index.ts';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import { Site, type Spread } from '../site/site.ts';
import type { Behaviour, Call, StrictAgent } from '../site/strict-agent.ts';
import type { TextMessage } from '../site/text-message.ts';

/** The shape of a cluster and the capacity of its servers. */
export interface Layout {
  readonly peers: number;
  /** The number of remote servers. With 0, each peer has a sidecar server. */
  readonly remoteServers: number;
  /** The calls that one server can complete in a second. */
  readonly callsPerSecond: number;
  /** By default, all datagrams of a phone enter at one peer, as behind a load balancer that hashes flows. */
  readonly spread?: Spread;
  /** The transport of the phones and the servers. Default: UDP. */
  readonly transport?: 'UDP' | 'TCP';
  /** The number of phones. By default there are as many as peers. */
  readonly phones?: number;
  readonly config?: ConfigKeys;
}

export interface ServerModel {
  /** The factor by which the server is slower than the layout says. */
  readonly slowdown?: number;
  /** The server rejects an INVITE with 503, at little cost, if it has waited for longer than this. */
  readonly rejectsAboveMs?: number;
  /** Changes that rejection, which by default follows 100 Trying and has a Retry-After. */
  readonly rejectsWith?: Behaviour;
  /** By default, the server sends 100 Trying and answers at once. */
  readonly behaviour?: (request: TextMessage, server: string) => Behaviour;
}

/** One call as its caller experiences it, including the INVITE that follows a challenge. */
export interface Attempt {
  readonly startMs: number;
  call: Call;
  /** The first challenge that the caller has answered. */
  challenge?: TextMessage;
  /** The time from the first INVITE to the final response. */
  setupMs: number;
}

export interface Registration {
  status?: number;
  retryAfter?: string | undefined;
}

/** The shares of the work for one call. An ACK, a retransmission and a rejection each cost `other`. */
const work: Readonly<Record<string, number>> = { INVITE: 0.6, BYE: 0.3, REGISTER: 0.3 };
const otherWork = 0.1;
/** The work that fits into a server's queue, in calls. This is about 256 requests. */
const queuedCallsMax = 100;
const holdMs = 1_000;

/** A simulated site whose servers have a limited capacity, and whose callers arrive at random (a Poisson process). */
export class LoadedSite {
  readonly site: Site;
  readonly phones: readonly StrictAgent[];
  readonly attempts: Attempt[] = [];
  readonly registrations: Registration[] = [];
  /** The calls that all servers together can complete in a second. */
  readonly capacity: number;
  /** The number of challenges that a caller answers in one call. */
  challengesMax = 1;
  readonly #layout: Layout;

  constructor(layout: Layout, rules?: Rules, run = 0) {
    this.#layout = layout;
    this.site = new Site({
      seed: Number(process.env['SAILRING_SEED'] ?? 1) + run,
      peers: layout.peers,
      remoteServers: layout.remoteServers,
      serverTransport: layout.transport ?? 'UDP',
      publicSpread: layout.spread ?? 'by-source',
      serverSpread: 'fixed',
      ...(rules && { rules }),
      ...(layout.config && { config: layout.config }),
    });
    this.capacity = this.site.servers.size * layout.callsPerSecond;
    this.phones = Array.from({ length: layout.phones ?? layout.peers }, (_, at) =>
      this.site.client(`phone${at}`, layout.transport ?? 'UDP'),
    );
    this.setServers({});
  }

  get nowMs(): number {
    return this.site.cluster.clock.nowMs;
  }

  /** Changes how the first `count` servers work; by default, all of them. */
  setServers(model: ServerModel, count = Infinity): void {
    const { slowdown = 1, rejectsAboveMs = Infinity, behaviour = () => ({ ringMs: 0 }) } = model;
    for (const server of [...this.site.servers.values()].slice(0, count)) {
      const seen = new Set<string>();
      const rejected = new Set<string>();
      const weigh = (request: TextMessage, waitMs: number): number => {
        const callId = request.first('call-id');
        const id = `${callId} ${request.first('cseq')}`;
        if (seen.has(id)) return otherWork;
        seen.add(id);
        if (request.method !== 'INVITE') return work[request.method] ?? otherWork;
        if (waitMs > rejectsAboveMs) rejected.add(callId);
        const isRejected = rejected.has(callId) || 'rejection' in behaviour(request, server.name);
        return isRejected ? otherWork : work['INVITE']!;
      };
      const serviceMs = (1_000 * slowdown) / this.#layout.callsPerSecond;
      server.capacity = { serviceMs, queuedMax: queuedCallsMax, weigh };
      server.behaviour = (callId, request) =>
        rejected.has(callId)
          ? { rejection: 503, ...model.rejectsWith }
          : behaviour(request, server.name);
    }
  }

  /**
   * Schedules calls from now on. The returned list fills while {@link run} advances the time.
   * @param load the rate of calls as a multiple of the capacity
   * @param uri the callee; by default each call has its own
   */
  offerCalls(load: number, durationMs: number, uri?: string): Attempt[] {
    const attempts: Attempt[] = [];
    this.#arrive(load * this.capacity, durationMs, (phone) => {
      const callee = uri ?? `sip:user${this.attempts.length}@example.com`;
      const attempt = { startMs: this.nowMs, call: phone.call(callee), setupMs: Infinity };
      this.#follow(attempt, phone, callee);
      attempts.push(attempt);
      this.attempts.push(attempt);
    });
    return attempts;
  }

  /** Schedules REGISTERs whose work is `load` times the capacity. */
  offerRegistrations(load: number, durationMs: number): void {
    this.#arrive((load * this.capacity) / work['REGISTER']!, durationMs, (phone) => {
      const registration: Registration = {};
      phone.register(`user${this.registrations.push(registration)}`, (status, response) => {
        Object.assign(registration, { status, retryAfter: response?.all('retry-after')[0] });
      });
    });
  }

  run(durationMs: number): void {
    const { clock, trace } = this.site.cluster;
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 100) {
      clock.run(Math.min(100, leftMs));
      // The trace of so many calls would cost more garbage collection than the simulation costs otherwise.
      trace.hops.length = 0;
    }
  }

  /** Overloads some peers for a moment. They then serve everything again, but announce overload for the hold time. */
  announceOverload(peers: readonly string[]): void {
    for (const isOverloaded of [true, false]) {
      for (const name of peers) this.site.cluster.peer(name).load.isOverloaded = isOverloaded;
      this.run(1_000);
    }
  }

  /** Returns the sum of a counter over all peers. */
  count(name: string, reason: string): number {
    return this.site.cluster.running.reduce(
      (sum, { counters }) => sum + counters.get(name, reason),
      0,
    );
  }

  /** Lets all calls end, and returns what must never happen under any load. */
  finish(): {
    lostByes: number;
    ringingTwice: number;
    rejectedButRang: number;
    defects: unknown[];
  } {
    this.run(40_000);
    const dialogs = this.attempts.flatMap(({ call }) => [...call.dialogs.values()]);
    const rang = [...this.site.servers.values()].flatMap(({ received }) =>
      received.filter(({ endedBy }) => endedBy !== 'rejection').map(({ callId }) => callId),
    );
    const rangOnce = new Set(rang);
    return {
      lostByes: dialogs.filter(({ byeStatus }) => byeStatus !== 200).length,
      ringingTwice: rang.length - rangOnce.size,
      rejectedButRang: this.attempts.filter(
        ({ call }) => call.status === 503 && rangOnce.has(call.callId),
      ).length,
      defects: this.site.cluster.running.flatMap(({ defects }) => defects),
    };
  }

  #follow(attempt: Attempt, phone: StrictAgent, callee: string): void {
    const { call } = attempt;
    call.onFinal = () => {
      if (call.status === 401 && call.response!.cseq <= this.challengesMax) {
        attempt.challenge ??= call.response!;
        attempt.call = phone.call(callee, call.response);
        return this.#follow(attempt, phone, callee);
      }
      attempt.setupMs = this.nowMs - attempt.startMs;
      for (const dialog of call.dialogs.values()) {
        this.site.cluster.clock.after(holdMs, () => dialog.hangUp());
      }
    };
  }

  #arrive(perSecond: number, durationMs: number, begin: (phone: StrictAgent) => void): void {
    const { clock, random } = this.site.cluster;
    const endMs = clock.nowMs + durationMs;
    const next = (): void => {
      const atMs = clock.nowMs - (1_000 * Math.log(1 - random())) / perSecond;
      if (atMs >= endMs) return;
      clock.at(atMs, () => {
        begin(this.phones[Math.floor(random() * this.phones.length)]!);
        next();
      });
    };
    next();
  }
}
