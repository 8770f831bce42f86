import type { RouteUri } from '../../../protocol/sip/index.ts';
import { addressOf } from '../addressed.ts';
import { isOwn } from '../arrival.ts';
import type { FlowToken } from '../flows/flow-token.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { staysInside } from '../sender.ts';
import { dialledTrunk } from '../trunks/dialled-trunk.ts';
import { farEndOf } from './dialog-targets.ts';
import { writeFor } from './leg.ts';
import { findTargets, hostPortOf, listenerFor, nextHopOf } from './next-hop.ts';
import { isFlowOf, sendToFlow } from './to-flow.ts';
import { sendOut, type Outgoing } from './to-target.ts';

/*
 * Sends the requests that leave the cluster.
 *
 * A request for a client whose flow a Route names is sent on that flow (RFC 5626), through the peer that holds the
 * flow. Any other request of an application goes to its Route or Request-URI, resolved by RFC 3263, and the targets are
 * tried in order. A request from outside is never sent to a host that it names, so the cluster is not an open relay.
 *
 * The sender gets 430 if the flow is gone, and 500 if no target is reachable. For an application's in-dialog request
 * over TCP or TLS, the connection of the phone's latest REGISTER and then the Contact are tried before the 430.
 */

/**
 * Sends a request that leaves the cluster: to the client whose flow it names (RFC 5626) or, if an application sent it,
 * to its Route or Request-URI.
 *
 * @returns false if the request stays in the cluster and must be routed to an instance
 */
export function sendIfOutgoing(
  request: SipRequest,
  options: PipelineOptions,
  outgoing: Outgoing,
): boolean {
  const exit = exitOf(request, options);
  if (exit === undefined) return false;
  if (exit !== 'target') sendToFlow(request, exit, options, outgoing);
  else {
    sendOut(request, options, outgoing);
    if (request.message.method === 'ACK') copyToSource(request, options);
  }
  return true;
}

/** Returns the flow on which a request leaves the cluster, `target` if its next hop is resolved, or undefined if it stays. */
export function exitOf(
  request: SipRequest,
  options: PipelineOptions,
): FlowToken | 'target' | undefined {
  const { recognised, sender } = request;
  const { flow, isFlowOnward } = recognised;
  const isForOther = flow?.isPath === true || isFlowOnward || sender !== undefined;
  if (flow !== undefined && isForOther && !isFlowOf(flow, request, options)) return flow;
  return sender === undefined || isForInstance(request, options) ? undefined : 'target';
}

/** Whether a server's request is for another instance. */
function isForInstance(request: SipRequest, options: PipelineOptions): boolean {
  if (request.decided?.pool !== undefined) return true;
  const hop = nextHopOf(request);
  return (
    hop !== undefined && isInside(hop, request, options) && dialledTrunk(request) === undefined
  );
}

/**
 * Sends a second copy of an ACK to the source of the response, if that source is only a fallback for the next hop. Other
 * requests reach it by failover, but an ACK has no response whose absence would show that it was lost. A callee ignores
 * a duplicate ACK.
 */
function copyToSource(request: SipRequest, options: PipelineOptions): void {
  const source = farEndOf(request, options.stamper)?.source;
  if (source === undefined) return;
  findTargets(request, options, ([first, ...fallbacks]) => {
    const target = fallbacks.find((each) => hostPortOf(each) === hostPortOf(source));
    const listener = target && listenerFor(target, options.names);
    if (!target || !listener || target.transport === 'TLS') return;
    if (target.transport !== first?.transport) return;
    const trunk = options.trunks?.named(target.trunk);
    const copy = writeFor({ target, listener, id: '', trunk }, request, options);
    options.ports.send(target, copy, () => undefined);
  });
}

/**
 * Whether the next hop of a server's request is the cluster or one of its servers. Servers with a sidecar peer usually
 * all have the same loopback address, so the address does not identify a server. In that case the stamp in the Route
 * identifies the server.
 */
function isInside(hop: RouteUri, request: SipRequest, options: PipelineOptions): boolean {
  // A callee behind NAT may have the same private address as one of our servers.
  if (farEndOf(request, options.stamper)?.source !== undefined) return isOwn(options.names, hop);
  const view = options.view();
  if (staysInside(hop, options.names, view)) return true;
  const { recognised, sender = '' } = request;
  if (recognised.stamp === undefined) return false;
  const instance = view.instances.get(recognised.stamp.beroute) ?? view.instances.get(sender);
  return instance?.applications.includes(addressOf(hop)) === true;
}
