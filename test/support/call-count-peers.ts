import { Counters } from '../../src/base/counters.ts';
import { CallCounts } from '../../src/calls/call-counts.ts';
import { callCountLimits } from '../../src/calls/limits.ts';
import { CallCountExchange } from '../../src/legacy/call-count-exchange.ts';
import type { ClusterView } from '../../src/cluster/view/index.ts';
import { parsed, type PipelineOverrides } from './pipeline-parts.ts';
import { PipelinePeer, connected } from './pipeline-peer.ts';
import { request } from './sip-text.ts';

/** Runs peers that select by least calls. Each has its own instance, and all share one virtual clock. */
export class CallCountPeers {
  readonly peers: Map<string, PipelinePeer> = new Map<string, PipelinePeer>();
  readonly countExchange: Map<string, CallCountExchange> = new Map<string, CallCountExchange>();
  readonly counters: Counters = new Counters();
  /** These peers receive no notifications. */
  readonly deaf: Set<string> = new Set<string>();
  notes = 0;
  nowMs = 1_000;

  constructor(names: readonly string[], viewOf: (name: string) => ClusterView) {
    for (const name of names) {
      const countExchange = this.#exchangeOf(name);
      const overrides: PipelineOverrides = {
        algorithm: () => 'least-calls',
        callCounts: countExchange.counts,
      };
      this.countExchange.set(name, countExchange);
      this.peers.set(name, new PipelinePeer(name, viewOf(name), overrides));
    }
    connected([...this.peers.values()]);
  }

  /** Advances the clock by one report interval, so that the peers send their call counts. */
  tick(): void {
    this.nowMs += callCountLimits.reportIntervalMs;
    for (const peer of this.peers.values()) peer.nowMs = this.nowMs;
    for (const countExchange of this.countExchange.values()) {
      countExchange.counts.tick(this.peers.size, this.nowMs);
      countExchange.step();
    }
  }

  hangUp(callId: string): void {
    const bye = parsed(request({ method: 'BYE', callId, toTag: 't', cseq: 2 }));
    for (const { dialogs } of this.peers.values()) dialogs.observe(bye, 'to');
  }

  /** Calls of each instance that has a peer. */
  get sizes(): readonly number[] {
    return [...this.peers.values()].map(({ dialogs }) => dialogs.size);
  }

  #exchangeOf(name: string): CallCountExchange {
    return new CallCountExchange({
      name,
      counts: new CallCounts(),
      instance: name,
      ownCalls: () => this.peers.get(name)!.dialogs.size,
      isNeeded: () => true,
      view: () => this.peers.get(name)!.view,
      counters: this.counters,
      now: () => this.nowMs,
      notify: (peer, message) => {
        this.notes++;
        if (this.deaf.has(peer)) return;
        const to = this.countExchange.get(peer);
        if (message.kind === 'call-count') to?.receiveCount(message);
        else to?.receiveEvent(message.event, message.instance);
      },
    });
  }
}
