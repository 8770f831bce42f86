import { Timer } from '../../base/timer.ts';
import type { DialogState } from '../../protocol/sip/index.ts';
import type { FlowId } from '../../proxy/sip-proxy/flows/flow-id.ts';
import { unverifiedWebSocketIn } from '../../proxy/sip-proxy/flows/flow-token.ts';
import type { MovedFlows } from '../../proxy/sip-proxy/flows/moved-flows.ts';
import { flowNameOf } from '../../proxy/sip-proxy/flows/registered-flows.ts';
import type { FlowRegistry } from '../../proxy/sip-proxy/ports.ts';
import { applicationLimits } from '../../sessions/module/limits.ts';
import type { ClosedFlows } from '../../sessions/module/supervision/call-supervisor.ts';
import type { PageOutlet } from './application.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { Feature } from '../features/feature.ts';

/**
 * Reports to all embedded modules that a browser has closed a page with a SIP WebSocket, because such a page sends no BYE
 * or CANCEL. Only the peer with the connection sees it close, and any instance may have its calls. If a report is lost, the
 * regular probes end those calls.
 */
export class ClosedPages implements Feature, PageOutlet {
  onClosed: PageOutlet['onClosed'];
  readonly #node: ClusterNode;
  readonly #moved: MovedFlows;
  readonly #registry: FlowRegistry;
  readonly #timer: Timer;
  /** The names of the flows that the local module has yet to receive. It searches all its calls, so it gets them in batches. */
  #closed = new Set<string>();

  constructor(node: ClusterNode, moved: MovedFlows, registry: FlowRegistry) {
    this.#node = node;
    this.#moved = moved;
    this.#registry = registry;
    this.#timer = new Timer(node.world.clock, () => this.#deliver());
    node.dispatcher.on('page-closed', (flow) => this.#add(flowNameOf(flow)));
  }

  /** Must be called when the client of a WebSocket at this peer has gone away. */
  closed(flow: FlowId): void {
    const { view, messenger, config } = this.#node;
    const report = { kind: 'page-closed', peer: config.name, flow } as const;
    this.#add(flowNameOf(report));
    for (const { name, sessions } of view().instances.values())
      if (sessions === 'module' && name !== config.name) messenger.notify(name, report, true);
  }

  stop(): void {
    this.onClosed = undefined;
    this.#timer.stop();
  }

  #add(flow: string): void {
    if (this.onClosed === undefined) return;
    this.#closed.add(flow);
    this.#timer.noLaterThan(this.#node.world.clock.now() + applicationLimits.closedPagesBatchMs);
  }

  #deliver(): void {
    const closed = this.#closed;
    this.#closed = new Set();
    const flows: ClosedFlows = {
      hasRoute: (route = '') => closed.has(flowNameIn(route)),
      hasDialog: (dialog) => closed.has(this.#currentFlowOf(dialog)),
    };
    this.onClosed?.(flows);
  }

  /** A client may have moved to another connection with an in-dialog request or a REGISTER. */
  #currentFlowOf({ callId, remoteTag, routes: [own = ''] }: DialogState): string {
    const routed = flowNameIn(own);
    if (routed === '') return '';
    const flow = flowNameIn(this.#moved.tokenFor(callId, remoteTag)) || routed;
    return this.#registry.latestOf(flow) ?? flow;
  }
}

function flowNameIn(text: string): string {
  const flow = unverifiedWebSocketIn(text);
  return flow === undefined ? '' : flowNameOf(flow);
}
