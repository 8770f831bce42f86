import type { Dialog } from '../sim/site/strict-agent.ts';
import type { Member, Party } from '../scenarios/rig/deployment.ts';
import { Office } from '../scenarios/rig/office.ts';
import { barredPrefix, ficklePrefix } from '../scenarios/rig/site-script.ts';
import type { Binding, Browser, PlacedCall, Rig, Target, User } from '../scenarios/rig/rig.ts';
import { withCallId } from './dialog-index.ts';
import { serverEnds, type Nemesis } from './faults.ts';
import { afterLull, Dice, type History, type Lull } from './history.ts';

/** The course of a call. */
interface Plot {
  /** The time until the callee answers. With Infinity, the call rings until it is cancelled. */
  readonly ringMs: number;
  /** The time from the INVITE until a party ends the call. With Infinity, it lasts until {@link Workload.stop}. */
  readonly forMs: number;
  /** The party that sends the re-INVITE, if any, and ends the call. */
  readonly actor: 'caller' | 'callee';
  readonly hasReInvite: boolean;
}

export interface TrackedCall extends PlacedCall {
  readonly callId: string;
  readonly atMs: number;
  /** The routing key of an incoming call, if the site has a rule for it. */
  readonly key: string | undefined;
}

/** A call at one of the parties that received its INVITE. */
export interface Leg {
  readonly party: Party;
  readonly dialog: Dialog;
}

/** Whether a peer has created a leg, by offering a lost call again. */
export function isRecovered({ dialog }: Leg): boolean {
  return dialog.invite?.message.standIn !== undefined;
}

/** A phone that keeps registering. */
export interface Subscriber {
  readonly address: Target;
  /** The result of the latest accepted REGISTER. */
  binding: Binding;
  /** The time at which that REGISTER was sent. */
  registeredAtMs: number;
  /** Whether a later REGISTER is still open or has failed, so that the phone cannot know its registrar. */
  isInDoubt: boolean;
  /** The latest refresh. */
  register?: ReturnType<Rig['sendRegister']>;
}

/** A browser that has logged in, with the instances that have served it in turn. */
export interface WebSession {
  readonly browser: Browser;
  readonly visits: { readonly instance: string; readonly fromMs: number; readonly toMs: number }[];
}

type Action = [atMs: number, act: () => unknown];

/** The routing keys of rooms, by what happens in them besides short calls. */
const rooms = {
  /** These conferences begin before the first fault. */
  early: [0, 1, 2],
  /** These conferences begin at any time. */
  late: [3, 4],
  withMembers: [0, 1, 3, 5],
  all: [0, 1, 2, 3, 4, 5, 6],
};
const callsPerSecond = 1.5;
/** The number of tries of the guesser and of the mistyped phone. Their bans begin about halfway through the workload. */
const wrongPasswordCount = 24;
const accountCallCount = 10;
const barredPerSecond = 2;
const bridgeCount = 6;
const pointsPerSecond = 4;
const refreshesPerPhone = 4;
/** A short call ends this long after its INVITE at the latest, which is before the checks. */
const shortCallMsMax = 7_000;
/** Phones refresh their registrations after half of their lifetime. */
const registerEveryMs = 1_800_000;
const lasting: Plot = { ringMs: 50, forMs: Infinity, actor: 'caller', hasReInvite: false };
const ringing: Plot = { ...lasting, ringMs: Infinity };

/** Each INVITE says how long it is to ring, because calls with different plots go to the same user. */
const callee: User = {
  behaviour: (request) => {
    const ringMs = Number(request.first('x-ring-ms'));
    return ringMs < Infinity ? { ringMs } : { repeatsRinging: true };
  },
};

/** Plays the calls, registrations, rooms and web sessions of a seed. All choices are made before the first fault. */
export class Workload {
  readonly calls: TrackedCall[] = [];
  readonly members: Member[] = [];
  readonly subscribers: Subscriber[] = [];
  readonly sessions: WebSession[] = [];
  readonly failedVisits: { readonly fromMs: number; readonly toMs: number }[] = [];
  openVisitCount = 0;
  office: Office | undefined;
  readonly #rig: Rig;
  readonly #nemesis: Nemesis;
  readonly #history: History;
  readonly #dice: Dice;
  readonly #callers: Party[];
  readonly #rooms: Target[];
  readonly #outgoing: [Party, Target][] = [];
  readonly #actions: Action[] = [];
  /** The routing key in the resume points of the two legs of each bridged call. */
  readonly #bridgeKeys = new Map<TrackedCall, string>();
  #pointCount = 0;
  #turn = 0;

