import type { CreateApplication, Session } from '../../src/sessions/module/interface.ts';
import { dialogName, type DialogState } from '../../src/protocol/sip/index.ts';
import type { OutgoingCall } from '../../src/testing/call.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { phoneMedia } from '../../src/testing/phone.ts';
import type { Weather } from '../../src/testing/network.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import type { UserAgent } from '../../src/testing/user-agent.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';

/** What the called does: the user part of its URI. */
const plots = ['answer', 'answer', 'answer', 'answer', 'ring', 'busy'] as const;

const foulWeather: Weather = {
  loss: 0.05,
  duplicates: 0.05,
  latencyMsMin: 1,
  latencyMsMax: 60,
};

/** Time in which calls begin and things befall the cluster. */
const busyMs = 12_000;
/** Gossip is sure of a death by then. */
const noticedMsMax = 3_000;
/** All timers of SIP have run out after this, and nothing is remembered of what has ended. */
const quietMs = 120_000;

/** The module ends some calls after so long. */
const limitMs = 4_000;

function limit(session: Session): void {
  const leftMs = Number(session.get('endsAtMs')) - Date.now();
  setTimeout(() => {
    for (const dialog of session.dialogs) void dialog.end();
  }, leftMs);
}

/** Longest way over a link. */
const linkMsMax = 2;

/** An instance was told that a dialog is over. */
interface Told {
  readonly instance: string;
  readonly atMs: number;
}

/** One call through the module: two dialogs that it has connected. */
interface Story {
  readonly plot: (typeof plots)[number];
  readonly caller: UserAgent;
  readonly callee: UserAgent;
  readonly call: OutgoingCall;
  /** What the called's BYE was answered. */
  readonly byes: number[];
  /** Instance that has connected the two. */
  instance?: string;
}

export interface SessionsResult {
  readonly description: string;
  readonly faults: readonly string[];
  /** Calls whose caller got a 2xx, and how many of them were under way when their instance went. */
  readonly confirmed: number;
  readonly orphaned: number;
  /** Calls that an instance took with it while they rang. */
  readonly lost: number;
  /** Calls that did not end well on both sides. */
  readonly wronged: number;
}

export interface SessionsOptions {
  /** A fault on purpose: copies are acknowledged, and nobody keeps them. */
  readonly isForgetful?: boolean;
  /**
   * What befalls the cluster instead of deaths: one instance does nothing for half a minute, or two sides do not reach each
   * other for a minute, and requests of each call come to both.
   */
  readonly disturbance?: 'stand-still' | 'partition';
}

/** One random run: calls through a B2BUA, while peers come and go and die between any two hops. */
export async function runSessions(
  seed: number,
  options: SessionsOptions = {},
): Promise<SessionsResult> {
  return new SessionsRun(seed, options).run();
}

class SessionsRun {
  readonly #cluster: SimulatedCluster<HostedModule>;
  readonly #time: VirtualTime;
  readonly #options: SessionsOptions;
  readonly #stories: Story[] = [];
  /** Who was told of the end of a dialog, by its name. */
  readonly #ended = new Map<string, readonly Told[]>();
  readonly #gone = new Map<string, number>();
  #orphaned = 0;
  #wronged = 0;
  readonly #log: string[] = [];
  readonly #faults: string[] = [];

  constructor(seed: number, options: SessionsOptions) {
    const log = (instance: string, level: string, text: string): void => {
      if (level === 'error') this.#faults.push(`${instance}: ${text}`);
    };
    const size = { peers: 3 + (seed % 3), gossipDelayMsMax: [50, 200, 1_000][seed % 3]! };
    this.#options = options;
    // Whoever sends all of a phone to a peer that does nothing is no sprayer.
    const isSticky = seed % 4 === 0 && options.disturbance === undefined;
    this.#cluster = new SimulatedCluster(
      { config: moduleConfig, seed, sprayer: isSticky ? 'flow-sticky' : 'per-packet', ...size },
      hostModule(this.#module, log),
    );
    this.#time = new VirtualTime(this.#cluster.clock);
    if (seed % 2 === 0) this.#cluster.network.weather = foulWeather;
    this.#log.push(`${size.peers} peers`);
  }

