import { BoundedCache, own } from '../../base/bounded-cache.ts';
import { dialogLimits } from '../../calls/limits.ts';
import type { RegisteredFlow } from '../../cluster/messages/index.ts';
import { hash64, parseNameAddress, readUri, type SipMessage } from '../../sip/index.ts';
import type { FlowRegistry, PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { readReturnPath } from '../rewrite/return-path.ts';
import { flowTransports, type FlowId } from './flow-id.ts';
import { dialogToken, readFlowToken } from './flow-token.ts';

type Flow = Pick<RegisteredFlow, 'peer' | 'flow'>;

/**
 * Moves the calls of a browser to the WebSocket on which it last registered. After a reconnect, JsSIP and SIP.js send a
 * REGISTER but nothing in their calls, so the route sets still name the closed connection.
 *
 * A client is identified by its address of record and its Contact. Only a REGISTER that the registrar has accepted
 * counts, so a client cannot take over the calls of another user. The flows are shared with other peers
 * (shared-flows.ts), because any peer may serve the client's calls and the previous ingress peer may be gone.
 */
export class RegisteredFlows {
  readonly #options: PipelineOptions;
  readonly #registry: FlowRegistry | undefined;
  /** The Contact URI of the latest REGISTER on each WebSocket of this peer. */
  readonly #contacts = new BoundedCache<string>(dialogLimits.registeredFlowsMax);

  constructor(options: PipelineOptions, registry: FlowRegistry | undefined) {
    this.#options = options;
    this.#registry = registry;
  }

  /** Notes the Contact of a REGISTER, or redirects an in-dialog request for a client that has registered again. */
  follow(request: SipRequest): SipRequest {
    const { message, arrival, recognised, sender } = request;
    if (message.method === 'REGISTER' && isWebSocket(arrival.flow)) {
      this.#contacts.set(arrival.flow, own(uriOf(message.header('contact'))));
    }
    const { flow: routed, isFlowOnward } = recognised;
    if (routed?.isPath !== false || (sender === undefined && !isFlowOnward)) return request;
    const latest = this.#movedTo(routed);
    if (latest === undefined) return request;
    const { stamper } = this.#options;
    const token = dialogToken(latest.peer, latest.flow, message.callId, stamper);
    const flow = readFlowToken(token, message.callId, stamper);
    return typeof flow === 'object' ? { ...request, recognised: { ...recognised, flow } } : request;
  }

  /** Records a client's flow if this response accepts its REGISTER on a WebSocket of this peer. */
  observe(response: SipMessage): void {
    if (response.status !== 200 || response.cseqMethod !== 'REGISTER') return;
    const { names, stamper } = this.#options;
    const path = readReturnPath(response, stamper);
    if (path?.ingressPeer !== names.self) return;
    const contact = this.#contacts.get(path.flow);
    if (contact === undefined || !hasBinding(response, contact)) return;
    const client = hash64(uriOf(response.header('to')), ' ', contact);
    this.#registry?.registered(client, flowNameOf({ peer: names.self, flow: path.flow }));
  }

  #movedTo(routed: Flow): Flow | undefined {
    if (!isWebSocket(routed.flow)) return undefined;
    const name = flowNameOf(routed);
    const latest = this.#registry?.latestOf(name) ?? name;
    return latest === name ? undefined : flowOfName(latest);
  }
}

/**
 * Whether the registrar lists a binding for a Contact (RFC 3261 section 10.3 step 8). Only the user part is compared,
 * because Asterisk may replace the host.
 */
function hasBinding(response: SipMessage, contact: string): boolean {
  const user = readUri(contact)?.user;
  if (user === undefined) return false;
  return response.headers('contact').some((value) => readUri(uriOf(value))?.user === user);
}

function uriOf(value = ''): string {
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
