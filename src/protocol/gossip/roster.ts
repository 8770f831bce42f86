import type { Endpoint } from './address.ts';
import { isLive, isLiveState, type MemberRecord } from './member.ts';
import type { MemberState } from './message.ts';
import { Rotation, shuffle } from './rotation.ts';

/** Holds all known members, this peer first, and chooses the targets of probes and gossip. */
export class Roster {
  readonly self: MemberRecord;
  readonly #random: () => number;
  readonly #records = new Map<string, MemberRecord>();
  /** All members except this peer. `pick` reorders this array. */
  readonly #others: MemberRecord[] = [];
  readonly #toProbe: Rotation;
  readonly #toGossip: Rotation;
  #liveCount = 1;

  constructor(self: MemberRecord, random: () => number) {
    this.self = self;
    this.#random = random;
    this.#toProbe = new Rotation(random);
    this.#toGossip = new Rotation(random);
    this.#records.set(self.name, self);
  }

  get size(): number {
    return this.#records.size;
  }

  get(name: string): MemberRecord | undefined {
    return this.#records.get(name);
  }

  /** Returns the live member at an endpoint, if there is one. */
  at(endpoint: Endpoint): MemberRecord | undefined {
    for (const record of this.#records.values()) {
      const { address, port } = record.endpoint;
      if (address === endpoint.address && port === endpoint.port && isLive(record)) return record;
    }
    return undefined;
  }

  /** Returns whether a live member other than this peer has this IP address, on any port. */
  livesAt(address: string): boolean {
    return this.#others.some((record) => record.endpoint.address === address && isLive(record));
  }

  /** Returns whether any member, including one that failed or left, has this endpoint. */
  knows({ address, port }: Endpoint): boolean {
    for (const { endpoint } of this.#records.values()) {
      if (address === endpoint.address && port === endpoint.port) return true;
    }
    return false;
  }

  all(): Iterable<MemberRecord> {
    return this.#records.values();
  }

  /** Returns the number of live members, including this peer unless it has left. */
  liveCount(): number {
    return this.#liveCount;
  }

  /** Returns whether this peer knows no other live member. */
  isAlone(): boolean {
    return this.#liveCount === (isLive(this.self) ? 1 : 0);
  }

  /** Returns whether another member is in the state `alive`, which excludes suspects. */
  hasAlive(): boolean {
    return this.#others.some(({ state }) => state === 'alive');
  }

  add(record: MemberRecord): void {
    this.#records.set(record.name, record);
    this.#others.push(record);
    this.#toProbe.add(record);
    this.#toGossip.add(record);
    if (isLive(record)) this.#liveCount++;
  }

  remove(record: MemberRecord): void {
    if (!this.#records.delete(record.name)) return;
    this.#others.splice(this.#others.indexOf(record), 1);
    this.#toProbe.remove(record);
    this.#toGossip.remove(record);
    if (isLive(record)) this.#liveCount--;
  }

  setState(record: MemberRecord, state: MemberState): void {
    this.#liveCount += Number(isLiveState(state)) - Number(isLive(record));
    record.state = state;
  }

  /** Returns the next live member to probe, in a randomised round robin. */
  nextToProbe(): MemberRecord | undefined {
    return this.#toProbe.next(isLive);
  }

  /** Returns up to `count` distinct members from the gossip rotation that satisfy `fits`. */
  nextToGossip(count: number, fits: (record: MemberRecord) => boolean): readonly MemberRecord[] {
    const targets: MemberRecord[] = [];
    while (targets.length < count) {
      const record = this.#toGossip.next((one) => fits(one) && !targets.includes(one));
      if (record === undefined) break;
      targets.push(record);
    }
    return targets;
  }

  /** Returns up to `count` distinct random members, other than this peer, that satisfy `fits`. */
  pick(count: number, fits: (record: MemberRecord) => boolean): readonly MemberRecord[] {
    const others = this.#others;
    const picked: MemberRecord[] = [];
    // A partial Fisher-Yates shuffle draws without replacement: drawn members collect at the front.
    for (let drawn = 0; drawn < others.length && picked.length < count; drawn++) {
      const at = drawn + Math.floor(this.#random() * (others.length - drawn));
      const record = others[at]!;
      others[at] = others[drawn]!;
      others[drawn] = record;
      if (fits(record)) picked.push(record);
    }
    return picked;
  }

  shuffled<T>(items: readonly T[]): T[] {
    const result = [...items];
    shuffle(result, this.#random);
    return result;
  }
}
