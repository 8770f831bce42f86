import { tagOfDigest } from '../../protocol/ring/index.ts';
import type { Stamp, Stamper } from '../../cluster/routing/stamp.ts';
import { waitForInstance } from '../../proxy/sip-proxy/deliver.ts';
import { peersOf } from '../../cluster/view/index.ts';
import { moduleFlow } from '../../proxy/sip-proxy/module-flow.ts';
import type { PipelineOptions, RecoveryStages } from '../../proxy/sip-proxy/ports.ts';
import type { SipRequest } from '../../proxy/sip-proxy/request.ts';
import { readReturnPath, type ReturnPath } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import { otherOwnerOf } from '../../proxy/sip-proxy/rewrite/route-owner.ts';
import {
  handled,
  type Outcome,
  type SipResponse,
  type Verdict,
} from '../../proxy/sip-proxy/stage.ts';
import { dialledTrunk } from '../../proxy/sip-proxy/trunks/dialled-trunk.ts';
import { isBadResponse, type SipMessage } from '../../protocol/sip/index.ts';
import type { Recording } from './duration/recording.ts';
import { isOfStandIn, standInOf } from './messages.ts';
import type { RecoveryParts } from './parts.ts';
import { callerOf, type Saving } from './saving.ts';
import type { ServerEdge } from './server-edge.ts';
import type { StandIn } from './stand-in.ts';
import { mayHaveFarEnd } from '../../proxy/sip-proxy/flows/far-end.ts';

export interface StageParts extends RecoveryParts {
  readonly edge: ServerEdge;
  readonly saving: Saving;
  readonly standIn: StandIn;
  readonly recording: () => Recording | undefined;
  /** False if only `callDurationMs` needs the stages, so that no call is saved or translated. */
  readonly repairsCalls: boolean;
}

const callTaken: Verdict = {
  kind: 'answer',
  answer: { status: 481, reason: 'Call Has Moved To Another Server', cause: 'call-recovered' },
};

const misdirected: Verdict = {
  kind: 'answer',
  answer: { status: 403, reason: 'Next Hop Is Not The Party', cause: 'trunk-dialog' },
};

/** A 500 ends only the transaction, and not the dialog (RFC 5057 section 5.1). */
const tryLater: Verdict = {
  kind: 'answer',
  answer: {
    ...{ status: 500, reason: 'Call Is Being Recovered', cause: 'call-recovering' },
    headers: [['Retry-After', '2']],
  },
};

/** The requests of a call that a party may send during the silence. A 481 to most of them ends it (RFC 5057 section 5). */
const waitingMethods: ReadonlySet<string> = new Set([
  'INVITE',
  'UPDATE',
  'INFO',
  'OPTIONS',
  'REFER',
]);

export function recoveryStages(options: PipelineOptions, parts: StageParts): RecoveryStages {
  if (!parts.repairsCalls) return durationStages(options, parts);
  return {
    edge: {
      name: 'recovery-edge',
      request: (request) => fromServer(request, options, parts),
      response: (response) => {
        const message = parts.edge.responseFromServer(response.message);
        return message === response.message ? response : { ...response, message };
      },
    },
    wait: { name: 'recovery-wait', request: (request) => waitForRecovery(request, parts) },
    route: {
      name: 'recovery',
      request: (request) =>
        isMisdirected(request) ? misdirected : toPresentServer(request, parts),
      response: (response) => read(response, options, parts),
    },
  };
}

/** These stages see only the peers' own requests and the calls of trunks. */
function durationStages(options: PipelineOptions, parts: StageParts): RecoveryStages {
  return {
    edge: {
      name: 'recovery-edge',
      request: (request) => (isReturned(request) ? handled : request),
    },
    route: {
      name: 'recovery',
      request: (request) => (isMisdirected(request) ? misdirected : request),
      response: (response) => {
        const { message } = response;
        const isNeeded = isOfStandIn(message) || (isSignificant(message) && mayHaveFarEnd(message));
        return isNeeded ? read(response, options, parts) : response;
      },
    },
  };
}

function read(
  response: SipResponse,
  options: PipelineOptions,
  parts: StageParts,
): Outcome<SipResponse> {
  const { message } = response;
  const isOwn = isOfStandIn(message);
  // The next stage discards a response that is malformed or was not signed by this cluster.
  const isRead = (isOwn || isSignificant(message)) && !isBadResponse(message);
  const path = isRead ? readReturnPath(message, options.stamper) : undefined;
  if (path === undefined) return response;
  parts.saving.openOffers.responded(message);
  return isOwn ? take(message, path, options, parts) : save(response, path, parts);
}

