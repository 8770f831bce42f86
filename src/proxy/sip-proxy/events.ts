import type { RequestCounts } from '../../base/request-counts.ts';
import type { Found } from '../media/queries.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import {
  hash64,
  HeaderId,
  type Rejection,
  type SipMessage,
  type Via,
} from '../../protocol/sip/index.ts';
import type { FlowId } from './flows/flow-id.ts';
import type { SipRequest } from './request.ts';
import { ownCauseOf } from './own-response.ts';

/**
 * Everything that the SIP pipeline reports: to the trace, the logs, the metrics, and the peer's tables of calls and
 * instances. An observer implements the events that it needs, and cannot change a message.
 */
export interface SipEvents {
  /** A request has entered the cluster. It has not been validated, and its Routes have not been read. */
  received(request: SipRequest): void;
  /** An application that this peer delivers to has sent a request or response. */
  sentBy(instance: string, message: SipMessage): void;
  /** A request is about to be delivered to an instance, which may respond synchronously. */
  delivering(request: SipRequest, located: Located, instance: string): void;
  /** The request of the last `delivering` event could not be sent. */
  unreached(): void;
  /** A request is leaving the cluster, for a `host:port` or through the peer that holds a client's connection. */
  sent(request: SipRequest, destination: string, trunk: string | undefined): void;
  /** A response is returned to the sender of its request, whose Via is `sender`. */
  responded(response: SipMessage, sender: Via, flow: FlowId, isForServer: boolean): void;
  /** A destination has rejected a request, and the peer looks for another one. Without one, `responded` follows. */
  attemptRejected(request: SipRequest, response: SipMessage): void;
  /** The request has left the instance or `host:port` that has rejected it, so its sender does not get that response. */
  failedOver(request: SipRequest, response: SipMessage, from: string | undefined): void;
  /** The peer responds to a request itself. */
  rejected(request: SipRequest, rejection: Rejection): void;
  /** The response of the last `rejected` event was not sent. */
  withheld(request: SipRequest, reason: 'amplification'): void;
  /** The peer rejects a request that another peer has relayed. The ingress peer then reports the response. */
  failed(request: SipMessage, rejection: Rejection): void;
  dropped(request: SipRequest, reason: string): void;
  /** A request has come from a trunk, a server has named a trunk in a request, or a request's numbers were converted. */
  trunkUsed(trunk: string, count: TrunkCount): void;
  /**
   * The peer has checked the password of a request with a valid nonce.
   * @param trunkLogin set for the login of a trunk; its `trunk` is undefined if the user is unknown
   */
  passwordChecked(
    request: SipRequest,
    isRight: boolean,
    trunkLogin?: { trunk: string | undefined },
  ): void;
  /** A request that was `received` without a trunk belongs to one that has logged in. */
  trunkIdentified(request: SipRequest): void;
  /** A BYE has released a media session, whose last state the engine has reported. */
  mediaEnded(bye: SipMessage, session: Found): void;
  /** A REGISTER has got a 2xx. Its Via has not been verified yet. */
  registered(response: SipMessage): void;
  /** A BYE did not go to the instance that its stamp names, for example because that server is down. */
  missedBye(instance: string, bye: SipMessage, isStandIn: boolean): void;
  /** An instance has returned a request undelivered. */
  requestReturnedBy(instance: string): void;
  /** Another peer has routed a request with a version of the ring that this peer does not know. */
  otherRingSeen(): void;
  /** A `host` or `host:port` leads back to the cluster, but is not one of its names. */
  loopDetectedAt(name: string): void;
}

const ignore = (): void => undefined;

/** The observer of a dry run. */
export const noEvents: SipEvents = {
  received: ignore,
  sentBy: ignore,
  delivering: ignore,
  unreached: ignore,
  sent: ignore,
  responded: ignore,
  attemptRejected: ignore,
  failedOver: ignore,
  rejected: ignore,
  withheld: ignore,
  failed: ignore,
  dropped: ignore,
  trunkUsed: ignore,
  passwordChecked: ignore,
  trunkIdentified: ignore,
  mediaEnded: ignore,
  registered: ignore,
  missedBye: ignore,
  requestReturnedBy: ignore,
  otherRingSeen: ignore,
  loopDetectedAt: ignore,
};

/**
 * Returns the observer that feeds the request metrics of each instance. The requests that repair a call are left out,
 * because a server that declines lost calls is not failing.
 */
export function requestMetrics(counts: RequestCounts, now: () => number): Partial<SipEvents> {
  return {
    delivering: ({ message, isOwn, isStandIn }, _, instance) => {
      if (isOwn === true || isStandIn) return;
      counts.delivering(message, instance, now());
      if (message.method === 'REGISTER')
        counts.of(instance).registering(hash64(message.first(HeaderId.to)), now());
    },
    sent: ({ message, isStandIn }, _, trunk) => {
      if (trunk !== undefined && message.method === 'INVITE' && !isStandIn)
        counts.ofTrunks.delivering(message, trunk, now());
    },
    responded: (response, sender) => {
      if (response.status < 200) return;
      const cause = ownCauseOf(response);
      if (!counts.answered(sender, response, now(), cause))
        counts.ofTrunks.answered(sender, response, now(), cause);
    },
    rejected: ({ message, isStandIn }, { status, cause, isPolicy }) => {
      // Servers keep notifying and probing phones that are switched off, which is no failure of the cluster.
      if (cause === 'outgoing-unreachable' && message.method !== 'INVITE') return;
      // A rejection by a limit or a rule that the operator has set is no failure either.
      if (cause === 'trunk-limit' || isPolicy || isStandIn) return;
      counts.rejected(message, status, cause, now());
    },
  };
}

type Listener = (first: unknown, second: unknown, third: unknown, fourth: unknown) => void;

/**
 * Combines observers into one. An event that no observer implements costs only an empty call.
 *
 * @param defect receives the exception of an observer, which must not stop a call
 */
export function combineEvents(
  observers: readonly (Partial<SipEvents> | undefined)[],
  defect: (error: unknown) => void,
): SipEvents {
  const combine = (name: keyof SipEvents): Listener => {
    const listeners = observers.flatMap(
      (it) => (it?.[name] as Listener | undefined)?.bind(it) ?? [],
    );
    if (listeners.length === 0) return ignore;
    return (first, second, third, fourth) => {
      for (const listener of listeners) {
        try {
          listener(first, second, third, fourth);
        } catch (error) {
          defect(error);
        }
      }
    };
  };
  const events = { ...noEvents };
  for (const name of Object.keys(events) as (keyof SipEvents)[])
    Object.assign(events, { [name]: combine(name) });
  return events;
}

export type TrunkCount = 'requestsIn' | 'requestsOut' | 'numbersIn' | 'numbersOut';
