import type { Rejection } from '../../../protocol/sip/index.ts';
import { followsAnother } from '../classify.ts';
import { answerOptions } from '../local-response.ts';
import type { PipelineOptions, StageServices } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { handled, type SipStage, type Verdict } from '../stage.ts';
import { carrierRequestUri, dialledTrunk } from './dialled-trunk.ts';
import { carrierHost } from './gateways.ts';
import { routeOf } from './outbound-routes.ts';
import { markRedirections } from './redirections.ts';
import { applyHeaderChanges } from './trunk-headers.ts';
import type { HeaderChanges } from './trunks.ts';

const notATrunk: Rejection = { status: 403, reason: 'Forbidden', cause: 'not-a-trunk' };

/**
 * Chooses the route of a server's call, counts the requests of trunks, keeps strangers off `trunksOnly` listeners, and applies the header changes of trunks.
 * trunks.ts has the overview.
 */
export function trunkStage(
  options: PipelineOptions,
  takesProbeResponse: StageServices['takesProbeResponse'],
): SipStage | undefined {
  const { trunks, names, events, stamper } = options;
  // The removal of the last trunk's registration needs its responses.
  const isUsed = trunks?.hasBeenUsed === true || names.listeners.some((it) => it.trunksOnly);
  if (!isUsed) return undefined;
  return {
    name: 'trunks',
    request: (received) => {
      const route = routeOf(received, options);
      const request = route === undefined ? received : { ...received, route };
      const { trunk, sender, arrival } = request;
      const dialled = trunks?.named(dialledTrunk(request));
      if (dialled !== undefined) events.trunkUsed(dialled.name, 'requestsOut');
      if (trunk !== undefined) events.trunkUsed(trunk.name, 'requestsIn');
      const isStranger = (trunk ?? sender) === undefined && arrival.listener.trunksOnly === true;
      return isStranger ? screenStranger(request, options) : request;
    },
    response: (response) => {
      if (takesProbeResponse?.(response.message, response.arrival) === true) return handled;
      return trunks === undefined ? response : markRedirections(response, trunks, stamper);
    },
    edit: (edits, request, outside) => {
      const changes = outside ? outside.trunk?.outgoingHeaders : incomingChangesOf(request);
      if (changes !== undefined)
        applyHeaderChanges(edits, request.message, changes, request.decided?.headerNames);
      if (outside?.trunk === undefined || outside.gateway === undefined) return;
      const uri = carrierRequestUri(
        request,
        outside.trunk.name,
        carrierHost(outside.trunk, outside.gateway),
        names,
        outside.hasInsideTarget,
      );
      if (uri !== undefined) edits.replace(uri.start, uri.end, uri.text);
    },
  };
}

/**
 * A carrier may send in-dialog requests from a machine that it has not listed, so a valid stamp admits them. If a reload
 * has changed or removed its trunk, it may still cancel its ringing calls. The sprayer's OPTIONS pings are answered too.
 */
function screenStranger(request: SipRequest, options: PipelineOptions): SipRequest | Verdict {
  const { message, arrival, recognised } = request;
  const isStamped = recognised.stamp !== undefined;
  if (message.toTag !== undefined && isStamped) return request;
  const trunk = followsAnother(message)
    ? options.trunks?.formerlyFrom(arrival, message, options.now())
    : undefined;
  if (trunk === undefined)
    return { kind: 'answer', answer: answerOptions(request, options) ?? notATrunk };
  return isStamped ? { ...request, trunk } : { ...request, trunk, rejectionIfUnknown: notATrunk };
}

/** A server trusts the headers that a trunk sets, so they are only removed from a request whose trunk is unproven. */
function incomingChangesOf({
  trunk,
  rejectionWithoutDialog,
}: SipRequest): HeaderChanges | undefined {
  if (trunk === undefined || rejectionWithoutDialog === undefined) return trunk?.incomingHeaders;
  const { set, remove } = trunk.incomingHeaders;
  return { set: {}, remove: [...remove, ...Object.keys(set)] };
}
