import { CallCounts } from '../../src/cluster/calls/call-counts.ts';
import { callCountLimits } from '../../src/cluster/calls/limits.ts';
import type { ClusterView } from '../../src/cluster/view/index.ts';
import { parsed, type PipelineOverrides } from './pipeline-parts.ts';
import { PipelinePeer, connected } from './pipeline-peer.ts';
import { request } from './sip-text.ts';

/** Runs peers that select by least calls. Each has its own instance, and all learn the true call counts once per interval. */
export class CallCountPeers {
  readonly peers: Map<string, PipelinePeer> = new Map<string, PipelinePeer>();
  readonly #counts: CallCounts[] = [];
  nowMs = 1_000;

  constructor(names: readonly string[], viewOf: (name: string) => ClusterView) {
    for (const name of names) {
      const callCounts = new CallCounts();
      const overrides: PipelineOverrides = { algorithm: () => 'least-calls', callCounts };
      this.#counts.push(callCounts);
      this.peers.set(name, new PipelinePeer(name, viewOf(name), overrides));
    }
    connected([...this.peers.values()]);
  }

  /** Advances the clock by one report interval, and gives each peer the call counts. */
  tick(): void {
    this.nowMs += callCountLimits.reportIntervalMs;
    for (const peer of this.peers.values()) peer.nowMs = this.nowMs;
    for (const counts of this.#counts) {
      counts.tick(this.peers.size, this.nowMs);
      for (const [name, { dialogs }] of this.peers) counts.replace(name, dialogs.size, this.nowMs);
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
}