  /** Calls whom the user part of the Request-URI numbers, and ends some calls in time. */
  readonly #module: CreateApplication = ({ instance }) => ({
    sip: async (request) => {
      // Of an INVITE that a dead instance has refused.
      if (request.method === 'ACK') return;
      if (request.method !== 'INVITE') return request.respond({ status: 481 });
      const { session, user } = request;
      const story = this.#stories[Number(user)]!;
      const uri = `sip:${story.plot}@${story.callee.options.address}`;
      const { dialog } = await request.connect({ uri });
      if (dialog === undefined) return;
      story.instance = instance;
      if (Number(user) % 4 > 0) return;
      session.set('endsAtMs', Date.now() + limitMs);
      limit(session);
    },
    resumed: (session) => {
      if (session.get('endsAtMs') !== undefined) limit(session);
    },
    ended: ({ id, session }) => {
      if (session.dialogs.length === 0) session.set('endsAtMs', undefined);
      const told = { instance, atMs: this.#cluster.clock.nowMs };
      this.#ended.set(id, [...(this.#ended.get(id) ?? []), told]);
    },
  });

  async run(): Promise<SessionsResult> {
    const { clock, random } = this.#cluster;
    if (this.#options.isForgetful === true) this.#forget();
    // In a partition all peers are to have had some.
    const calls = this.#options.disturbance === 'partition' ? 30 : 5 + this.#below(5);
    for (let call = 0; call < calls; call++) {
      clock.after(random() * busyMs * 0.7, () => this.#tell(plots[this.#below(plots.length)]!));
    }
    const { disturbance } = this.#options;
    // Who comes into a partition would see both sides.
    const isWhole = disturbance !== 'partition';
    if (isWhole && random() < 0.4) this.#later('joins', () => this.#cluster.join().name);
    if (isWhole && random() < 0.3) this.#later('drains', () => this.#drain());
    if (disturbance === undefined) await this.#loseTwo(calls * 50);
    else await this.#disturb(disturbance);
    await this.#time.run(quietMs);
    this.#judge();
    const confirmed = this.#stories.filter(({ call }) => isConfirmed(call));
    return {
      description: this.#log.join('; '),
      faults: this.#faults,
      confirmed: confirmed.length,
      orphaned: this.#orphaned,
      lost: this.#stories.filter((story) => this.#isLost(story)).length,
      wronged: this.#wronged,
    };
  }

  #forget(): void {
    for (const { application } of this.#cluster.peers.values()) {
      application.sessions.receive = ({ keeps }) => keeps.map(() => ({ result: 'kept' }));
    }
  }

  // --- calls

  #tell(plot: Story['plot']): void {
    const cluster = this.#cluster;
    // Some call without an offer, and give their answer with the ACK.
    const media = this.#stories.length % 3 === 0 ? {} : { media: phoneMedia };
    const [caller, callee] = [cluster.phone(media), cluster.phone(media)];
    const call = caller.call({
      uri: `sip:${this.#stories.length}@example.com`,
      changed: ({ state }) => {
        if (state === 'established') this.#goOn(story);
        else if (state === 'ringing' && plot === 'ring') this.#after(() => call.cancel());
      },
    });
    const story: Story = { plot, caller, callee, call, byes: [] };
    this.#stories.push(story);
    call.start();
  }

  /** Either side hangs up, and at times both at once. */
  #goOn({ call, callee, byes }: Story): void {
    const chance = this.#cluster.random();
    const holdMs = 8_000 * this.#cluster.random();
    const { clock } = this.#cluster;
    if (chance < 0.55) {
      clock.after(holdMs, () => {
        if (call.state === 'established') call.bye();
      });
    }
    if (chance > 0.45) {
      clock.after(holdMs, () => {
        const latest = [...callee.incoming.values()].at(-1);
        if (latest?.state !== 'established') return;
        callee.hangUp(latest.callId, (status) => byes.push(status));
      });
    }
  }

  #after(action: () => void): void {
    this.#cluster.clock.after(4_000 * this.#cluster.random(), action);
  }

  // --- what befalls the cluster

  /** Some peer goes between any two hops, and another one when no session lacks its copy. */
  async #loseTwo(hops: number): Promise<void> {
    const { trace, random } = this.#cluster;
    const hop = this.#below(hops);
    await this.#time.until(() => trace.hops.length >= hop, busyMs);
    this.#lose();
    // Until then nobody may know what is missing.
    await this.#time.run(noticedMsMax + 1_500 + 5_000 * random());
    if (await this.#time.until(() => this.#uncopied === 0, busyMs)) this.#lose();
  }

  async #disturb(disturbance: 'stand-still' | 'partition'): Promise<void> {
    const cluster = this.#cluster;
    await this.#time.run(busyMs / 2);
    const names = cluster.running.map(({ name }) => name);
    const noticedMs = 500 + (noticedMsMax - 500) * cluster.random();
    if (disturbance === 'stand-still') {
      const name = this.#busyPeer() ?? names[0]!;
      this.#log.push(`${cluster.clock.nowMs}: ${name} stands still`);
      cluster.standStill(name, 30_000, noticedMs);
    } else {
      const side = names.slice(0, 1 + this.#below(names.length - 1));
      this.#log.push(`${cluster.clock.nowMs}: ${side.join()} lose the others`);
      cluster.divide(side, 60_000, noticedMs);
    }
    await this.#time.run(60_000);
  }

  get #uncopied(): number {
    let uncopied = 0;
    for (const { application } of this.#cluster.running) {
      uncopied += application.sessions.status.uncopied;
    }
    return uncopied;
  }

  #lose(): void {
    const cluster = this.#cluster;
    const { running, random, clock } = cluster;
    if (running.length < 3) return;
    const name = this.#busyPeer() ?? running[this.#below(running.length)]!.name;
    const chance = random();
    this.#log.push(`${clock.nowMs.toFixed(1)}: ${name} ${chance < 0.2 ? 'leaves' : 'dies'}`);
    this.#gone.set(name, clock.nowMs);
    for (const { instance, call } of this.#stories) {
      if (instance === name && call.state === 'established') this.#orphaned++;
    }
    if (chance < 0.2) return cluster.leave(name);
    const noticedMs = 500 + (noticedMsMax - 500) * random();
    cluster.kill(name, chance < 0.7 ? 'process' : 'host', noticedMs);
  }

  /** Mostly one that has calls. */
  #busyPeer(): string | undefined {
    const { random, peers } = this.#cluster;
    if (random() < 0.2) return undefined;
    const talking = this.#stories.filter(
      ({ instance = '', call }) => call.state === 'established' && peers.get(instance)?.isRunning,
    );
    return talking[this.#below(talking.length)]?.instance;
  }

  /** A peer gets no new calls any more. */
  #drain(): string {
    const { ready } = this.#cluster;
    if (ready.length < 4) return 'nobody';
    const { name } = ready[this.#below(ready.length)]!;
    this.#cluster.drain(name);
    return name;
  }

  #later(what: string, happen: () => string): void {
    const { clock, random } = this.#cluster;
    clock.after(random() * busyMs, () => {
      const name = happen();
      this.#log.push(`${clock.nowMs.toFixed(1)}: ${name} ${what}`);
    });
  }

  // --- judgement

  #judge(): void {
    for (const story of this.#stories) {
      const { call, callee } = story;
      const isTalking = [...callee.incoming.values()].some(({ state }) => state === 'established');
      const fault = isConfirmed(call) ? this.#shortcoming(story) : undefined;
      if (isTalking) this.#fault(story, 'the called still talks');
      else if (fault !== undefined) this.#fault(story, fault);
    }
    const isApart = this.#options.disturbance === 'partition';
    // Each side of a partition ends what it has.
    if (!isApart) this.#judgeEnds();
    // Both sides may answer a duplicated INVITE. The caller's BYE for the second dialog can then reach the wrong side.
    const hasMissedBye = ({ call }: Story): boolean =>
      this.#cluster.trace.ofCall(call.callId).includes('481 to BYE');
    for (const { name, application, defects } of this.#cluster.running) {
      const { held, copies } = application.sessions.status;
      // Whose end nobody told the module of has not ended for it.
      const isLeft =
        held + copies > 0 &&
        (!isApart || (this.#wronged === 0 && !this.#stories.some(hasMissedBye)));
      if (isLeft) this.#faults.push(`${name} has ${held} sessions, ${copies} copies`);
      for (const defect of defects) this.#faults.push(`${name}: ${String(defect)}`);
    }
  }

  #judgeEnds(): void {
    for (const told of this.#ended.values()) {
      const lasting = told.filter((each) => !this.#isLastWord(each));
      if (lasting.length <= 1) continue;
      const words = lasting.map(({ instance, atMs }) => `${instance} at ${atMs.toFixed(1)}`);
      this.#faults.push(`a dialog ended at ${words.join(' and ')}`);
    }
  }

  /** Returns whether the instance died before it could replicate this event. Its failover target then repeats the event. */
  #isLastWord({ instance, atMs }: Told): boolean {
    return (this.#gone.get(instance) ?? Infinity) - atMs < linkMsMax;
  }

  /** What is wrong with a call whose caller got a 2xx. */
  #shortcoming({ call, callee, byes: others }: Story): string | undefined {
    const byes = [...call.statuses('BYE'), ...others];
    if (byes.some((status) => status !== 200)) return `BYE was answered ${byes.join()}`;
    if (call.state !== 'ended') return `the call is ${call.state}`;
    const isTold = (state: DialogState): boolean => this.#ended.has(nameAtModule(state));
    // An INVITE that an instance took with it has called somebody, too.
    const legs = [...callee.incoming.values()].map(({ dialog }) => dialog.state);
    const isOver = isTold(call.dialog!.state) && legs.some(isTold);
    return isOver ? undefined : 'the module was not told of the end';
  }

  /** Whether an instance took a call with it that was not answered yet. */
  #isLost({ plot, call }: Story): boolean {
    const expected = { answer: 200, ring: 487, busy: 486 }[plot];
    return !call.statuses('INVITE').includes(expected);
  }

  #fault({ call, callee }: Story, text: string): void {
    this.#wronged++;
    // With one copy of each session, a partition can part a call from both instances that know it.
    if (this.#options.disturbance === 'partition') return;
    const { trace } = this.#cluster;
    const legs = [call.callId, ...callee.incoming.keys()].map((callId) => trace.ofCall(callId));
    this.#faults.push(`${text}\n${legs.join('\n--- the other leg\n')}`);
  }

  #below(limit: number): number {
    return Math.floor(this.#cluster.random() * limit);
  }
}

/** The module's name of a dialog, by how a phone has it. */
function nameAtModule({ callId, localTag, remoteTag }: DialogState): string {
  return dialogName(callId, remoteTag, localTag);
}

function isConfirmed(call: OutgoingCall): boolean {
  return call.statuses('INVITE').includes(200);
}
