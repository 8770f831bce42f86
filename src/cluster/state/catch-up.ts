import { clusterLimits } from './limits.ts';

/** A live member and the digest of its copy of the cluster state, as announced through gossip. */
export interface AnnouncedState {
  readonly name: string;
  /** The shortened digest ({@link announcedDigest}) of the member's copy of the cluster state. */
  readonly digest: string;
}

/** The versions of the cluster state that this peer has already merged into its own copy. */
export interface KnownStates {
  /** Whether the cluster state with this announced digest has no changes that this peer lacks. */
  includes(announced: string): boolean;
}

/**
 * Schedules syncs with members that are ahead, which means that their cluster state has changes that this peer lacks.
 * The sync starts after a random delay and picks a random member that is ahead by then, so that the peers of a large
 * cluster do not all query the origin of a change at once.
 */
export class CatchUp {
  readonly #state: KnownStates;
  readonly #random: () => number;
  #members: readonly AnnouncedState[] = [];
  #dueMs = Infinity;
  /** The announcement that the latest sync has yet to settle. Only such a sync delays the next one. */
  #requested: AnnouncedState | undefined;

  /** @param random returns a number from 0 up to but excluding 1 */
  constructor(state: KnownStates, random: () => number) {
    this.#state = state;
    this.#random = random;
  }

  /** The time at which {@link due} must be called, or `Infinity` while no member announces an unknown cluster state. */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** Whether this peer has merged the cluster state of every live member. */
  get isCaughtUp(): boolean {
    return this.#ahead().length === 0;
  }

  /** Whether every live member announces this digest. */
  isAnnouncedByAll(announced: string): boolean {
    return this.#members.every(({ digest }) => digest === announced);
  }

  /** @param members the live members other than this peer */
  membersChanged(members: readonly AnnouncedState[], nowMs: number): void {
    this.#members = members;
    this.stateChanged(nowMs);
  }

  stateChanged(nowMs: number): void {
    const ahead = this.#ahead();
    const isRequested = ({ name, digest }: AnnouncedState): boolean =>
      name === this.#requested?.name && digest === this.#requested.digest;
    const isSettled = this.#requested !== undefined && !ahead.some(isRequested);
    if (isSettled) this.#requested = undefined;
    if (isSettled || ahead.length === 0) this.#dueMs = Infinity;
    if (ahead.length === 0) return;
    const { syncSpreadPerMemberMs, syncSpreadMaxMs } = clusterLimits;
    const spreadMs = Math.min(this.#members.length * syncSpreadPerMemberMs, syncSpreadMaxMs);
    if (this.#dueMs === Infinity) this.#dueMs = nowMs + this.#random() * spreadMs;
  }

  /** Returns the name of the member to sync with now, if any. */
  due(nowMs: number): string | undefined {
    if (nowMs < this.#dueMs) return undefined;
    const ahead = this.#ahead();
    const chosen = ahead[Math.floor(this.#random() * ahead.length)];
    const retryMs = clusterLimits.syncRetryMs * (1 + this.#random());
    this.#dueMs = chosen === undefined ? Infinity : nowMs + retryMs;
    this.#requested = chosen;
    return chosen?.name;
  }

  #ahead(): readonly AnnouncedState[] {
    return this.#members.filter(({ digest }) => !this.#state.includes(digest));
  }
}
