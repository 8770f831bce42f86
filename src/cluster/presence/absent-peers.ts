import { presenceLimits } from '../limits.ts';
import { instanceNameOf, isLiving, type AnnouncedMember } from '../view/index.ts';
import type { PresenceFacts } from './facts.ts';

/** Reports whether the host of a `host:port` runs, or undefined if that cannot be found out, and whether the port is open. */
export type ProbeHost = (
  hostPort: string,
  done: (isUp: boolean | undefined, isOpen?: boolean) => void,
) => void;

interface Absence {
  /** The peer's gossip state when its host was last probed. */
  state?: AnnouncedMember['state'];
  isHostUp?: boolean;
  /** The address of the peer's link port, whether that is closed, and whether it is probed at intervals. */
  link: string;
  isPortClosed?: boolean;
  isWatched?: true;
  isOver?: true;
  /** Whether the absence began before this peer started, so that only the other peers know its age. */
  isOld?: true;
}

/**
 * Decides for how long requests wait for a peer that has paused or crashed. Its sidecar server may be alive, and after a
 * pause so are its clients' connections. They therefore wait for `health.pauseMs`, unless the whole host is silent.
 */
export class AbsentPeers {
  readonly #facts: PresenceFacts;
  readonly #probeHost: ProbeHost;
  readonly #onChange: () => void;
  /** The instances that have been serving. Those that are present have no absence. */
  readonly #known = new Map<string, Absence | undefined>();

  constructor(facts: PresenceFacts, probeHost: ProbeHost, onChange: () => void) {
    this.#facts = facts;
    this.#probeHost = probeHost;
    this.#onChange = onChange;
  }

  isAwaited(instance: string): boolean {
    const absence = this.#known.get(instance);
    if (absence?.isOld && this.#facts.tables.isLongAbsent(instance)) return false;
    return absence !== undefined && !absence.isOver && absence.isHostUp !== false;
  }

  /** Whether the process of an awaited peer still exists, and with it its connections. */
  isPaused(instance: string): boolean {
    const absence = this.#known.get(instance);
    if (absence === undefined || absence.isPortClosed === true || !this.isAwaited(instance))
      return false;
    if (!absence.isWatched) this.#watchPort(instance, absence);
    return true;
  }

  follow(members: readonly AnnouncedMember[]): void {
    const { instance, world } = this.#facts;
    const peers = members.filter(
      (it) => it.name === instanceNameOf(it) && it.name !== instance && it.state !== 'left',
    );
    const names = new Set(peers.map(({ name }) => name));
    for (const name of this.#known.keys()) if (!names.has(name)) this.#known.delete(name);
    const serving = members.filter(
      (it) => isServing(it) && it.state === 'alive' && !world.links.hasEnded(it.name),
    );
    const processes = Map.groupBy(serving, instanceNameOf);
    for (const member of peers) this.#update(member, processes.get(member.name) ?? []);
  }

  /** @param serving the processes of the peer that can deliver to its server */
  #update(member: AnnouncedMember, serving: readonly AnnouncedMember[]): void {
    const { name, announced } = member;
    const isNew = announced?.status !== 'joining' && !this.#known.has(name);
    if (isNew && !isLiving(member)) this.#begin(name, announced?.pool).isOld = true;
    else if (isNew || serving.some((it) => this.#facts.world.links.isUp(it.name)))
      this.#known.set(name, undefined);
    if (serving.length === 0 && this.#known.has(name)) this.#probe(member);
  }

  /** Each step towards the peer's death repeats the probe, because a host that shuts down ends its processes first. */
  #probe({ name, state, announced }: AnnouncedMember): void {
    const absence = this.#known.get(name) ?? this.#begin(name, announced?.pool);
    if (absence.state === state) return;
    absence.state = state;
    absence.link = announced?.link ?? '';
    this.#probeHost(absence.link, (isUp = false, isOpen = false) => {
      absence.isPortClosed = isUp && !isOpen;
      absence.isHostUp = isUp;
      this.#onChange();
    });
  }

  /** A watchdog may kill a paused peer at any time. */
  #watchPort(instance: string, absence: Absence): void {
    const { clock } = this.#facts.world;
    absence.isWatched = true;
    this.#probeHost(absence.link, (isUp = false, isOpen = false) => {
      absence.isPortClosed = isUp && !isOpen;
      clock.schedule(clock.now() + presenceLimits.portProbeMs, () => {
        if (this.#known.get(instance) === absence && this.isPaused(instance))
          this.#watchPort(instance, absence);
      });
    });
  }

  #begin(instance: string, pool: string | undefined): Absence {
    const { clock } = this.#facts.world;
    const absence: Absence = { link: '' };
    this.#known.set(instance, absence);
    const after = (delayMs: number, change: () => void): void =>
      void clock.schedule(clock.now() + delayMs, () => {
        change();
        if (this.#known.get(instance) === absence) this.#onChange();
      });
    after(presenceLimits.hostResponseMs, () => (absence.isHostUp ??= false));
    after(this.#facts.longWaitMsOf(pool), () => (absence.isOver = true));
    return absence;
  }
}

/** Whether gossip takes a process for one that can deliver to its server. */
export function isServing(member: AnnouncedMember): boolean {
  return isLiving(member) && member.announced?.status !== 'joining';
}
