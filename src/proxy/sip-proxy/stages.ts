import { scannerStage } from './admission/scanners.ts';
import { internalListenerStage, routeStage, validationStage } from './classify.ts';
import type { Directory } from './directory/directory.ts';
import { farEndStage } from './flows/learn-far-end.ts';
import type { RegisteredFlows } from './flows/registered-flows.ts';
import type { InstanceRouter } from './instance-router.ts';
import { mediaWait } from './media/anchoring.ts';
import { followInvite } from './outgoing/follow-invite.ts';
import { sendIfOutgoing } from './outgoing/outgoing.ts';
import type { Outgoing } from './outgoing/to-target.ts';
import type { PipelineOptions, PlacedStage, StageServices } from './ports.ts';
import { returnResponse } from './return-response.ts';
import { withViasOf } from './rewrite/missing-vias.ts';
import { sourceHeaderStage, trustedHeaderStage } from './rewrite/trusted-headers.ts';
import { sessionValueStage } from './session-values.ts';
import { handled, type SipStage } from './stage.ts';
import { cancelWait, type Transactions } from './transactions/index.ts';
import { acceptStage } from './trunks/accept/accept-stage.ts';
import { catchUpStage } from './trunks/account/catch-up-stage.ts';
import { serviceRouteStage } from './trunks/account/service-route.ts';
import { trunkLimitStage } from './trunks/limits/limit-stage.ts';
import { translationStage } from './trunks/translation/translation-stage.ts';
import { trunkStage } from './trunks/trunk-stage.ts';

/** The tables of a peer that outlive a reload, and that the stages work on. */
export interface StageParts {
  readonly directory: Directory;
  readonly transactions: Transactions;
  readonly movedFlows: StageServices['movedFlows'];
  readonly registeredFlows: RegisteredFlows;
  readonly outgoing: Outgoing;
  readonly router: InstanceRouter;
}

/** The first stage that a request passes again when the peer retransmits it. */
export const forwardingStage = 'flows';

/** The first stage that an INVITE passes again when the peer retransmits it for its caller. */
export const tryingStage = 'trying';

/** The stage at which a response goes on after it has waited for the delivery of its INVITE. */
export const progressStage = 'progress';

/**
 * Lists the stages for the running configuration. Requests and responses both pass them from top to bottom. The factory
 * of a feature that is off returns undefined, so that feature costs nothing.
 */
export function listStages(
  options: PipelineOptions,
  services: StageServices,
  parts: StageParts,
): (SipStage | undefined)[] {
  const { directory, transactions, movedFlows, registeredFlows, router } = parts;
  const { phoneFlows } = parts.outgoing;
  const { diverted, strayCancels, pausedDialogs } = transactions;
  const { windows, events, media } = options;
  const recovery = services.recovery?.(options);
  const placedAt = (place: PlacedStage['place']): (SipStage | undefined)[] =>
    (services.placed ?? []).filter((it) => it.place === place).map((it) => it.create(options));
  return [
    services.resumePoints?.(options),
    // All later stages see a recovered call as its party does.
    recovery?.edge,

    // These stages check a message, and read our values in it.
    scannerStage(options),
    validationStage(options),
    routeStage(options),
    internalListenerStage(options),
    ...placedAt('screen'),
    acceptStage(options, services.trunkLogins),
    farEndStage(options),

    // These stages are features that inspect, change or reject a message.
    sessionValueStage(options, services.sessionValues),
    trustedHeaderStage,
    sourceHeaderStage(options),
    trunkStage(options, services.takesProbeResponse),
    {
      name: tryingStage,
      waitsFor: cancelWait,
      request: (request) => transactions.arrived(request),
      response: (response) => {
        const { message } = response;
        if (message.status !== 100 || message.secondVia !== undefined) return response;
        const request = transactions.ofResponse(message)?.request();
        return request ? { ...response, message: withViasOf(request, message) } : response;
      },
    },
    translationStage(options),
    ...placedAt('decide'),
    catchUpStage(options),
    serviceRouteStage(options),
    trunkLimitStage(options, services.trunkAdmission),
    recovery?.wait,
    // Responses are anchored on their return path, once it is certain that they are forwarded.
    media && {
      name: 'media',
      waitsFor: mediaWait,
      request: (request) => media.request(request),
      response: (response) => media.received(response),
    },

    // These stages match a message with the state of its transaction.
    {
      name: progressStage,
      response: (response) => {
        if (router.delays(response)) return handled;
        const { message } = response;
        directory.refreshRinging(message);
        if (message.status >= 200 && message.status < 300 && message.cseqMethod === 'REGISTER') {
          registeredFlows.observe(message);
          phoneFlows.accepted(message);
          events.registered(message);
        }
        return response;
      },
    },
    windows && {
      name: 'overload',
      response: (response) => {
        windows.responded(response.message);
        return response;
      },
    },
    {
      name: 'duplicates',
      request: (request) => diverted.request(request),
      response: (response) => {
        const { message } = response;
        const isAbsorbed =
          diverted.response(message) ||
          strayCancels.withholds(message) ||
          pausedDialogs.withholds(message);
        return isAbsorbed ? handled : response;
      },
    },
    {
      name: 'transactions',
      request: (request) => transactions.request(request) ?? handled,
      response: (response) => (transactions.response(response.message) ? handled : response),
    },
    { name: 'shutdown', request: (request) => transactions.admit(request) ?? request },

    // These stages send a message on.
    {
      name: forwardingStage,
      request: (request) => {
        if (request.message.method === 'REGISTER') phoneFlows.sent(request);
        return registeredFlows.follow(movedFlows?.follow(request, options) ?? request);
      },
    },
    recovery?.route,
    {
      name: 'outgoing',
      request: (request) =>
        followInvite(request, options, parts.outgoing, router) ??
        (sendIfOutgoing(request, options, parts.outgoing) ? handled : request),
    },
    {
      name: 'instances',
      request: (request) => {
        router.route(request);
        return handled;
      },
    },
    {
      name: 'return-path',
      response: ({ message, sender }) => {
        const reason = returnResponse(message, options, transactions, sender !== undefined);
        return reason === undefined ? handled : { kind: 'drop', reason };
      },
    },
  ];
}
