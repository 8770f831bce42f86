import { formerKeysRequest, type FormerKeys } from '../affinity/former-keys.ts';
import type { HoldAnnouncer } from '../affinity/hold-announcer.ts';
import type { LeaseAnnouncer } from '../affinity/lease-announcer.ts';
import type { RegistrationAnnouncer } from '../affinity/registration-announcer.ts';
import type { RemoteCalls } from '../affinity/remote-calls.ts';
import type { Counters } from '../base/counters.ts';
import type { CallCountExchange } from '../calls/call-count-exchange.ts';
import type { Dialogs } from '../calls/dialogs.ts';
import {
  decodeNotification,
  decodeQuery,
  rejectRequest,
  type PeerMessage,
} from '../cluster/messages/index.ts';
import {
  reportRequest,
  type PeerReport,
  type ReportQuery,
} from '../diagnostics/overview/report.ts';
import { logReportsRequest, type SipLogs } from '../diagnostics/logs/sip-logs.ts';
import { answerTo, traceRequest, type TraceResult } from '../diagnostics/trace/index.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../http/index.ts';
import type { IssuedIds } from '../http-proxy/issuers/issued-ids.ts';
import type { IssuerReplicas } from '../http-proxy/issuers/issuer-replicas.ts';
import { replicationRequest, type ReplicatedStore } from '../replication/index.ts';
import type { Assignment } from '../sip/index.ts';
import type { InstanceWindows } from '../sip-proxy/instance-windows.ts';
import type { Pipeline } from '../sip-proxy/pipeline.ts';
import type { Detours } from './detours.ts';
import type { Membership } from './membership.ts';
import type { TrunkService } from './trunk-service.ts';

/** The features that receive messages from other peers. A feature that is undefined ignores its messages. */
export interface MessageReceivers {
  readonly counters: Counters;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  /** Returns undefined until the SIP listeners are bound. */
  readonly sip: () =>
    | Pick<
        Pipeline,
        'directory' | 'searcher' | 'otherPeers' | 'divertedInvites' | 'registeredFlows'
      >
    | undefined;
  readonly leases: Pick<LeaseAnnouncer, 'receive'>;
  readonly holds?: Pick<HoldAnnouncer, 'receive'>;
  readonly remoteCalls?: Pick<RemoteCalls, 'receive'>;
  readonly registrations?: Pick<RegistrationAnnouncer, 'receive'>;
  readonly formerKeys?: Pick<FormerKeys, 'receive'>;
  readonly membership?: Pick<Membership, 'skipRampUp'>;
  readonly dialogs: Pick<Dialogs, 'endedElsewhere'>;
  readonly callCounts: Pick<CallCountExchange, 'receiveCount' | 'receiveEvent'> | undefined;
  readonly issuedIds: Pick<IssuedIds, 'issuerOf'> | undefined;
  readonly issuerReplicas?: Pick<IssuerReplicas, 'receive'>;
  readonly sessions: Pick<ReplicatedStore, 'findPrimary' | 'receive'> | undefined;
  readonly trace: TraceResult | undefined;
  readonly report?: (query: ReportQuery) => PeerReport;
  readonly sipLogs?: Pick<SipLogs, 'receive'> | undefined;
  readonly detours?: Pick<Detours, 'offer' | 'learn'>;
  readonly windows?: () => Pick<InstanceWindows, 'receive'> | undefined;
  readonly trunks?: Pick<TrunkService, 'receiveHealth'>;
}

/** Decodes the control messages that arrive on links and passes each one to its feature. */
export class MessageDispatcher {
  readonly #to: MessageReceivers;

  constructor(receivers: MessageReceivers) {
    this.#to = receivers;
  }

  /** Handles a `Note` frame, in which another peer sends an entry of the transaction directory. */
  readonly note = (name: string, assignment: Assignment): void => {
    this.#dispatch(decodeNotification(name, assignment));
  };

  /** Handles an `Ask` frame, which is a query from another peer, and returns the content of the `Answer` frame. */
  readonly ask = (name: string, claim: Assignment | undefined): Assignment | undefined =>
    this.#dispatch(decodeQuery(name, claim));

