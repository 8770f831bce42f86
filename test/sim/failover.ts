import { inspect } from 'node:util';
import { seededRandom } from '../../src/testing/seeded-random.ts';
import type { Death } from '../../src/testing/simulated-cluster.ts';
import type { ClientTransport } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Behaviour, Call, Dialog, StrictAgent } from './site/strict-agent.ts';

/** One call whose first target fails. The seed chooses the remaining properties of the site. */
export interface Scenario {
  readonly direction: 'incoming' | 'outgoing';
  readonly outside: ClientTransport;
  readonly inside: 'UDP' | 'TCP';
  readonly servers: 'sidecar' | 'remote';
  readonly firstTarget: '503' | 'silent' | 'late' | 'refusing' | 'healthy';
  readonly ending: 'answer' | 'cancel' | 'cancel-elsewhere';
  readonly seed: number;
}

export type Fault =
  | { readonly kind: 'none' }
  | { readonly kind: 'loss'; readonly datagram: number }
  | {
      readonly kind: 'kill';
      readonly peer: string;
      readonly death: Death;
      readonly afterHops: number;
    };

/** The time that lets every transaction end: two timeouts of 32 s, and the failover before them. */
const settleMs = 75_000;
/** The time after which a caller gives up a call that is not answered. */
const patienceMs = 20_000;

/** Plays a scenario with one fault, and checks the invariants that `failover.test.ts` states. */
export class FailoverRun {
  readonly violations: string[] = [];
  readonly #scenario: Scenario;
  readonly #fault: Fault;
  readonly #options: SiteOptions;
  readonly #site: Site;
  readonly #caller: StrictAgent;
  readonly #callees: readonly StrictAgent[];
  readonly #call: Call;
  /** The lengths of the trace after each event that sent a message. */
  readonly #steps: number[] = [];