  constructor(rig: Rig, history: History, nemesis: Nemesis) {
    this.#rig = rig;
    this.#nemesis = nemesis;
    this.#history = history;
    this.#dice = new Dice(history.seed, 'workload');
    this.#callers = Array.from({ length: 7 }, () => rig.caller());
    this.#rooms = rooms.all.map((room) => rig.inside(callee, String(room)));
  }

  get hasResumePoints(): boolean {
    return this.#history.hasResumePoints === true;
  }

  /** Registers the phones, logs the browsers in, and plans everything else. */
  async prepare(): Promise<void> {
    const rig = this.#rig;
    const dice = this.#dice;
    const { busyMs } = this.#history;
    const anyTime = (): number => dice.between(0, busyMs);
    const plan = (atMs: number, act: () => unknown): void => void this.#actions.push([atMs, act]);
    for (let count = 0; count < 3; count++) {
      this.#outgoing.push(await rig.outside(callee));
      const registeredAtMs = rig.deployment.nowMs;
      const binding = await rig.register(callee);
      const address = rig.addressOf(binding.user);
      const subscriber = { address, binding, registeredAtMs, isInDoubt: false };
      this.subscribers.push(subscriber);
      for (let again = 0; again < count; again++) plan(anyTime(), () => this.#register(subscriber));
      const session = { browser: rig.browser(), visits: [] };
      this.sessions.push(session);
      await this.visit(session, '/login');
      for (let page = 0; page < 6; page++) plan(anyTime(), () => this.visit(session));
    }
    for (const room of rooms.early) plan(dice.between(0, 1_000), this.#roomCall(room, lasting));
    for (const room of [...rooms.early, ...rooms.late, ...rooms.late])
      plan(anyTime(), this.#roomCall(room, lasting));
    for (const room of rooms.withMembers) {
      for (const atMs of [dice.between(0, 1_000), anyTime()]) plan(atMs, () => this.join(room));
    }
    for (let count = 0; count < (callsPerSecond * busyMs) / 1_000; count++)
      plan(anyTime(), this.#anyCall());
    if (this.#history.hasOffice) await this.#prepareOffice();
    // Only the requests of servers are challenged, and follow the registration.
    for (let count = 0; rig.plan.hasAccount && count < accountCallCount; count++) {
      const [route, plot] = [dice.pick(this.#outgoing), this.#anyPlot()];
      plan(anyTime(), () => this.#play(...route, plot, false));
    }
    if (this.hasResumePoints) this.#prepareResumePoints();
    if (rig.plan.hasScript) this.#prepareBarredCalls();
  }

  /** Plans further calls that begin shortly before a moment, and of which most still ring or talk at that moment. */
  planCallsAcross(atMs: number, count: number): void {
    const dice = this.#dice;
    for (let planned = 0; planned < count; planned++) {
      const plot = { ...this.#anyPlot(), ringMs: dice.between(0, shortCallMsMax / 2) };
      const isIncoming = planned % 3 > 0;
      const [from, target] = isIncoming
        ? [dice.pick(this.#callers), this.#rig.inside(callee)]
        : dice.pick(this.#outgoing);
      this.#actions.push([
        atMs - dice.between(0, 1_000),
        () => this.#play(from, target, plot, isIncoming),
      ]);
    }
  }

  /** Resolves when the last action has begun. */
  async run(): Promise<void> {
    const { deployment } = this.#rig;
    const startMs = deployment.nowMs;
    const { lull } = this.#history;
    const actions = this.#actions.map(([atMs, act]): Action => [afterLull(atMs, lull), act]);
    if (lull !== undefined) actions.push(...this.#duringLull(lull));
    for (const [atMs, act] of actions.toSorted(([one], [other]) => one - other)) {
      await this.#rig.pass(startMs + atMs - deployment.nowMs);
      void act();
    }
  }

  /** Calls a routing key. The call lasts until it is ended. */
  call(key: string): TrackedCall {
    const from = this.#callers[this.#turn++ % this.#callers.length]!;
    return this.#dial(from, this.#rig.addressOf(key), lasting, true);
  }

  /** Makes each server call the carrier. The calls last until they are ended. */
  callOut(): TrackedCall[] {
    const [, target] = this.#outgoing.find(([, { headers }]) => headers === undefined)!;
    return this.#rig.servers.map((server) => this.#dial(server, target, lasting, false));
  }

  join(room: number): Member {
    const member = this.#rig.joinRoom(room);
    this.members.push(member);
    return member;
  }

  async visit({ browser, visits }: WebSession, path = '/page'): Promise<string | undefined> {
    const fromMs = this.#rig.deployment.nowMs;
    this.openVisitCount++;
    const instance = await browser.visit(path);
    this.openVisitCount--;
    if (instance !== undefined) visits.push({ instance, fromMs, toMs: this.#rig.deployment.nowMs });
    else this.failedVisits.push({ fromMs, toMs: this.#rig.deployment.nowMs });
    return instance;
  }

  legsOf({ callId }: TrackedCall): Leg[] {
    const legs: Leg[] = [];
    for (const party of this.#rig.parties) {
      for (const dialog of withCallId(party.agent.received, callId)) legs.push({ party, dialog });
    }
    return legs;
  }

  /** Returns the legs that the caller's own INVITE has created. */
  attemptsOf(call: TrackedCall): Leg[] {
    return this.legsOf(call).filter((leg) => !isRecovered(leg));
  }

  /** Whether the server that placed a call has crashed since. */
  isOrphan({ from, atMs }: TrackedCall): boolean {
    return this.#nemesis.during(serverEnds, atMs, Infinity).some(({ server }) => server === from);
  }

  /** Makes the caller cancel or hang up. */
  end(tracked: TrackedCall): void {
    if (this.isOrphan(tracked)) return;
    tracked.call.cancel();
    for (const dialog of tracked.call.dialogs.values()) dialog.hangUp();
  }

  /** Closes all connections, and makes all callers end their calls. */
  stop(): void {
    for (const member of this.members) member.leave();
    for (const tracked of this.calls) this.end(tracked);
  }

  /** Early in a lull, the callers give up on ringing calls, and the two parties in turn end every third other call. */
  #duringLull({ atMs, forMs }: Lull): Action[] {
    const thinOut = (): void => {
      for (const [at, tracked] of this.calls.entries()) {
        if (this.#isStopped(tracked.from)) continue;
        if (tracked.call.status === undefined || at % 6 === 0) this.end(tracked);
        else if (at % 6 === 3) {
          for (const { party, dialog } of this.legsOf(tracked))
            if (dialog.state === 'established' && !this.#isStopped(party)) dialog.hangUp();
        }
      }
    };
    const actions: Action[] = [[atMs + shortCallMsMax, thinOut]];
    for (let afterMs = registerEveryMs; afterMs < forMs; afterMs += registerEveryMs)
      for (const it of this.subscribers) actions.push([atMs + afterMs, () => this.#register(it)]);
    return actions;
  }

  async #prepareOffice(): Promise<void> {
    const rig = this.#rig;
    const { busyMs } = this.#history;
    const office = (this.office = new Office(rig));
    const { phones, mistyped } = office;
    const anyTime = (): number => this.#dice.between(0, busyMs);
    await rig.finish(
      'a REGISTER',
      phones.map((phone) => office.register(phone)),
      200,
    );
    // This call begins before the bans and ends after them.
    this.#actions.push([0, () => this.#dial(mistyped, rig.inside(callee), lasting, true)]);
    for (let count = 1; count <= wrongPasswordCount; count++) {
      const atMs = (count * busyMs) / wrongPasswordCount;
      this.#actions.push([atMs, () => [office.guess(), office.mistype()]]);
    }
    for (const phone of phones) {
      const target = office.withCredentials(phone, rig.inside(callee));
      this.#actions.push([anyTime(), () => this.#dial(phone, target, lasting, true)]);
      for (let count = 0; count < refreshesPerPhone; count++)
        this.#actions.push([anyTime(), () => office.refresh(phone)]);
    }
  }

  /** These calls have dice of their own, so that all other calls are the same as without a script. */
  #prepareBarredCalls(): void {
    const rig = this.#rig;
    const { seed, busyMs } = this.#history;
    const dice = new Dice(seed, 'further');
    for (let count = 0; count < (barredPerSecond * busyMs) / 1_000; count++) {
      const target = rig.addressOf(dice.pick([barredPrefix, ficklePrefix]) + String(count));
      const [from, forMs] = [dice.pick(this.#callers), dice.between(0, shortCallMsMax)];
      const act = async (): Promise<void> => {
        const { call } = rig.dial(from, target);
        await rig.pass(forMs);
        if (call.status === undefined) call.cancel();
        for (const dialog of call.dialogs.values()) dialog.hangUp();
      };
      this.#actions.push([dice.between(0, busyMs), act]);
    }
  }

  #prepareResumePoints(): void {
    const dice = this.#dice;
    const { busyMs } = this.#history;
    // A Route that names a trunk suits only the server for which it was written.
    const [, outside] = this.#outgoing.find(([, it]) => 'phone' in it || it.headers === undefined)!;
    const early = (act: () => unknown): void =>
      void this.#actions.push([dice.between(0, 1_500), act]);
    for (let count = 0; count < bridgeCount; count++) {
      const [from, inside] = [dice.pick(this.#callers), this.#rig.inside(callee)];
      early(() => this.#bridge(`bridge-${count}`, from, inside, outside));
    }
    for (const server of this.#rig.servers) {
      const [from, inside] = [dice.pick(this.#callers), this.#rig.inside(callee)];
      early(() => this.#play(from, inside, ringing, true));
      early(() => this.#play(server, outside, ringing, false));
    }
    for (let count = 0; count < (pointsPerSecond * busyMs) / 1_000; count++) {
      const position = dice.next();
      const form = dice.pick(['keyed', 'keyed', 'keyed', 'keyless', 'none'] as const);
      const act = (): void => {
        const calls = this.calls.filter((it) => this.#serverDialogOf(it) !== undefined);
        const call = calls[Math.floor(position * calls.length)];
        if (call !== undefined) this.#setPoint(call, form);
      };
      this.#actions.push([dice.between(0, busyMs), act]);
    }
  }

  /** Makes the server of an incoming call place an outgoing one, as a PBX does, and give both legs one routing key. */
  async #bridge(key: string, caller: Party, inside: Target, outside: Target): Promise<void> {
    const addLeg = async (from: Party, target: Target): Promise<TrackedCall> => {
      // A leg follows the routing key of its point, so it does not count as a call of the dialled user.
      const call = this.#dial(from, target, lasting, false);
      this.#bridgeKeys.set(call, key);
      await this.#rig.pass(300);
      this.#setPoint(call, 'keyed');
      return call;
    };
    const legs = this.legsOf(await addLeg(caller, inside));
    const server = legs.find(({ dialog }) => dialog.wasAnswered)?.party;
    if (server !== undefined && !this.#isStopped(server)) await addLeg(server, outside);
  }

  /** Each point is unique, so that an offer shows which NOTIFY it follows. */
  #setPoint(call: TrackedCall, form: 'keyed' | 'keyless' | 'none'): void {
    const dialog = this.#serverDialogOf(call);
    if (dialog === undefined) return;
    const serial = ++this.#pointCount;
    const key = form === 'keyed' ? (this.#bridgeKeys.get(call) ?? call.key ?? '') : '';
    const point = `point-${serial}/${encodeURIComponent(key)}/value-${serial}`;
    this.#rig.setResumePoint(dialog, form === 'none' ? form : point);
  }

  /** Returns the established dialog that a running server has for a call. */
  #serverDialogOf(tracked: TrackedCall): Dialog | undefined {
    const { from, call } = tracked;
    const own = [...call.dialogs.values()].map((dialog) => ({ party: from, dialog }));
    return [...own, ...this.legsOf(tracked)]
      .filter(({ party }) => party.role === 'server' && !this.#isStopped(party))
      .find(({ dialog }) => dialog.state === 'established')?.dialog;
  }

  #roomCall(room: number, plot: Plot): () => Promise<void> {
    const from = this.#dice.pick(this.#callers);
    return () => this.#play(from, this.#rooms[room]!, plot, true);
  }

  #anyPlot(): Plot {
    const dice = this.#dice;
    return {
      ringMs: dice.chance(0.25) ? Infinity : dice.between(0, 2_500),
      forMs: dice.chance(0.15) ? Infinity : dice.between(200, shortCallMsMax),
      actor: dice.pick(['caller', 'callee'] as const),
      hasReInvite: dice.chance(0.3),
    };
  }

  #anyCall(): () => Promise<void> {
    const dice = this.#dice;
    const plot = this.#anyPlot();
    const [from, subscriber] = [dice.pick(this.#callers), dice.pick(this.subscribers)];
    const [outgoing, single] = [dice.pick(this.#outgoing), this.#rig.inside(callee)];
    const toRoom = this.#roomCall(dice.pick(rooms.all), plot);
    return dice.pick([
      ...[toRoom, toRoom, toRoom, toRoom],
      () => this.#play(from, single, plot, true),
      () => this.#play(from, subscriber.address, plot, true),
      () => this.#callPhone(subscriber, plot),
      () => this.#play(...outgoing, plot, false),
    ]);
  }

  /** A registrar uses its latest binding, even if it has accepted that after the workload stopped waiting. */
  #callPhone({ binding, address, register }: Subscriber, plot: Plot): Promise<void> {
    const latest = register?.status === 200 ? this.#rig.bindingOf(binding.phone, address) : binding;
    return this.#play(latest.registrar, latest, plot, false);
  }

  #dial(from: Party, target: Target, { ringMs }: Plot, isIncoming: boolean): TrackedCall {
    const { deployment, plan } = this.#rig;
    const headers = [...(target.headers ?? []), `X-Ring-Ms: ${ringMs}`];
    const placed = this.#rig.dial(from, { ...target, headers });
    const key = isIncoming && plan.hasKeyRule ? target.user : undefined;
    const tracked = { ...placed, callId: placed.call.callId, atMs: deployment.nowMs, key };
    this.calls.push(tracked);
    return tracked;
  }

  async #play(from: Party, target: Target, plot: Plot, isIncoming: boolean): Promise<void> {
    if (this.#isStopped(from)) return;
    const tracked = this.#dial(from, target, plot, isIncoming);
    /** Waits, and returns the established dialog of the acting party, if it has one. */
    const dialogAfter = async (delayMs: number): Promise<Dialog | undefined> => {
      await this.#rig.pass(delayMs);
      const own = [...tracked.call.dialogs.values()].map((dialog) => ({ party: from, dialog }));
      const legs = plot.actor === 'caller' ? own : this.legsOf(tracked);
      const { party = from, dialog } = legs.find((it) => it.dialog.state === 'established') ?? {};
      while (this.#isStopped(party)) await this.#rig.pass(this.#isGone(party) ? Infinity : 100);
      return dialog?.state === 'established' ? dialog : undefined;
    };
    const halfMs = Math.min(plot.forMs, shortCallMsMax) / 2;
    const midway = await dialogAfter(halfMs);
    if (plot.hasReInvite)
      midway?.send('INVITE', [], (status) => {
        // A 481 ends the dialog (RFC 3261 section 12.2.1.2), and with it the media session that a repair would need.
        if (status === 481 && this.#rig.plan.lostCalls !== 'ignore') midway.hangUp();
      });
    if (plot.forMs === Infinity) return;
    const dialog = await dialogAfter(halfMs);
    if (dialog === undefined) this.end(tracked);
    else dialog.hangUp();
  }

  async #register(subscriber: Subscriber): Promise<void> {
    const rig = this.#rig;
    const { address, binding, isInDoubt } = subscriber;
    if (isInDoubt) return;
    const sentAtMs = rig.deployment.nowMs;
    const request = rig.sendRegister(binding.phone, address);
    subscriber.register = request;
    subscriber.isInDoubt = true;
    await rig.deployment.until(() => request.status !== undefined, shortCallMsMax);
    if (request.status !== 200) return;
    subscriber.binding = rig.bindingOf(binding.phone, address);
    subscriber.registeredAtMs = sentAtMs;
    subscriber.isInDoubt = false;
  }

  #isGone(party: Party): boolean {
    return this.#nemesis
      .during(serverEnds)
      .some(({ server, fault }) => server === party && fault.forMs === Infinity);
  }

  #isStopped(party: Party): boolean {
    const stops = this.#nemesis.during([...serverEnds, 'server-pause']);
    return stops.some(({ server, toMs }) => server === party && toMs === Infinity);
  }
}
