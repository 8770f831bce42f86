/** The SIP transports, spelled as in a Via header. */
export type SipTransport = 'UDP' | 'TCP' | 'TLS' | 'WS' | 'WSS';

/**
 * Identifies a flow (RFC 5626) at the peer that holds it. It consists of SIP token characters, because it travels in our
 * Via and in flow tokens. Peers of all versions read it, so the format must not change.
 *
 * - A client's flow is `<letter><listener index>`, such as `u0`. A connection appends `-<connection>`, and a wildcard
 *   UDP listener may append `-<local address>`. {@link flowLetters} lists the letters.
 * - An application's flow starts with `a`: `a0` for UDP, `a1-<connection>` for TCP and `amodule` for an embedded module.
 */
export type FlowId = string;

/** The first letter of a client's flow ID, by transport. */
export const flowLetters: Readonly<Record<SipTransport, string>> = {
  UDP: 'u',
  TCP: 't',
  TLS: 's',
  WS: 'w',
  WSS: 'x',
};

/** The transport of a client's flow, by the first letter of its ID. */
export const flowTransports = Object.fromEntries(
  Object.entries(flowLetters).map(([transport, letter]) => [letter, transport]),
) as Readonly<Record<string, SipTransport>>;

/** The flow of the datagrams that SIP servers send to their peer. */
export const applicationUdpFlow: FlowId = 'a0';

/** The flow that leads to a peer's call table, for copies of its server's messages that passed through another peer. */
export const callTableFlow: FlowId = 'acalls';

/** Begins the flow name under which a request for a closed connection returns to its ingress peer. */
export const returnedFlowPrefix = 'returned-';

/** Returns the flow of a TCP connection between a peer and a SIP server. */
export function applicationTcpFlow(connection: number): FlowId {
  return `a1-${connection}`;
}

export function isApplicationTcpFlow(flow: FlowId): boolean {
  return flow.startsWith('a1-');
}

/** Whether a flow leads to an application, over any transport, instead of to a client. */
export function isApplicationFlow(flow: FlowId): boolean {
  return flow.startsWith('a');
}

/** Whether a flow leads to a client over UDP, so that any peer can send on it. */
export function isClientUdpFlow(flow: FlowId): boolean {
  return flow.startsWith('u');
}

/** Whether a flow is a WebSocket, which only the client can open (RFC 7118 section 5.2.4). */
export function isWebSocketFlow(flow: FlowId): boolean {
  return flow.startsWith(flowLetters.WS) || flow.startsWith(flowLetters.WSS);
}

/** Returns the ID of the listener that accepted a connection: `t1` for `t1-42`. */
export function listenerOfConnection(flow: FlowId): string {
  return flow.slice(0, flow.indexOf('-'));
}
