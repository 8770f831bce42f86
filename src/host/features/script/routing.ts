import { pathRedactor } from '../../../proxy/http-proxy/issuers/id-rules.ts';
import type { SipEvents } from '../../../proxy/sip-proxy/events.ts';
import type { Pipeline } from '../../../proxy/sip-proxy/pipeline.ts';
import type { ClusterNode } from '../../core/cluster-node.ts';
import type { Feature, FeatureStage } from '../feature.ts';
import { HttpScriptStage } from './http/stage.ts';
import type { RoutingScript } from './interface.ts';
import { ScriptRunner } from './runner.ts';
import { onWire } from './sip/entry.ts';
import { Rulings } from './sip/rulings.ts';
import { SipScriptStage } from './sip/stage.ts';

type ScriptNode = Pick<ClusterNode, 'config' | 'dispatcher' | 'membership' | 'world'>;

/** Holds the routing script that is in force, and connects it to the pipelines and to the other peers. */
export class ScriptRouting implements Feature {
  readonly runner: ScriptRunner;
  /** A script may have side effects, so `explain` does not run it. */
  readonly sipStage: FeatureStage = {
    place: 'decide',
    create: () => this.#stage,
    createDry: () => undefined,
  };
  readonly httpDecidingStage: HttpScriptStage;
  readonly observers: readonly Partial<SipEvents>[] = [
    { rejected: (request, rejection) => this.#stage?.rejected(request, rejection) },
  ];
  readonly #node: ScriptNode;
  #script: RoutingScript | undefined;
  #pipeline: Pipeline | undefined;
  /** These two exist only once a script has had the function `sip`, so that a site without one pays nothing. */
  #stage: SipScriptStage | undefined;
  #rulings: Rulings | undefined;

  constructor(node: ScriptNode) {
    const { dispatcher, world } = node;
    this.#node = node;
    this.runner = new ScriptRunner(world);
    this.httpDecidingStage = new HttpScriptStage({
      runner: this.runner,
      counters: world.counters,
      redact: pathRedactor(node.config.http.sessionIds),
      script: () => this.#script,
      timeoutMs: () => node.config.rules.scriptTimeoutMs,
    });
    dispatcher.answer('claim-script', ({ name, peer }) => {
      const entry = this.#rulings?.grant(name, peer);
      return entry && onWire(entry);
    });
    dispatcher.answer('find-ruling', ({ name, purpose, peer }) =>
      this.#rulings?.answer(name, purpose, peer),
    );
    dispatcher.on('script-ruling', ({ name, entry }) => void this.#rulings?.learn(name, entry));
  }

  get script(): RoutingScript | undefined {
    return this.#script;
  }

  /** Puts a script in force for the requests that arrive from now on, or removes it. */
  use(script: RoutingScript | undefined): void {
    this.#script = script;
    this.#addStage();
  }

  start(pipeline: Pipeline): void {
    this.#pipeline = pipeline;
    this.#addStage();
  }

  #addStage(): void {
    const pipeline = this.#pipeline;
    if (pipeline === undefined || this.#script?.sip === undefined || this.#stage !== undefined)
      return;
    const { config, membership, world } = this.#node;
    const { options, searcher } = pipeline;
    const timeoutMs = (): number => config.rules.scriptTimeoutMs;
    this.#rulings = new Rulings(options, searcher, timeoutMs);
    this.#stage = new SipScriptStage({
      options,
      rulings: this.#rulings,
      runner: this.runner,
      clocks: {
        unixMs: world.clock.unixMs,
        clocksAheadMs: () => membership.clocks.aheadMs.values(),
      },
      script: () => this.#script,
      timeoutMs,
    });
    pipeline.reload();
  }
}
