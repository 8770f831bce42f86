import { LimitedLog } from '../../base/limited-log.ts';
import { answerOf } from '../../cluster/messages/index.ts';
import type { FeatureStates, StateAge } from '../../observability/status/check.ts';
import type { PeerReport } from '../../observability/status/report.ts';
import { Engines, type EngineStatus } from '../../proxy/media/engines.ts';
import { countSilence } from '../../proxy/media/quality.ts';
import { Releases } from '../../proxy/media/releases.ts';
import { SessionChanges } from '../../proxy/media/session-changes.ts';
import { Sessions } from '../../proxy/media/sessions.ts';
import type { SipEvents } from '../../proxy/sip-proxy/events.ts';
import { Anchoring } from '../../proxy/sip-proxy/media/anchoring.ts';
import { keysOf } from '../../proxy/sip-proxy/media/plan.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import type { ClusterNode } from './cluster-node.ts';
import { hostProbeOf } from './host-probe.ts';
import type { Feature } from '../features/feature.ts';

export interface MediaStatus {
  /** The admin API promises this member. */
  readonly hasOlderPeers: false;
  readonly engines: readonly EngineStatus[];
}

/** Connects media anchoring to the rest of the peer. */
export class MediaService implements Feature {
  readonly engines: Engines;
  readonly changes: SessionChanges;
  readonly releases: Releases;
  readonly observers: readonly Partial<SipEvents>[];
  readonly #node: ClusterNode;
  readonly #log: LimitedLog;
  #pipeline: Pipeline | undefined;
  /** Undefined until a peer has engines. It outlasts their removal, because their calls go on. */
  #anchoring: Anchoring | undefined;
  #cookieSeed: string | undefined;
  #cookieCount = 0;

  constructor(node: ClusterNode) {
    const { world, tables, dispatcher } = node;
    const { clock, counters } = world;
    this.#node = node;
    this.#log = new LimitedLog(world.log, clock.now);
    this.engines = new Engines({
      ...{ clock, counters, tables, log: this.#log, guard: this.#guard },
      send: (address, datagram) => world.sip.sendToEngine?.(address, datagram),
      probeHost: hostProbeOf(world),
      newCookie: () => this.#newCookie(),
      published: () => this.#startAnchoring(),
    });
    this.changes = new SessionChanges(tables, counters);
    this.releases = new Releases(this.engines, this.changes);
    this.observers = [
      { mediaEnded: (_bye, found) => countSilence(found, clock.unixMs(), counters) },
    ];
    dispatcher.answer('find-offer', ({ offer }) =>
      answerOf(this.#anchoring?.unanswered.engineOf(offer)),
    );
  }

  /** Undefined without `media`. */
  get status(): MediaStatus | undefined {
    if (!this.engines.isConfigured) return undefined;
    return {
      hasOlderPeers: false,
      engines: this.engines.status,
    };
  }

  get pending(): number {
    const responding = this.engines.all.filter(({ state }) => state === 'up');
    return responding.reduce((sum, { client }) => sum + client.size, 0);
  }

  get states(): FeatureStates {
    const known = this.status?.engines.filter(({ state }) => state !== 'unknown') ?? [];
    const byName = new Map(known.map((it) => [it.name, it.isDraining ? 'draining' : it.state]));
    return { subject: 'media engine', byName };
  }

  report(_nowMs: number, forMs: StateAge): Pick<PeerReport, 'media'> {
    const { status } = this;
    if (status === undefined) return {};
    const engines = status.engines.map((it) => ({ ...it, forMs: forMs('media engine', it.name) }));
    return { media: { ...status, engines } };
  }

  start(pipeline: Pipeline): void {
    this.#pipeline = pipeline;
    this.reload();
  }

  reload(): void {
    if (this.#pipeline === undefined) return;
    const { media, trunks, sip } = this.#node.config;
    const interfaces = [...trunks, ...sip.listeners].flatMap(
      (it) => it.mediaOptions?.interface ?? [],
    );
    this.engines.configure(media, interfaces);
    this.#startAnchoring();
  }

  stop(): void {
    this.engines.stop();
    this.#anchoring?.unanswered.stop();
  }

  #startAnchoring(): void {
    const [{ engines, changes, releases }, pipeline, log] = [this, this.#pipeline, this.#log];
    if (pipeline === undefined || this.#anchoring !== undefined || !engines.isInUse) return;
    const { options, waiting } = pipeline;
    const { counters, clock } = this.#node.world;
    const sessions = new Sessions({
      ...{ engines, changes, counters, log },
      contextOf: (session) => ({
        options: keysOf(session, options).mediaOptions ?? {},
        unixMs: clock.unixMs(),
      }),
    });
    const parts = { options, engines, sessions, changes, releases, log };
    options.media = this.#anchoring = new Anchoring(parts, waiting);
    pipeline.reload();
  }

  /** An engine has one cache for the cookies of all its clients, so they must differ between processes and their runs. */
  #newCookie(): string {
    const { stamper, config, world } = this.#node;
    this.#cookieSeed ??= stamper.sign('media', `${config.name} ${world.epoch} ${world.random()}`);
    return `${this.#cookieSeed}.${++this.#cookieCount}`;
  }

  readonly #guard = (step: () => void): void => {
    try {
      step();
    } catch (err) {
      this.#node.world.counters.count('sip_drops', 'defect');
      this.#log.error(
        { err },
        'internal error while anchoring the media of a SIP message; the message was dropped',
      );
    }
  };
}
