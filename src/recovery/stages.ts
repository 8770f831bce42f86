import type { ClusterView } from '../cluster/view/index.ts';
import { tagOfDigest } from '../ring/index.ts';
import type { Stamp } from '../routing/stamp.ts';
import { waitForInstance } from '../sip-proxy/deliver.ts';
import { isApplicationFlow } from '../sip-proxy/flows/flow-id.ts';
import { moduleFlow } from '../sip-proxy/module-flow.ts';
import type { PipelineOptions, RecoveryStages } from '../sip-proxy/ports.ts';
import type { SipRequest } from '../sip-proxy/request.ts';
import { readCallingServer } from '../sip-proxy/rewrite/calling-server.ts';
import { readReturnPath } from '../sip-proxy/rewrite/return-path.ts';
import { handled, type Outcome, type SipResponse, type Verdict } from '../sip-proxy/stage.ts';
import { isDialogProbe, type SipMessage } from '../sip/index.ts';
import { isOfStandIn, standInOf } from './messages.ts';
import type { RecoveryParts } from './parts.ts';
import type { Saving } from './saving.ts';
import type { ServerEdge } from './server-edge.ts';
import type { StandIn } from './stand-in.ts';

export interface StageParts extends RecoveryParts {
  readonly edge: ServerEdge;
  readonly saving: Saving;
  readonly standIn: StandIn;
}

const callTaken: Verdict = {
  kind: 'answer',
  answer: { status: 481, reason: 'Call Has Moved To Another Server', cause: 'call-recovered' },
};

/** A 500 ends only the transaction, and not the dialog (RFC 5057 section 5.1). */
const tryLater: Verdict = {
  kind: 'answer',
  answer: {
    ...{ status: 500, reason: 'Call Is Being Recovered', cause: 'call-recovering' },
    headers: [['Retry-After', '2']],
  },
};

/** These requests do no harm at a server that lacks the call. */
const endingMethods: ReadonlySet<string> = new Set(['ACK', 'BYE', 'CANCEL']);

export function recoveryStages(options: PipelineOptions, parts: StageParts): RecoveryStages {
  return {
    edge: {
      name: 'recovery-edge',
      request: (request) => fromServer(request, parts),
      response: (response) => {
        const message = parts.edge.responseFromServer(response.message);
        return message === response.message ? response : { ...response, message };
      },
    },
    wait: { name: 'recovery-wait', request: (request) => waitForRecovery(request, parts) },
    route: {
      name: 'recovery',
      request: (request) => toPresentServer(request, parts),
      response: (response) => takeOrSave(response, options, parts),
    },
  };
}

function fromServer(request: SipRequest, { edge, saving }: StageParts): Outcome<SipRequest> {
  const { message, sender, arrival } = request;
  // An instance has returned the peer's own request undelivered. Its retransmission enters in the right way.
  if (arrival.flow === moduleFlow && standInOf(message.topVia) !== undefined) return handled;
  if (sender === undefined || message.toTag === undefined) return request;
  const shown = edge.requestFromServer(message);
  if (shown === undefined) return callTaken;
  if (shown !== message || saving.appliesTo(sender))
    saving.requestInDialog(sender, shown, 'server');
  return shown === message ? request : { ...request, message: shown };
}

/** Keeps a party's request from failing over while its call waits for recovery, because the 481 would end the call. */
function waitForRecovery(request: SipRequest, parts: StageParts): Outcome<SipRequest> {
  const { message, sender, arrival, recognised } = request;
  const { stamp, nextRoute, isFlowOnward } = recognised;
  if (stamp === undefined || sender !== undefined || message.toTag === undefined) return request;
  if (endingMethods.has(message.method) || nextRoute !== undefined || isFlowOnward) return request;
  const view = parts.view();
  const present = presentStamp(message, parts) ?? stamp;
  if (!isServerDown(present, view) || message.method === 'SUBSCRIBE') return request;
  const pool = view.pools?.get(tagOfDigest(present.bekey))?.name;
  if (parts.modeOf(pool) !== 'recover') return request;
  return arrival.transport === 'UDP' ? waitForInstance : tryLater;
}

function isServerDown({ beroute }: Stamp, { instances, departed }: ClusterView): boolean {
  const instance = instances.get(beroute);
  if (instance === undefined) return [...departed.values()].includes(beroute);
  return instance.health === 'gone' && instance.applications.length > 0;
}

function presentStamp(request: SipMessage, { translations }: StageParts): Stamp | undefined {
  const translation = translations.of(request, request.fromTag);
  return translation?.shownTag === request.toTag ? translation?.stamp : undefined;
}

/** The party's route set still names the first server. */
function toPresentServer(request: SipRequest, parts: StageParts): SipRequest {
  const stamp = request.isStandIn ? undefined : presentStamp(request.message, parts);
  return stamp === undefined
    ? request
    : { ...request, recognised: { ...request.recognised, stamp } };
}

function takeOrSave(
  response: SipResponse,
  { stamper, names, ports }: PipelineOptions,
  { standIn, saving }: StageParts,
): Outcome<SipResponse> {
  const { message, arrival, sender } = response;
  const isOwn = isOfStandIn(message);
  const isSaved = (arrival ?? sender) !== undefined && message.status > 100;
  const path = isOwn || isSaved ? readReturnPath(message, stamper) : undefined;
  if (path === undefined || isDialogProbe(message)) return response;
  const { ingressPeer, flow, stamp } = path;
  if (isOwn) {
    if (ingressPeer !== names.self && ports.relayResponse(ingressPeer, message.bytes))
      return handled;
    standIn.receive(message);
    return handled;
  }
  if (sender !== undefined && saving.appliesTo(sender)) saving.response(sender, message, 'server');
  const ofModule = isApplicationFlow(flow) ? stamp.beroute : undefined;
  const caller = readCallingServer(stamp.beroute, ingressPeer)?.instance ?? ofModule;
  if (caller !== undefined && saving.appliesTo(caller)) saving.response(caller, message, 'party');
  return response;
}
