import { hashedShardOf } from '../../cluster/tables/index.ts';
import { EndedLegs } from '../../sessions/recovery/legs/ended-legs.ts';
import { RingingLegs } from '../../sessions/recovery/legs/ringing-legs.ts';
import type { SipEvents } from '../../proxy/sip-proxy/events.ts';
import { moduleFlow } from '../../proxy/sip-proxy/module-flow.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import { parseSipMessage, type SipMessage } from '../../protocol/sip/index.ts';
import type { LegOutlet } from './application.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { Feature } from '../features/feature.ts';

/** Connects the ringing legs of embedded modules to the rest of the peer. `recovery/legs/ringing-legs.ts` has the overview. */
export class ModuleLegs implements Feature, LegOutlet {
  readonly observers: readonly Partial<SipEvents>[];
  readonly ended: EndedLegs;
  onEnded: LegOutlet['onEnded'];
  readonly #ringing: RingingLegs;
  #pipeline: Pipeline | undefined;

  constructor(node: ClusterNode) {
    const { config, tables, world } = node;
    const shared = { self: config.name, tables, clock: world.clock, counters: world.counters };
    this.ended = new EndedLegs({
      ...shared,
      pipeline: () => this.#pipeline,
      onOwnEnded: (ending) => this.onEnded?.(ending),
    });
    this.#ringing = new RingingLegs({
      ...shared,
      epoch: world.epoch,
      ended: this.ended,
      presence: node.presence,
      reportMissed: (leg) => {
        const shards = node.membership.failedPeers().map(hashedShardOf);
        for (const peer of new Set(shards.flatMap((shard) => tables.keepersOf(shard))))
          if (peer !== config.name) node.messenger.notify(peer, { kind: 'cancel-missed', leg });
      },
    });
    node.dispatcher.on('cancel-missed', ({ leg }) => this.#ringing.endMissed(() => leg));
    const sentBy = (instance: string, message: SipMessage): void => {
      if (instance === node.instance) this.#ringing.sent(message);
    };
    const responded: SipEvents['responded'] = (response, _, flow) => {
      if (flow !== moduleFlow || response.status < 200 || response.cseqMethod !== 'INVITE') return;
      this.#ringing.responded(response);
      this.ended.responded(response);
    };
    this.observers = [
      config.application.kind === 'embedded' ? { sentBy, responded } : { responded },
    ];
  }

  start(pipeline: Pipeline): void {
    this.#pipeline = pipeline;
  }

  stop(): void {
    this.#pipeline = undefined;
    this.#ringing.stop();
  }

  answerResumed(invite: Buffer): void {
    const parsed = parseSipMessage(invite);
    if (parsed.ok) this.ended.answered(parsed.message);
  }
}
