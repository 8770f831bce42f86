import type { Stamper } from '../../../cluster/routing/stamp.ts';
import {
  readRouteUri,
  type DialogState,
  type RouteUri,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { readFarEnd } from '../../../proxy/sip-proxy/flows/far-end.ts';
import { readAddress, readFlowToken } from '../../../proxy/sip-proxy/flows/flow-token.ts';
import { readSource } from '../../../proxy/sip-proxy/rewrite/source-parameter.ts';
import type { DialogRecord } from './stored-dialog.ts';

/** Returns the source of a request on a connection for the dialog's record, because such a flow token has no address. */
export function connectionOf(request: SipMessage): Pick<DialogRecord, 'connectedFrom'> | undefined {
  const source = readSource(request);
  return source && source.transport !== 'UDP' ? { connectedFrom: source.address } : undefined;
}

/**
 * Returns the IP address that the cluster has seen for the remote party, which is in the first route of the dialog. The
 * ingress peer writes that route of an incoming request itself. A callee can return any routes, so only the signed ones count.
 */
export function remoteAddressOf(
  { state, isCaller, connectedFrom }: DialogRecord,
  stamper: Stamper,
): string | undefined {
  const route = readRouteUri(state.routes[0] ?? '');
  if (connectedFrom !== undefined || route === undefined) return connectedFrom;
  if (!isCaller) return signedAddressIn(route, state, stamper);
  return readAddress(/!([^~]+)~/.exec(route.user)?.[1] ?? '')?.address;
}

function signedAddressIn(
  { user, parameters }: RouteUri,
  { callId, remoteTag: tag }: DialogState,
  stamper: Stamper,
): string | undefined {
  const token = readFlowToken(user, callId, stamper);
  if (token === undefined) return readFarEnd(parameters, { callId, tag }, stamper)?.source?.address;
  // The token of a Path is valid in every call, so it may be that of another phone.
  return token === 'forged' || token.isPath ? undefined : token.target?.address;
}
