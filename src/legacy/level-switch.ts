import { formerKeysTable } from '../affinity/former-keys.ts';
import { sharesTables } from '../affinity/key-overrides.ts';
import { leaseLimits } from '../affinity/limits.ts';
import { noDigest } from '../base/key-digest.ts';
import { Timer } from '../base/timer.ts';
import { at, isAnswered } from '../calls/call-state.ts';
import type { KeyedCall, MessageDispatcher } from '../cluster/messages/index.ts';
import type { SharedTables } from '../cluster/tables/index.ts';
import { Announcers, type AnnouncersParts } from './announcers.ts';

/*
 * Everything that a cluster needs while it has peers of 0.3.0 or earlier, which do not share tables. Those peers announce
 * each change in a notification, and send a table again when a link comes up. Nothing in this folder runs from
 * `featureLevels.sharedTables` on.
 */

export interface LevelSwitchParts extends AnnouncersParts {
  readonly tables: SharedTables;
  readonly dispatcher: Pick<MessageDispatcher, 'on'>;
}

/** A table that moves its entries by itself. It is called before the shared tables learn of the new level. */
export interface CarriedTable {
  levelChanged(sharesTables: boolean): void;
}

/** Starts and stops the {@link Announcers} when the cluster protocol level changes, and carries the state over. */
export class LevelSwitch {
  /** Undefined once all peers share tables. */
  announcers: Announcers | undefined;
  readonly carried: CarriedTable[] = [];
  readonly #parts: LevelSwitchParts;
  readonly #timer: Timer;
  #sharesTables = true;
  #peers: readonly string[] = [];
  /** Runs once all peers have seen the new level. */
  #afterSettling: (() => void) | undefined;

  constructor(parts: LevelSwitchParts) {
    const { dispatcher, tracker, clock } = parts;
    this.#parts = parts;
    this.#timer = new Timer(clock, () => this.#afterSettling?.());
    dispatcher.on('lease', (lease) => {
      this.announcers?.leases.receive(lease);
      // Calls at another instance respond to a lease with a hold.
      this.announcers?.holds.review(lease.digest);
    });
    dispatcher.on('holds-reset', (reset) => this.announcers?.holds.receive(reset));
    dispatcher.on('registration', (report) => this.announcers?.registrations.receive(report));
    dispatcher.on('call-count', (count) => this.announcers?.countExchange.receiveCount(count));
    dispatcher.on('call-event', ({ event, instance }) =>
      this.announcers?.countExchange.receiveEvent(event, instance),
    );
    dispatcher.on('keyed-call', (call) => this.announcers?.remoteCalls.receive(call));
    dispatcher.on('dialog-ended', ({ call, dialog }) => tracker.own.ended(call, dialog));
  }

  /** Must be called before the shared tables learn of the new level. */
  viewChanged(): void {
    const shares = sharesTables(this.#parts.view());
    if (shares !== this.#sharesTables) {
      this.#sharesTables = shares;
      for (const table of this.carried) table.levelChanged(shares);
      this.#afterSettling = shares ? this.#risen() : this.#fallen();
      this.#timer.set(this.#parts.clock.now() + leaseLimits.settleMs);
    }
    this.announcers?.viewChanged();
  }

  /** Replaces the other living peers. */
  setPeers(peers: readonly string[]): void {
    this.#peers = peers;
    this.announcers?.holds.setPeers(peers);
  }

  stop(): void {
    this.#timer.stop();
    this.announcers?.stop();
  }

  /**
   * Both mechanisms run until all peers have switched. The state is copied once more at the end, because peers that
   * switch later still announce in the old way.
   */
  #risen(): () => void {
    const { affinity, clock } = this.#parts;
    const announcers = this.announcers!;
    // The shared tables learn of the other peers only after this call.
    clock.schedule(clock.now(), () => this.#sharesTables && this.#import(announcers, 0));
    const risenUnixMs = clock.originMs + clock.now();
    return () => {
      this.#import(announcers, risenUnixMs);
      announcers.stop();
      this.announcers = affinity.older = undefined;
      announcers.remoteCalls.forget(() => true);
      affinity.rebuild();
    };
  }

  #import(announcers: Announcers, registeredSinceUnixMs: number): void {
    const { affinity, tracker, view, clock } = this.#parts;
    const { keyOverrides, shared } = affinity;
    for (const { instance, call, invite, digest } of announcers.remoteCalls.running())
      tracker.of(instance).presume(call, invite, digest);
    for (const [instance, { call, invite }] of announcers.countExchange.running())
      tracker.of(instance).presume(call, invite, noDigest);
    for (const { name, isServer } of view().instances.values()) {
      const isUncounted = isServer === true && !announcers.countExchange.isEnabled;
      if (isUncounted) tracker.history.missedCalls(name);
    }
    for (const lease of [...keyOverrides.all(clock.now)]) {
      if (shared.published.leaseLeftMs(lease.digest) <= 0)
        shared.published.setLease(lease, leaseLimits.sessionMs);
    }
    for (const digest of [...keyOverrides.registrations.digests()]) {
      const registration = keyOverrides.registrations.reportOf(digest);
      const isNew = registration !== undefined && registration.atMs >= registeredSinceUnixMs;
      if (isNew && announcers.registrations.isSender(digest, ''))
        shared.instanceKeys.setRegistration(registration);
    }
  }

  /** An older peer has joined. Peers that have not seen it yet ignore the announcements, so those are repeated. */
  #fallen(): () => void {
    const { affinity, tables, name, instance: own } = this.#parts;
    const announcers = this.announcers ?? new Announcers(this.#parts);
    const announce = this.#export(announcers);
    this.announcers = affinity.older = announcers;
    announcers.holds.setPeers(this.#peers);
    // A call's BYE may now pass an older peer, so only the calls of the local instance stay up to date.
    // Worker processes now add up their counts and pass on only the BYEs of unknown calls, so one of them keeps those.
    const kept = tables.keepersOf(own)[0] === name ? own : undefined;
    tables.forget(
      (shard, table) => table !== formerKeysTable && (shard !== kept || table !== 'calls'),
    );
    affinity.rebuild();
    announce();
    return announce;
  }

  /** Reads the shards that this peer owns, and returns a function that announces their content. */
  #export(announcers: Announcers): () => void {
    const { affinity, tracker, tables, view } = this.#parts;
    const { instanceKeys } = affinity.shared;
    const owned = tables.keptInstances().filter((instance) => tables.owns(instance));
    const registrations = owned.flatMap((instance) =>
      [...instanceKeys.registeredAt(instance)].flatMap(
        (digest) => instanceKeys.registrationOf(instance, digest) ?? [],
      ),
    );
    const calls = owned
      .filter((instance) => view().instances.get(instance)?.isServer === true)
      .flatMap((instance) =>
        [...tracker.of(instance).all()]
          .filter(([, state]) => isAnswered(state))
          .map(([call, state]): KeyedCall => ({
            kind: 'keyed-call',
            instance,
            call,
            invite: '',
            digest: state[at.digest],
          })),
      );
    return () => {
      for (const registration of registrations) announcers.registered(registration);
      for (const report of calls) {
        const { instance, call, invite, digest } = report;
        announcers.countExchange.adopt(instance, { type: 'answered', call, invite });
        if (digest === '') continue;
        announcers.broadcast(report);
        announcers.remoteCalls.receive(report);
      }
    };
  }
}
