import type { Stamper } from '../../routing/stamp.ts';
import { readRouteUri, type Rejection } from '../../sip/index.ts';
import { readFarEnd } from '../flows/far-end.ts';
import { hasDialogStamp } from '../recognise.ts';
import type { SipRequest } from '../request.ts';
import type { SipTarget } from '../sip-target.ts';

/*
 * Keeps requests with an invented To tag away from trunks.
 *
 * A proxy authenticates initial requests, but usually relays every request that has a To tag. A carrier may take such
 * an INVITE as a new call (RFC 3261 section 12.2.2), and the peer would add the trunk's credentials to it. The Routes
 * of the request must therefore prove that the cluster has set up its dialog.
 */

const unknownDialog: Rejection = {
  status: 403,
  reason: 'Dialog Is Not On This Trunk',
  cause: 'trunk-dialog',
};

/** The methods that have no effect outside a dialog. They always pass, so that every call can be ended. */
const harmless: ReadonlySet<string> = new Set(['ACK', 'BYE', 'CANCEL', 'INFO', 'PRACK', 'UPDATE']);

/** Returns the rejection for an in-dialog request that may not go to one of these targets, or else undefined. */
export function trunkDialogRejection(
  request: SipRequest,
  targets: readonly SipTarget[],
  stamper: Stamper,
): Rejection | undefined {
  const { message } = request;
  if (message.toTag === undefined || harmless.has(message.method)) return undefined;
  const isRelayed = message.headers('via').length > 1;
  if (!isRelayed && message.method !== 'INVITE') return undefined;
  const isAllowed = ({ trunk, isCarrier }: SipTarget): boolean => {
    if (trunk === undefined) return isCarrier !== true || isStamped(request, stamper);
    // Anybody who can reach a server can get a stamp for a Call-ID, so a relayed request needs the stronger proof.
    return isOnTrunk(request, trunk, stamper) || (!isRelayed && isStamped(request, stamper));
  };
  return targets.every(isAllowed) ? undefined : unknownDialog;
}

/** Whether one of our Routes has a signed `fe` parameter which says that this call runs on the trunk. */
function isOnTrunk(request: SipRequest, trunk: string, stamper: Stamper): boolean {
  const { callId, toTag = '' } = request.message;
  return ownUris(request).some((uri) =>
    [toTag, ''].some((tag) => readFarEnd(uri, { callId, tag }, stamper)?.trunk === trunk),
  );
}

/** The stamp of a Path does not count, because it is valid for any call. */
function isStamped(request: SipRequest, stamper: Stamper): boolean {
  return ownUris(request).some((text) =>
    hasDialogStamp(readRouteUri(text), request.message.callId, stamper),
  );
}

/** A strict router moves our Route into the Request-URI (RFC 3261 section 16.4). */
function ownUris({ message, recognised }: SipRequest): string[] {
  return [...recognised.removed.map(({ text }) => text), `<${message.requestUri}>`];
}