/** Whether an instance has returned the peer's own request undelivered. Its retransmission enters in the right way. */
function isReturned({ message, arrival }: SipRequest): boolean {
  return arrival.flow === moduleFlow && standInOf(message.topVia) !== undefined;
}

function fromServer(
  request: SipRequest,
  { stamper }: PipelineOptions,
  { edge, saving }: StageParts,
): Outcome<SipRequest> {
  const { message, sender, arrival } = request;
  if (isReturned(request)) return handled;
  if (sender === undefined || message.toTag === undefined) return request;
  const shown = edge.requestFromServer(message);
  if (shown === undefined) return callTaken;
  if (shown !== message) {
    saving.requestOfServer(sender, shown);
    return { ...request, message: shown };
  }
  if (waitingMethods.has(message.method) && edge.lacksTranslation(message))
    return arrival.transport === 'UDP' ? waitForInstance : tryLater;
  for (const instance of instancesOf(message, sender, stamper))
    if (saving.appliesTo(instance)) saving.requestOfServer(instance, message);
  return request;
}

/** A server's BYE also ends the call that is saved for its other port. */
function instancesOf(request: SipMessage, sender: string, stamper: Stamper): readonly string[] {
  const owner = request.method === 'BYE' ? otherOwnerOf(request, sender, stamper) : undefined;
  return owner === undefined ? [sender] : [sender, owner];
}

/** Keeps a party's request from failing over while its call waits for recovery, because the 481 would end the call. */
function waitForRecovery(request: SipRequest, parts: StageParts): Outcome<SipRequest> {
  const { message, sender, arrival, recognised } = request;
  const { stamp, nextRoute, isFlowOnward } = recognised;
  if (stamp === undefined || sender !== undefined || message.toTag === undefined) return request;
  if (!waitingMethods.has(message.method) || nextRoute !== undefined || isFlowOnward)
    return request;
  if (!awaitsRecovery(presentStamp(message, parts) ?? stamp, parts)) return request;
  return arrival.transport === 'UDP' ? waitForInstance : tryLater;
}

function awaitsRecovery({ beroute, bekey }: Stamp, { view, modeOf }: StageParts): boolean {
  const { instances, departed, pools } = view();
  const instance = instances.get(beroute);
  const isDown =
    instance === undefined
      ? [...departed.values()].includes(beroute)
      : instance.health === 'gone' && instance.applications.length > 0;
  return isDown && modeOf(pools?.get(tagOfDigest(bekey))?.name) === 'recover';
}

function presentStamp(request: SipMessage, { translations }: StageParts): Stamp | undefined {
  const translation = translations.of(request, request.fromTag);
  return translation?.shownTag === request.toTag ? translation?.stamp : undefined;
}

/** Whether a party has named a trunk as the next hop of a peer's request. */
function isMisdirected(request: SipRequest): boolean {
  // A CANCEL repeats the next hop that the server has named in its INVITE.
  if (request.message.method === 'CANCEL') return false;
  return request.isStandIn === true && dialledTrunk(request) !== undefined;
}

/** The party's route set still names the first server. */
function toPresentServer(request: SipRequest, parts: StageParts): SipRequest {
  const isForKnownServer = request.isStandIn && request.sender === undefined;
  const stamp = isForKnownServer ? undefined : presentStamp(request.message, parts);
  return stamp === undefined
    ? request
    : { ...request, recognised: { ...request.recognised, stamp } };
}

/**
 * Takes a response to a peer's own request. If that peer has died, this one ends the dialog that the request has created. If only its
 * link is down, it may still get a retransmission of the 2xx.
 */
function take(
  message: SipMessage,
  { ingressPeer: peer }: ReturnPath,
  { names, ports }: PipelineOptions,
  { standIn, view }: StageParts,
): Outcome<SipResponse> {
  if (peer === names.self) standIn.receive(message);
  else if (!ports.relayResponse(peer, message.bytes) && !peersOf(view()).includes(peer))
    standIn.receive(message);
  return handled;
}

/** Saves a response at the first peer that it passes. A call between two servers is saved for both. */
function save(response: SipResponse, path: ReturnPath, parts: StageParts): SipResponse {
  const { message, arrival, sender } = response;
  if ((arrival ?? sender) === undefined) return response;
  const caller = callerOf(path);
  for (const saving of [parts.saving, parts.recording()]) {
    if (sender !== undefined) saving?.response(sender, response.untranslated ?? message, 'server');
    if (caller !== undefined) saving?.response(caller, message, 'party');
  }
  return response;
}

function isSignificant({ status, cseqMethod }: SipMessage): boolean {
  return status > 100 && ['INVITE', 'UPDATE', 'PRACK'].includes(cseqMethod);
}
