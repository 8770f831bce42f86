import { HeaderId } from '../../../../protocol/sip/index.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { OutsideReceiver, SipRequest } from '../../request.ts';
import type { RouteInterface } from '../../rewrite/route-uri.ts';
import type { SipTarget } from '../../sip-target.ts';
import { hostOf } from '../addressed-trunk.ts';
import { dialledTrunk, trunkInTo } from '../dialled-trunk.ts';
import { namesOf } from '../gateways.ts';
import { withDomainOnly } from '../translation/translation.ts';
import { nameIn, rangeOf } from '../translation/user-parts.ts';
import { farEndsOf } from '../trunk-dialogs.ts';
import type { Trunk } from '../trunks.ts';
import { isInside, publicUser } from './inside-hosts.ts';

/* Decides from which receivers of outgoing requests the inside is hidden. `border.ts` has the overview. */

export type BorderTools = Pick<PipelineOptions, 'stamper' | 'names' | 'view' | 'trunks' | 'config'>;

interface Receiver extends OutsideReceiver {
  readonly target?: Partial<SipTarget> | undefined;
  readonly sentBy: string;
  readonly routeInterface: RouteInterface;
}

export interface HiddenReceiver extends Receiver {
  /** The trunk whose hiding applies. Unlike `trunk`, it gives the receiver no credentials or other settings. */
  readonly border: Trunk;
}

export function hidesTopology(trunk: Trunk | undefined): boolean {
  return trunk?.hideTopology === true;
}

/** Replaces only the host of a sent-by, because responses go to the source address at its port (RFC 3261 section 18.2.2). */
export function withPublicHost(sentBy: string, publicAddress: string): string {
  return sentBy.replace(/^(?:\[.*?\]|[^:;]*)/u, () => hostOf(publicAddress));
}

/**
 * Returns the receiver for which a hidden request is written, or undefined if the inside may show. From and To come back in
 * later messages, so the trunk's translation replaces their hosts.
 */
export function hiddenReceiver<T extends Receiver>(
  receiver: T,
  request: SipRequest,
  tools: BorderTools,
): (T & HiddenReceiver) | undefined {
  if (tools.trunks?.hasBorder !== true) return undefined;
  const { trunk, target, routeInterface } = receiver;
  const candidates = trunk === undefined ? possibleTrunks(request, target, tools) : [trunk];
  const border = candidates.find((it) => hidesTopology(it));
  if (border === undefined) return undefined;
  const { message } = request;
  const targetHost = nameIn(message, [message.uriStart, message.uriEnd]).host;
  const settings = trunk ?? withDomainOnly(border)!;
  return {
    ...receiver,
    border,
    sentBy: withPublicHost(receiver.sentBy, routeInterface.address),
    hasInsideTarget: isInside(targetHost, tools, border),
    hiddenParties: hiddenParties(request, settings, hostOf(routeInterface.address), tools),
  };
}

function hiddenParties(
  { message }: SipRequest,
  trunk: Trunk,
  publicHost: string,
  tools: BorderTools,
): OutsideReceiver['hiddenParties'] {
  const caller = nameIn(message, rangeOf(message, HeaderId.from));
  const callee = nameIn(message, rangeOf(message, HeaderId.to));
  const user = publicUser(caller.user, tools);
  const from = {
    ...(user !== caller.user && { user }),
    ...(isInside(caller.host, tools, trunk) && { host: publicHost }),
  };
  const toHost = isInside(callee.host, tools, trunk) ? callee.host : undefined;
  if (toHost === undefined && Object.keys(from).length === 0) return undefined;
  return { trunk: { ...trunk, from: { ...from, ...trunk.from } }, toHost };
}

/**
 * Lists the trunks of a receiver that belongs to no single one: a host to which a carrier has redirected a call, an address of
 * several trunks, or a trunk that has registered at a server. Our Record-Route or Path then names the trunk for later requests.
 */
function possibleTrunks(
  request: SipRequest,
  target: Receiver['target'],
  tools: BorderTools,
): readonly (Trunk | undefined)[] {
  const trunks = tools.trunks!;
  const recorded = [
    ...farEndsOf(request, tools.stamper).map(({ border }) => border),
    ...request.recognised.removed.map(({ text }) => /;bi=([\w-]+)/u.exec(text)?.[1]),
  ].flatMap((name) => trunks.named(name) ?? []);
  if (recorded.length > 0 || target?.address === undefined) return recorded;
  if (target.isCarrier !== true) return [trunks.named(dialledTrunk(request) ?? trunkInTo(request))];
  const names = namesOf(target as SipTarget);
  const hasGateway = (trunk: Trunk): boolean =>
    trunks
      .healthOf(trunk)
      .some((it) => names.includes(it.gateway) || names.includes(it.address ?? ''));
  return [...trunks.at(target.address), ...trunks.all.filter(hasGateway)];
}
