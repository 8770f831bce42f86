import { sharesTables } from '../affinity/key-overrides.ts';
import { BoundedCache, own } from '../base/bounded-cache.ts';
import { dialogLimits } from '../calls/limits.ts';
import type { Messenger, RegisteredFlow } from '../cluster/messages/index.ts';
import { peersOf, type ClusterView } from '../cluster/view/index.ts';
import { flowNameOf, flowOfName } from '../sip-proxy/flows/registered-flows.ts';
import type { SharedFlows } from '../sip-proxy/flows/shared-flows.ts';
import type { FlowRegistry } from '../sip-proxy/ports.ts';
import type { CarriedTable } from './level-switch.ts';

export interface FlowAnnouncerParts {
  readonly shared: SharedFlows;
  readonly messenger: Pick<Messenger, 'notify'>;
  readonly view: () => ClusterView;
}

/** Among older peers, the ingress peer announces each WebSocket on which a client has registered to all peers, once. */
export class FlowAnnouncer implements FlowRegistry, CarriedTable {
  readonly #parts: FlowAnnouncerParts;
  /** The client that registered on each flow of the cluster, including closed ones. */
  #clients = newCache();
  /** The latest flow of each client. */
  #latest = newCache();

  constructor(parts: FlowAnnouncerParts) {
    this.#parts = parts;
  }

  registered(client: string, flow: string): void {
    const isKnown = this.#clients.get(flow) === client;
    this.#store(client, flow);
    if (!isKnown) this.#announce(client, flow);
  }

  latestOf(flow: string): string | undefined {
    const client = this.#clients.get(flow);
    return client && this.#latest.get(client);
  }

  /** The sender may have seen a change of the level before or after this peer. */
  receive(announced: RegisteredFlow): void {
    const { shared, view } = this.#parts;
    this.#store(announced.client, flowNameOf(announced));
    if (sharesTables(view())) shared.registered(announced.client, flowNameOf(announced));
  }

  levelChanged(isSharing: boolean): void {
    const { shared } = this.#parts;
    if (isSharing) {
      for (const [flow, client] of this.#clients.entries())
        shared.adopt(client, flow, this.#latest.peek(client) ?? flow);
      [this.#clients, this.#latest] = [newCache(), newCache()];
      return;
    }
    for (const [client, flow] of shared.published()) this.#store(client, flow);
    for (const [client, flow] of [...shared.kept()]) this.registered(client, flow);
  }

  #store(client: string, flow: string): void {
    this.#clients.set(flow, own(client));
    this.#latest.set(client, own(flow));
  }

  #announce(client: string, flow: string): void {
    const { messenger, view } = this.#parts;
    const message = { kind: 'registered-flow', client, ...flowOfName(flow) } as const;
    for (const peer of peersOf(view())) if (peer !== view().self) messenger.notify(peer, message);
  }
}

function newCache(): BoundedCache<string> {
  // The cache has two generations of this size.
  return new BoundedCache(dialogLimits.registeredFlowsMax / 2);
}