  /** Handles an HTTP exchange whose envelope names no instance. An unknown path throws, which resets the exchange. */
  request(head: RequestHead, response: ResponseReceiver): RequestReceiver {
    const { sessions, trace, report, formerKeys } = this.#to;
    switch (head.target.split('?', 1)[0]) {
      case replicationRequest.path:
        if (sessions === undefined) return rejectRequest(response);
        return replicationRequest.serve(head, response, (message) => sessions.receive(message));
      case logReportsRequest.path:
        return logReportsRequest.serve(
          head,
          response,
          (batch) => this.#to.sipLogs?.receive(batch) ?? false,
        );
      case formerKeysRequest.path:
        if (formerKeys === undefined) return rejectRequest(response);
        return formerKeysRequest.serve(head, response, (entries) => formerKeys.receive(entries));
      case traceRequest.path:
        return traceRequest.serve(head, response, (query) => answerTo(query, trace));
      case reportRequest.path:
        return report ? reportRequest.serve(head, response, report) : rejectRequest(response);
      default:
        throw new Error(`another peer sent the unknown request ${head.method} ${head.target}`);
    }
  }

  // eslint-disable-next-line complexity -- one flat case for each kind of message
  #dispatch(message: PeerMessage): Assignment | undefined {
    const to = this.#to;
    switch (message.kind) {
      case 'find-transaction':
        return to.sip()?.directory.answer(message.transaction, message.proposed);
      case 'find-call':
        return found(to.sip()?.searcher.instanceOfCall(message.call), '');
      case 'find-key':
        return found(to.sip()?.searcher.instanceOfKey(message.digest), message.digest);
      case 'find-primary':
        return found(to.sessions?.findPrimary(message), message.digest);
      case 'find-issuer':
        return found(to.issuedIds?.issuerOf(message.digest), '');
      case 'cancel-forwarded':
      case 'claim-forwarded':
      case 'call-moved':
        return to.sip()?.otherPeers.answer(message) === true ? yes : undefined;
      case 'find-detour':
        return found(to.detours?.offer(message), '');
      case 'detour':
        to.detours?.learn(message);
        return undefined;
      case 'invite-diverted':
        to.sip()?.divertedInvites.announced(message);
        return undefined;
      case 'invite-conflict':
        to.sip()?.divertedInvites.conflict(message);
        return undefined;
      case 'directory-entry':
        if (to.sip()?.divertedInvites.isOutdated(message) === true) return undefined;
        to.sip()?.directory.store(message.transaction, message.assignment);
        return undefined;
      case 'registered-flow':
        to.sip()?.registeredFlows.store(message);
        return undefined;
      case 'issuer-entry':
        to.issuerReplicas?.receive(message, message.hasMoved);
        return undefined;
      case 'lease':
        to.leases.receive(message);
        return undefined;
      case 'hold':
      case 'holds-reset':
        to.holds?.receive(message);
        return undefined;
      case 'keyed-call':
        to.remoteCalls?.receive(message);
        return undefined;
      case 'registration':
        to.registrations?.receive(message);
        return undefined;
      case 'server-adopted':
        to.membership?.skipRampUp();
        return undefined;
      case 'dialog-ended':
        to.dialogs.endedElsewhere(message.call, message.dialog, to.now());
        return undefined;
      case 'call-count':
        to.callCounts?.receiveCount(message);
        return undefined;
      case 'call-event':
        to.callCounts?.receiveEvent(message.event, message.instance);
        return undefined;
      case 'gateway-health':
        to.trunks?.receiveHealth(message);
        return undefined;
      case 'window-gate':
      case 'window-report':
        to.windows?.()?.receive(message);
        return undefined;
      case 'malformed':
        to.counters.count(message.counter, 'malformed');
        return undefined;
    }
  }
}

/** The `Answer` frame has no boolean, so any assignment means yes. */
const yes: Assignment = { instance: 'yes', keyDigest: '' };

function found(instance: string | undefined, keyDigest: string): Assignment | undefined {
  return instance === undefined ? undefined : { instance, keyDigest };
}
