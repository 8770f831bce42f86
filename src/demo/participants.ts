import type { Dialog, EmbeddedSipRequest, Session } from '../index.ts';
import { conferenceInfo } from './conference-info.ts';
import { demoLimits } from './limits.ts';
import { plainSipUri } from './name-address.ts';
import type { OpenPages } from './open-pages.ts';
import type { DemoWorld } from './world.ts';

/** The details of a call, stored in the session under the id of its dialog. */
interface Arrival {
  readonly callId: string;
  /** The participant's display name and address, as in a From header. */
  readonly from: string;
  /** The time of joining, in ISO 8601. */
  readonly since: string;
  /** The instance that served the call when it began. A stored participant may lack it. */
  readonly joinedAt?: string;
}

/** A SIP participant of a conference. */
export interface Participant extends Arrival {
  /** The id of the participant's dialog. */
  readonly id: string;
  readonly uri: string;
  /** True if the participant dialled in, false if the conference called the participant. */
  readonly isCaller: boolean;
  /** Set if the call was already connected when this instance took the conference over. */
  readonly hasMoved?: true;
}

/**
 * The session entry of a subscription: the conference URI that the subscriber used, and the last document version sent.
 */
interface Watch {
  readonly uri: string;
  readonly version: number;
}

/**
 * Manages the participants and subscribers of conferences. Their state is in the session, so it survives a failover.
 */
export class Participants {
  readonly #world: DemoWorld;
  readonly #instance: string;
  readonly #openPages: OpenPages;
  /** The functions that cancel each local call's maximum-duration timer, by dialog id. */
  readonly #cancelEnds = new Map<string, () => void>();
  /** The dialog ids of the calls that this instance has taken over. */
  readonly #moved = new Set<string>();

  constructor(world: DemoWorld, instance: string, openPages: OpenPages) {
    this.#openPages = openPages;
    this.#instance = instance;
    this.#world = world;
  }

  of(session: Session): readonly Participant[] {
    const all: Participant[] = session.dialogs.flatMap(
      ({ id, method, remoteUri: uri, isCaller }) => {
        const arrival = method === 'INVITE' ? session.get<Arrival>(id) : undefined;
        if (arrival === undefined) return [];
        return { id, uri, isCaller, ...arrival, ...(this.#moved.has(id) && { hasMoved: true }) };
      },
    );
    // A takeover can change the order of the dialogs, and the rows of the page must keep their places.
    return all.sort((one, other) => Date.parse(one.since) - Date.parse(other.since));
  }

  join(dialog: Dialog, callId: string, from: string): void {
    const { id, session } = dialog;
    const since = new Date(this.#world.now()).toISOString();
    session.set(id, { callId, from, since, joinedAt: this.#instance } satisfies Arrival);
    this.#scheduleHangUp(dialog);
    this.#notifyAll(session);
  }

  watch(request: EmbeddedSipRequest): void {
    const watcher = request.accept();
    const watch: Watch = { uri: plainSipUri(request.requestUri), version: 0 };
    watcher.session.set(watcher.id, watch);
    this.notify(watcher);
  }

  /** Sends a NOTIFY with the current participants to a subscriber. */
  notify(watcher: Dialog): void {
    const { id, session } = watcher;
    const watch = session.get<Watch>(id);
    if (watch === undefined) return;
    const version = watch.version + 1;
    session.set(id, { ...watch, version } satisfies Watch);
    void watcher.send({
      method: 'NOTIFY',
      headers: [['Content-Type', 'application/conference-info+xml']],
      body: conferenceInfo(watch.uri, version, this.of(session)),
    });
  }

  /** Removes a call or subscription that has ended. */
  leave({ id, method, session }: Dialog): void {
    this.#cancelEnds.get(id)?.();
    this.#cancelEnds.delete(id);
    this.#moved.delete(id);
    session.set(id, undefined);
    if (method === 'INVITE') this.#notifyAll(session);
  }

  /** Restarts the timers of a conference that this instance has taken over, because timers are not replicated. */
  resume(session: Session): void {
    for (const dialog of session.dialogs) {
      if (dialog.method !== 'INVITE') continue;
      this.#moved.add(dialog.id);
      this.#scheduleHangUp(dialog);
    }
    // A page may have reconnected before this handler runs.
    this.#openPages.changed(session);
  }

  /** Cancels all timers without hanging up. The calls continue at another instance. */
  stop(): void {
    for (const cancel of this.#cancelEnds.values()) cancel();
  }

  #notifyAll(session: Session): void {
    this.#openPages.changed(session);
    for (const dialog of session.dialogs) if (dialog.method === 'SUBSCRIBE') this.notify(dialog);
  }

  /**
   * Schedules the hang-up of a call at the maximum call duration. If the session does not record when the participant
   * joined, the call is hung up immediately.
   */
  #scheduleHangUp(dialog: Dialog): void {
    const arrival = dialog.session.get<Arrival>(dialog.id);
    const endsAt = arrival === undefined ? 0 : Date.parse(arrival.since) + demoLimits.callMsMax;
    const leftMs = Math.max(0, endsAt - this.#world.now());
    this.#cancelEnds.get(dialog.id)?.();
    const cancel = this.#world.schedule(leftMs, () => {
      this.#cancelEnds.delete(dialog.id);
      this.#moved.delete(dialog.id);
      void dialog.end();
    });
    this.#cancelEnds.set(dialog.id, cancel);
  }
}
