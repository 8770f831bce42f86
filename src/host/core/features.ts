import type { HttpStages } from '../../proxy/http-proxy/stage.ts';
import { MovedFlows } from '../../proxy/sip-proxy/flows/moved-flows.ts';
import { SharedFlows } from '../../proxy/sip-proxy/flows/shared-flows.ts';
import type { StageServices } from '../../proxy/sip-proxy/ports.ts';
import type { DryServices } from '../../observability/diagnostics/explain/explain-sip.ts';
import { StoredValueMessages } from '../../sessions/replication/stored-value-messages.ts';
import type { Feature, FeatureDefinition } from '../features/feature.ts';
import { featureDefinitions } from '../features/index.ts';
import { acceptedLogins } from './accepted-logins.ts';
import { ClosedPages } from './closed-pages.ts';
import type { ClusterNode } from './cluster-node.ts';
import { MediaService } from './media.ts';
import { ModuleLegs } from './module-legs.ts';
import { Recovery } from './recovery.ts';
import { TrunkService } from './trunk-service.ts';

/**
 * Builds the features of a core, and collects what they give to the pipelines. Those of `features/index.ts` are known only
 * by their interface. The others, such as trunks, reach into transactions and failover, so the core knows them by name.
 */
export class Features {
  readonly trunks: TrunkService;
  readonly media: MediaService;
  readonly recovery: Recovery;
  readonly legs: ModuleLegs;
  readonly pages: ClosedPages;
  /** Handles the `proxy-keep` headers; undefined unless the upstream application stores session values in its peer. */
  readonly storedValues: StoredValueMessages | undefined;
  /** All features, in the order in which they observe a message. */
  readonly all: readonly Feature[];
  readonly services: StageServices;
  readonly #registered: ReadonlyMap<FeatureDefinition, Feature>;

  /** @param recorders the recorders of the status checks, which are among the features so that they can observe SIP */
  constructor(node: ClusterNode, recorders: readonly Feature[]) {
    const { tables, world } = node;
    const flowParts = { tables, clock: world.clock, counters: world.counters };
    this.trunks = new TrunkService(node);
    this.media = new MediaService(node);
    this.#registered = new Map(
      featureDefinitions.map((it) => [it, it.create(node, this.trunks.table)]),
    );
    this.recovery = new Recovery(node, this.media);
    this.legs = new ModuleLegs(node);
    const movedFlows = new MovedFlows(flowParts);
    const flowRegistry = new SharedFlows(flowParts);
    this.pages = new ClosedPages(node, movedFlows, flowRegistry);
    this.all = [
      this.trunks,
      this.media,
      ...this.#registered.values(),
      acceptedLogins(node),
      this.recovery,
      this.recovery.repairLog,
      this.legs,
      this.pages,
      ...recorders,
    ];
    this.storedValues = storedValuesOf(node);
    this.services = this.all.reduce<StageServices>(
      (collected, { services }) => ({ ...collected, ...services }),
      {
        placed: this.all.flatMap(({ sipStage }) => sipStage ?? []),
        sessionValues: this.storedValues,
        flowRegistry,
        lineRegistry: new SharedFlows(flowParts, 'lines'),
        movedFlows,
      },
    );
  }

  get httpStages(): HttpStages {
    const deciding = this.all.flatMap(({ httpDecidingStage }) => httpDecidingStage ?? []);
    if (deciding.length > 1) throw new TypeError('only one feature may have httpDecidingStage');
    return {
      stages: this.all.flatMap(({ httpStage }) => httpStage ?? []),
      decidingStage: deciding[0],
    };
  }

  /** The services for `explain`. It gets the dry run of each feature's stage, and never the live one. */
  get dryServices(): DryServices {
    const { flowRegistry, trunkLogins, trunkAdmission } = this.services;
    const placed = this.all.flatMap(({ sipStage }) =>
      sipStage === undefined ? [] : { place: sipStage.place, create: sipStage.createDry },
    );
    return { placed, flowRegistry, trunkLogins, trunkAdmission };
  }

  /** Returns what a registered definition has created. */
  of<Part extends Feature>(definition: FeatureDefinition<Part>): Part {
    return this.#registered.get(definition) as Part;
  }
}

function storedValuesOf(node: ClusterNode): StoredValueMessages | undefined {
  const { config, world, stamper, view, sessions } = node;
  const values = sessions?.values;
  const count = (reason: string): void => world.counters.count('sessions', reason);
  return values && new StoredValueMessages({ values, stamper, count, pool: config.pool, view });
}
