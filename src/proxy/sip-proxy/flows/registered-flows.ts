import { BoundedCache, own } from '../../../base/bounded-cache.ts';
import { dialogLimits } from '../../../cluster/calls/limits.ts';
import {
  hash64,
  headerParameter,
  parseNameAddress,
  readUri,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { FlowRegistry, PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { readReturnPath } from '../rewrite/return-path.ts';
import { flowTransports, type FlowId } from './flow-id.ts';
import { dialogToken, readFlowToken } from './flow-token.ts';

export interface Flow {
  readonly peer: string;
  readonly flow: string;
}

/**
 * Moves the calls of a browser to the WebSocket on which it last registered. After a reconnect, JsSIP and SIP.js send a
 * REGISTER but nothing in their calls, so the route sets still name the closed connection.
 *
 * A client is identified by its address of record and its Contact. Only a REGISTER that the registrar has accepted
 * counts, so a client cannot take over the calls of another user. The flows are shared with other peers
 * (shared-flows.ts), because any peer may serve the client's calls and the previous ingress peer may be gone.
 */
export class RegisteredFlows {
  /** Whether phones on TCP and TLS are tracked too. Only the repair of a call follows them, once their former flow has failed. */
  tracksPhones = false;
  readonly #options: PipelineOptions;
  readonly #registry: FlowRegistry | undefined;
  /** The Contact URI and the device of the latest REGISTER on each connection of this peer. */
  readonly #contacts = new BoundedCache<readonly [uri: string, device: string]>(
    dialogLimits.registeredFlowsMax,
  );

  constructor(options: PipelineOptions, registry: FlowRegistry | undefined) {
    this.#options = options;
    this.#registry = registry;
  }

  /** Notes the Contact of a REGISTER, or redirects an in-dialog request for a client that has registered again. */
  follow(request: SipRequest): SipRequest {
    const { message, recognised, sender } = request;
    if (message.method === 'REGISTER') this.#noteContact(request);
    const { flow: routed, isFlowOnward } = recognised;
    if (routed?.isPath !== false || (sender === undefined && !isFlowOnward)) return request;
    const latest = isWebSocket(routed.flow) ? this.#movedTo(routed) : undefined;
    if (latest === undefined) return request;
    const { stamper } = this.#options;
    const token = dialogToken(latest.peer, latest.flow, message.callId, stamper);
    const flow = readFlowToken(token, message.callId, stamper);
    return typeof flow === 'object' ? { ...request, recognised: { ...recognised, flow } } : request;
  }

  /** Returns a dialog's token for the flow that has replaced the one in the given token. */
  successorOf(token: string, callId: string): string | undefined {
    const { stamper } = this.#options;
    const routed = readFlowToken(token, callId, stamper);
    const latest = typeof routed === 'object' ? this.#movedTo(routed) : undefined;
    return latest && dialogToken(latest.peer, latest.flow, callId, stamper);
  }

  /** Records a client's flow if this response accepts its REGISTER on a connection of this peer. */
  observe(response: SipMessage): void {
    if (response.status !== 200 || response.cseqMethod !== 'REGISTER') return;
    const { names, stamper } = this.#options;
    const path = readReturnPath(response, stamper);
    if (path?.ingressPeer !== names.self) return;
    const [contact, device = ''] = this.#contacts.get(path.flow) ?? [];
    if (contact === undefined || !hasBinding(response, contact)) return;
    const client = hash64(uriOf(response.header('to')), ' ', device);
    this.#registry?.registered(client, flowNameOf({ peer: names.self, flow: path.flow }));
  }

  /** The port in a phone's Contact changes with its connection. The connection of a proxy carries the calls of many phones. */
  #noteContact({ message, arrival }: SipRequest): void {
    if (arrival.transport === 'UDP') return;
    const uri = own(uriOf(message.header('contact')));
    if (isWebSocket(arrival.flow)) return this.#contacts.set(arrival.flow, [uri, uri]);
    if (!this.tracksPhones || message.secondVia !== undefined) return;
    const instance = headerParameter(message.header('contact') ?? '', '+sip.instance');
    const device = instance ?? `${arrival.address} ${uri.replace(/:\d+(?=;|$)/u, '')}`;
    this.#contacts.set(arrival.flow, [uri, hash64(arrival.transport, device)]);
  }

  #movedTo(routed: Flow): Flow | undefined {
    const name = flowNameOf(routed);
    const latest = this.#registry?.latestOf(name) ?? name;
    return latest === name ? undefined : flowOfName(latest);
  }
}

/**
 * Whether the registrar lists a binding for a Contact (RFC 3261 section 10.3 step 8). Only the user part is compared,
 * because Asterisk may replace the host.
 */
export function hasBinding(response: SipMessage, contact: string): boolean {
  const user = readUri(contact)?.user;
  if (user === undefined) return false;
  return response.headers('contact').some((value) => readUri(uriOf(value))?.user === user);
}

export function uriOf(value = ''): string {
  return parseNameAddress(value)?.uri ?? '';
}

function isWebSocket(flow: FlowId): boolean {
  const transport = flowTransports[flow.charAt(0)];
  return transport === 'WS' || transport === 'WSS';
}

/** Returns a name for a flow that is unique in the cluster. */
export function flowNameOf({ peer, flow }: Flow): string {
  return `${peer} ${flow}`;
}

export function flowOfName(name: string): Flow {
  const [peer = '', flow = ''] = name.split(' ');
  return { peer, flow };
}
