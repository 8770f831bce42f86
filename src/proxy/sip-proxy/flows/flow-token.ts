import type { SipTransport } from '../arrival.ts';
import type { SipTarget } from '../sip-target.ts';
import type { Stamper } from '../../../cluster/routing/stamp.ts';
import { flowTransports, type FlowId } from './flow-id.ts';

/**
 * A verified flow token (RFC 5626 section 5.2). A client on a connection or behind NAT is reachable only on the flow
 * that it opened. The ingress peer therefore writes its own name and the flow, signed, into the user part of
 * Record-Route or Path. Any peer can then route a later request to that flow without shared state.
 */
export interface FlowToken {
  readonly peer: string;
  readonly flow: FlowId;
  readonly transport: SipTransport;
  /** The client's address; set only for a UDP flow. */
  readonly target: SipTarget | undefined;
  /**
   * Whether the token comes from a Path, so that the request is for the client regardless of its sender. A Record-Route
   * token also appears in the client's own requests.
   */
  readonly isPath: boolean;
  /** The flow as written in the token, including the client's address for UDP. */
  readonly flowText: string;
  /** The whole flow token, which is the user part of the cluster's Path or Record-Route URI. */
  readonly text: string;
}

/**
 * Matches `<kind>~<peer>~<flow>~<keyId>.<mac>`. A UDP flow is followed by `!` and the {@link addressText} of its
 * client.
 */
const tokenPattern =
  /^(ob|fl)~([A-Za-z0-9._-]{1,64})~([utswx][0-9]{1,3}[-!_.A-Za-z0-9]{0,60})~([A-Za-z0-9]{1,16}\.[A-Za-z0-9_-]{22})$/;

/**
 * Encodes a UDP client's address in SIP token characters, such as `198.51.100.7!5070`. IPv6 uses `_` in place of `:`.
 */
export function addressText(address: string, port: number): string {
  return `${address.includes(':') ? address.replaceAll(':', '_') : address}!${port}`;
}

/** Decodes the result of {@link addressText}, or returns undefined for any other text. */
export function readAddress(text: string): Pick<SipTarget, 'address' | 'port'> | undefined {
  const end = text.indexOf('!');
  if (end < 0) return undefined;
  return { address: text.slice(0, end).replaceAll('_', ':'), port: Number(text.slice(end + 1)) };
}

/** Builds the flow token for a Path. It is not tied to a Call-ID, because a registration outlives calls. */
export function pathToken(peer: string, flow: string, stamper: Stamper): string {
  return `ob~${peer}~${flow}~${stamper.sign('flow', `${peer};${flow}`)}`;
}

/** Builds the flow token for a Record-Route, which is valid for one Call-ID. */
export function dialogToken(peer: string, flow: string, callId: string, stamper: Stamper): string {
  return `fl~${peer}~${flow}~${stamper.sign('flow-dialog', `${peer};${flow};${callId}`)}`;
}

/** Converts a Path token into the Record-Route token for the same flow. A Record-Route token is returned unchanged. */
export function dialogTokenOf(token: FlowToken, callId: string, stamper: Stamper): string {
  if (!token.isPath) return token.text;
  return dialogToken(token.peer, token.flowText, callId, stamper);
}

/** Returns the WebSocket that the flow token in a text names, without verifying the token. */
export function unverifiedWebSocketIn(text: string): Pick<FlowToken, 'peer' | 'flow'> | undefined {
  const [, peer, flow] = /(?:ob|fl)~([\w.-]+)~([wx][\d-]+)~/.exec(text) ?? [];
  return peer === undefined || flow === undefined ? undefined : { peer, flow };
}

/**
 * Parses and verifies the user part of one of the cluster's own URIs.
 *
 * @returns undefined if it is not a flow token, and `forged` if the cluster did not sign it
 */
export function readFlowToken(
  user: string,
  callId: string,
  stamper: Stamper,
): FlowToken | 'forged' | undefined {
  if (!user.startsWith('ob~') && !user.startsWith('fl~')) return undefined;
  const match = tokenPattern.exec(user);
  if (match === null) return 'forged';
  const [, kind, peer, flowText, signature] = match as unknown as [
    string,
    string,
    string,
    string,
    string,
  ];
  const isPath = kind === 'ob';
  const isOurs = isPath
    ? stamper.verify('flow', `${peer};${flowText}`, signature)
    : stamper.verify('flow-dialog', `${peer};${flowText};${callId}`, signature);
  if (!isOurs) return 'forged';
  const transport = flowTransports[flowText[0]!]!;
  const [flow = ''] = flowText.split('!', 1);
  const address = readAddress(flowText.slice(flow.length + 1));
  const target = address && { transport, ...address, serverName: '' };
  return { peer, flow, transport, target, isPath, flowText, text: user };
}