  constructor(scenario: Scenario, fault: Fault) {
    const { direction, outside, inside, servers, firstTarget, ending, seed } = scenario;
    const random = seededRandom(seed);
    const pick = <T>(...values: T[]): T => values[Math.floor(random() * values.length)]!;
    this.#scenario = scenario;
    this.#fault = fault;
    this.#options = {
      seed,
      peers: 3,
      remoteServers: servers === 'remote' ? 3 : 0,
      serverTransport: inside,
      publicSpread: pick('floating', 'random'),
      serverSpread: ending === 'cancel' ? pick('fixed', 'floating') : pick('floating', 'random'),
    };
    const site = (this.#site = new Site(this.#options));
    if (fault.kind === 'loss') site.wire.lostDatagram = fault.datagram;
    if (direction === 'incoming') {
      this.#caller = site.client('phone', outside);
      this.#callees = [...site.servers.values()];
    } else {
      this.#caller = pick(...site.servers.values());
      const first = firstTarget === 'refusing' ? undefined : 'first';
      this.#callees = site.carrier('carrier.example', outside, [first, 'second']);
    }
    this.#instruct({
      omitsTrying: pick(false, true),
      ...(ending === 'answer' && { ringMs: pick(50, 1_500) }),
    });
    const domain =
      direction === 'incoming'
        ? 'example.com'
        : `carrier.example;transport=${outside.toLowerCase()}`;
    this.#call = this.#caller.call(`sip:callee@${domain}`);
    site.cluster.clock.after(ending === 'answer' ? patienceMs : pick(0, 1_000, 2_500, 6_000), () =>
      this.#cancel(),
    );
    this.#play();
  }

  /** Every single fault that can hit this run: the loss of each datagram, and the death of each peer at each step. */
  get faults(): Fault[] {
    const { wire, cluster } = this.#site;
    const losses = Array.from({ length: wire.datagramCount }, (_, datagram): Fault => ({
      kind: 'loss',
      datagram,
    }));
    const kills = this.#steps.flatMap((afterHops) =>
      [...cluster.peers.keys()].flatMap((peer) =>
        (['process', 'host'] as const).map((death): Fault => ({
          kind: 'kill',
          peer,
          death,
          afterHops,
        })),
      ),
    );
    return [...losses, ...kills];
  }

  get report(): string {
    const facts = [this.#scenario, this.#fault, this.#options].map((each) => JSON.stringify(each));
    return [...this.violations, ...facts, this.#site.cluster.trace.ofCall(this.#call.callId)].join(
      '\n',
    );
  }

  /** Makes the first target fail. Among the servers, that is whichever receives the call first. */
  #instruct(healthy: Behaviour): void {
    const { direction, firstTarget } = this.#scenario;
    const failing: Behaviour = {
      503: { ...healthy, rejection: 503 },
      silent: { isSilent: true },
      late: { ...healthy, omitsTrying: true, delayMs: 3_000 },
      refusing: healthy,
      healthy,
    }[firstTarget];
    let first = direction === 'outgoing' ? this.#callees[0] : undefined;
    for (const callee of this.#callees) {
      callee.behaviour = () => ((first ??= callee) === callee ? failing : healthy);
    }
  }

  #cancel(): void {
    if (!this.#caller.isRunning) return;
    this.#call.cancel(() => {
      if (this.#scenario.ending !== 'cancel-elsewhere') return;
      this.#site.moveAddresses();
      this.#caller.transactions.pool.clear();
    });
  }

  #play(): void {
    this.#run(settleMs);
    this.#checkSetup();
    for (const dialog of this.#call.dialogs.values()) dialog.hangUp();
    this.#run(settleMs / 2);
    this.#checkEnd();
  }

  #run(durationMs: number): void {
    const { clock, trace } = this.#site.cluster;
    const fault = this.#fault;
    const endMs = clock.nowMs + durationMs;
    do {
      const { length } = trace.hops;
      if (length === this.#steps.at(-1)) continue;
      this.#steps.push(length);
      if (fault.kind === 'kill' && length === fault.afterHops)
        this.#site.kill(fault.peer, fault.death);
    } while (clock.step(endMs));
  }

  /** Returns the callees that are alive and have the call in a given state. */
  #calleesIn(state: Dialog['state']): string[] {
    return this.#callees
      .filter(({ isRunning }) => isRunning)
      .flatMap(({ name, received }) => received.filter((it) => it.state === state).map(() => name));
  }

  #expect(holds: boolean, violation: string): void {
    if (!holds) this.violations.push(violation);
  }

  #checkSetup(): void {
    const { status, dialogs, response } = this.#call;
    const established = this.#calleesIn('established');
    this.#expect(established.length <= 1, 'the call is established at two callees');
    this.#expect(response?.first('retry-after') !== '60', 'the caller received a Retry-After');
    if (this.#fault.kind === 'kill') return;
    const isAnswered = this.#scenario.ending === 'answer';
    this.#expect(dialogs.size <= 1, 'the caller received two answers');
    // A cancelled call does not fail over, so the caller gets a 503 that was delayed beyond the CANCEL.
    const isOvertaken = !isAnswered && status === 503 && this.#fault.kind === 'loss';
    this.#expect(
      isOvertaken || status === (isAnswered ? 200 : 487),
      `the call ended with ${status}`,
    );
    this.#expect(
      established.length === (isAnswered ? 1 : 0),
      'the callees disagree with the caller',
    );
  }

  #checkEnd(): void {
    for (const { name, defects } of this.#site.cluster.peers.values()) {
      this.#expect(defects.length === 0, `${name} threw ${inspect(defects)}`);
    }
    if (this.#caller.isRunning)
      this.#expect(this.#call.status !== undefined, 'the caller still waits');
    for (const name of this.#calleesIn('ringing'))
      this.#expect(this.#mayRing(name), `${name} is left ringing`);
    if (this.#fault.kind === 'kill') return;
    this.#expect(this.#calleesIn('established').length === 0, 'a callee is left in the call');
    for (const { byeStatus } of this.#call.dialogs.values()) {
      this.#expect(byeStatus === 200, `the BYE ended with ${byeStatus}`);
    }
  }

  /** Whether a callee is a late target that the dead peer had given up, or whose responses all went to that peer. */
  #isForgotten(callee: string, dead: string): boolean {
    if (callee !== 'first' || this.#scenario.firstTarget !== 'late') return false;
    const { hops } = this.#site.cluster.trace;
    const isGivenUp = hops.some(({ from, to }) => from === dead && to.startsWith('second '));
    const isUnheard = hops.every(({ from, fate }) => from !== callee || fate === 'lost');
    return isGivenUp || (isUnheard && this.#scenario.outside !== 'UDP');
  }

  /** Whether the dead peer failed the call over, and its host died before the report of that had left it. */
  #isMoveUnreported(dead: string): boolean {
    const sent = this.#site.cluster.trace.hops.filter(({ from }) => from === dead);
    const at = sent.findLastIndex(({ leg, message }) => leg === 'link' && message === undefined);
    const isReportLost = this.#scenario.firstTarget === '503' && sent[at]?.fate === 'lost';
    return isReportLost && sent.slice(at).some(({ message }) => message?.method === 'INVITE');
  }

  /** Whether no peer that is alive could learn that the caller has gone. */
  #mayRing(callee: string): boolean {
    if (this.#fault.kind !== 'kill') return false;
    const { peer } = this.#fault;
    if (!this.#caller.isRunning || this.#isForgotten(callee, peer)) return true;
    if (this.#isMoveUnreported(peer)) return true;
    const isCancelReceived = this.#site.cluster.trace.hops.some(
      ({ from, to, message, fate }) =>
        from === this.#caller.name &&
        message?.method === 'CANCEL' &&
        fate === 'arrived' &&
        !to.startsWith(`${peer} `),
    );
    return !isCancelReceived && this.#call.response === undefined;
  }
}

/** Returns the scenarios for one direction and one pair of transports. */
export function scenariosOf(
  pair: Pick<Scenario, 'direction' | 'outside' | 'inside'>,
  seed: number,
): Scenario[] {
  const failures =
    pair.direction === 'incoming'
      ? (['503', 'healthy'] as const)
      : (['503', 'silent', 'late', 'refusing', 'healthy'] as const);
  const random = seededRandom(
    seed + pair.outside.charCodeAt(1) * 1_000 + pair.inside.charCodeAt(0) * 100_000,
  );
  return failures.flatMap((firstTarget) =>
    (['sidecar', 'remote'] as const).flatMap((servers) =>
      (['answer', 'cancel', 'cancel-elsewhere'] as const)
        // A sidecar server sends only to its own peer.
        .filter(
          (ending) =>
            ending !== 'cancel-elsewhere' || servers === 'remote' || pair.direction === 'incoming',
        )
        .map((ending) => ({
          ...pair,
          firstTarget,
          servers,
          ending,
          seed: Math.floor(random() * 1e9),
        })),
    ),
  );
}
