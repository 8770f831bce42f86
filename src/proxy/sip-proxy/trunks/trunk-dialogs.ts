import type { Stamper } from '../../../cluster/routing/stamp.ts';
import { readRouteUri, type DialogState, type Rejection } from '../../../protocol/sip/index.ts';
import { mayHaveFarEnd, readFarEnd, type FarEnd } from '../flows/far-end.ts';
import type { PipelineOptions } from '../ports.ts';
import { hasDialogStamp } from '../recognise.ts';
import type { SipRequest } from '../request.ts';
import type { SipTarget } from '../sip-target.ts';
import { addressOf, isGateway } from './gateways.ts';
import type { Trunk } from './trunks.ts';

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
  options: PipelineOptions,
): Rejection | undefined {
  const { stamper } = options;
  const { message } = request;
  if (request.isStandIn && message.method !== 'CANCEL')
    return targets.some((it) => isForeign(request, it, options)) ? unknownDialog : undefined;
  if (message.toTag === undefined || harmless.has(message.method)) return undefined;
  if (!isRelayed(request) && message.method !== 'INVITE') return undefined;
  const isAllowed = ({ trunk, isCarrier }: SipTarget): boolean => {
    if (trunk === undefined && isCarrier !== true) return true;
    const isProven = farEndsOf(request, stamper).some((farEnd) =>
      trunk === undefined ? farEnd.isCarrier : farEnd.trunk === trunk,
    );
    return isProven || (!isRelayed(request) && isStamped(request, stamper));
  };
  return targets.every(isAllowed) ? undefined : unknownDialog;
}

/** Whether a target is a server or a carrier with which the request's dialog was not set up. */
export function isForeign(
  request: SipRequest,
  target: SipTarget,
  { trunks, stamper, view }: PipelineOptions,
): boolean {
  const { source, trunk, isCarrier } = farEndsOf(request, stamper)[0] ?? {};
  if (source?.address === target.address) return false;
  if (view().applications.has(addressOf(target))) return true;
  if (trunks === undefined || isCarrier === true) return false;
  const owners = trunks.at(target.address).map(({ name }) => name);
  if (trunk === undefined) return owners.length > 0 || isGateway(target, trunks);
  return owners.length > 0 && !owners.includes(trunk);
}

/**
 * Returns the trunk whose settings apply to a target. The caller behind a proxy chooses the Request-URI of its in-dialog
 * requests, so only a host that is known to be the carrier's gets the credentials and the values of `outgoingHeaders`.
 */
export function trunkOfTarget(
  request: SipRequest,
  target: SipTarget,
  { trunks, stamper }: PipelineOptions,
): Trunk | undefined {
  const trunk = trunks?.named(target.trunk);
  if (trunks === undefined || trunk === undefined) return undefined;
  const isTrusted =
    target.gateway !== undefined ||
    trunks.at(target.address).includes(trunk) ||
    !(isRelayed(request) || request.isStandIn) ||
    isGateway(target, trunks) ||
    farEndsOf(request, stamper).some(({ source }) => source?.address === target.address);
  if (isTrusted) return trunk;
  return { ...withoutCredentials(trunk), outgoingHeaders: { ...trunk.outgoingHeaders, set: {} } };
}

function withoutCredentials(trunk: Trunk): Trunk {
  return { ...trunk, credentials: undefined };
}

/** Whether the server is a proxy that forwards the request of somebody else. */
export function isRelayed({ message }: SipRequest): boolean {
  return message.headers('via').length > 1;
}

/** Returns what a dialog records about the trunk of a request's sender, whatever its address is now. */
export function senderFarEnd(request: SipRequest, stamper: Stamper): FarEnd | undefined {
  const { toTag, fromTag = '' } = request.message;
  if (request.sender !== undefined || toTag === undefined) return undefined;
  return farEndsOf(request, stamper, fromTag).find((it) => (it.trunk ?? it.border) !== undefined);
}

/** Returns what the signed `fe` parameters in our Routes say about one party, by default the receiver. */
export function farEndsOf(
  request: SipRequest,
  stamper: Stamper,
  partyTag = request.message.toTag ?? '',
): FarEnd[] {
  if (!mayHaveFarEnd(request.message)) return [];
  const { callId } = request.message;
  return ownUris(request).flatMap((uri) =>
    [partyTag, ''].flatMap((tag) => readFarEnd(uri, { callId, tag }, stamper) ?? []),
  );
}

/** Returns the trunk of the remote party in a dialog of an embedded module, whose first Route is always ours. */
export function trunkOfDialog(
  { callId, remoteTag, routes: [own = ''] }: DialogState,
  stamper: Stamper,
): string | undefined {
  const trunkFor = (tag: string): string | undefined =>
    readFarEnd(own, { callId, tag }, stamper)?.trunk;
  return trunkFor(remoteTag) ?? trunkFor('');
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
