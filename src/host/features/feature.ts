import type { Logger } from 'pino';
import type { Recorder } from '../../observability/status/check.ts';
import type { Notice } from '../../observability/status/notice.ts';
import type { Note } from '../../observability/status/shape.ts';
import type { DecidingStage, HttpStage } from '../../proxy/http-proxy/stage.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import type { PlacedStage, StageServices } from '../../proxy/sip-proxy/ports.ts';
import type { Trunks } from '../../proxy/sip-proxy/trunks/trunks.ts';
import type { CounterTexts } from '../admin/metrics/counter-texts.ts';
import type { Sample } from '../admin/metrics/text.ts';
import type { Route } from '../admin/route.ts';
import type { Config } from '../config/index.ts';
import type { ClusterNode } from '../core/cluster-node.ts';
import type { IssuedPairs } from '../io/accept/tls-credentials.ts';
import type { CopyMessage } from '../io/sip-mirror.ts';

/*
 * A feature lives in one folder, whose `index.ts` exports a `FeatureDefinition`. The list in `features/index.ts` registers it.
 *
 * A feature has up to two parts. The `Feature` is pure, and every core has it, also in the simulator. The `HostedPart` may
 * do I/O, and only a real peer has it. Its code is in the subfolder `hosted`, which `host` imports when it is called.
 */

export interface FeatureDefinition<Part extends Feature = Feature> {
  /** Runs at every peer, even if the configuration turns the feature off, because all peers must define the same tables. */
  create(node: ClusterNode, trunks: Trunks): Part;
  /** The feature's own counters. */
  readonly counters?: CounterTexts;
  /** Maps counters of the core, such as `sip_drops`, to the further reasons that the feature counts there. */
  readonly reasons?: Readonly<Record<string, readonly string[]>>;
  readonly gauges?: readonly Gauge<Part>[];
  /** Runs once while a real peer starts, before its sockets are bound. */
  host?(feature: Part, peer: FeatureHost): Promise<HostedPart>;
}

/** The pure part of a feature. It defines its tables and subscribes to messages from other peers when it is created. */
export interface Feature extends Recorder {
  readonly sipStage?: FeatureStage;
  readonly httpStage?: HttpStage | undefined;
  /** Only one feature may have this stage, because a request has one decision. */
  readonly httpDecidingStage?: DecidingStage;
  /** What a feature of the core, such as trunks, gives to its stages in `stages.ts`. */
  readonly services?: StageServices;
  /** The number of unfinished commands that a shutdown waits for. */
  readonly pending?: number;

  /** Returns notes for `sailring status`. Only the queried peer is asked, so use {@link Service.notices} for the state of one process. */
  notes?(): readonly Note[];
  /** Runs when the SIP sockets are bound, before the first message. */
  start?(pipeline: Pipeline): void;
  /** Runs when a reload has changed these configuration keys, possibly before {@link start}. */
  reload?(keys: readonly string[]): void;
  /** Stops all timers. */
  stop?(): void;
}

export interface FeatureStage extends PlacedStage {
  /**
   * Creates the stage that `sailring explain` runs in place of the live one. It must decide at once, and change nothing
   * but the counters and events in its options, which are discarded.
   */
  readonly createDry: PlacedStage['create'];
}

export interface Gauge<Part> {
  /** The name without the prefix `sailring_`. */
  readonly name: string;
  readonly help: string;
  /** @param feature undefined while the reference of metrics is generated, which needs a sample for each label value */
  samples(feature: Part | undefined): readonly Sample[];
}

/** What a real peer offers to the hosted parts. */
export interface FeatureHost {
  readonly node: ClusterNode;
  readonly log: Logger;
  /** Sets or removes the function that gets a copy of each SIP message on the sockets. */
  readonly tapSip: (copy: CopyMessage | undefined) => void;
  /** Sets the supplier of the listeners' issued certificates. */
  readonly supplyCertificates: (supplier: IssuedPairs) => void;
  /** Makes the listeners ask that supplier again. */
  readonly reloadCertificates: () => void;
}

/** The part of a feature that only a real peer has. */
export interface HostedPart {
  /**
   * Routes of the admin API. `admin/openapi/operations.ts` must describe each one. A request reaches one worker process,
   * unless its route has `isForEach`.
   */
  readonly routes?: readonly Route[];
  /** They start after the stored cluster state has been read, and stop after the sockets have closed. */
  readonly services?: readonly Service[];
  /**
   * Reads the feature's own files for a reload, and rejects if that must fail. It changes nothing.
   * @param undo takes what must be released if the reload is rejected afterwards
   * @returns a function that puts the result in force, and returns the keys whose files have changed
   */
  prepareReload?(config: Config, undo: DisposableStack): Promise<() => readonly string[]>;
  /** The digest of a file that must be the same on all peers. It joins the announced digest of the rules. */
  readonly rulesDigest?: string | undefined;
  /** Runs when a reload has changed these configuration keys, before the core learns of them, and possibly before the services have started. */
  reload?(keys: readonly string[]): void;
}

/** Something that a peer starts and stops, such as a file or a connection. */
export interface Service {
  start(): Promise<void> | void;
  stop(): Promise<void> | void;
  /** Returns the faults that `sailring status` shows for this peer. */
  notices?(): readonly Notice[];
}
