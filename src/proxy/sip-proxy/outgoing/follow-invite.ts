import { followsAnother } from '../classify.ts';
import type { InstanceRouter } from '../instance-router.ts';
import { cancelAccepted } from '../own-response.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { isRoutedByNumber } from '../trunks/outbound-routes.ts';
import { sendOut, type Outgoing } from './to-target.ts';

/**
 * Prepares a server's CANCEL or ACK whose number does not show whether its INVITE has left the cluster. A rule may have
 * kept the INVITE inside because of a header that is not repeated, or a reload may have removed its route. Such a request
 * goes to the instance that has the INVITE, and leaves the cluster if there is none.
 *
 * @returns undefined for any other request
 */
export function followInvite(
  request: SipRequest,
  options: PipelineOptions,
  outgoing: Outgoing,
  router: InstanceRouter,
): SipRequest | undefined {
  const { message, route } = request;
  if (!followsAnother(message) || !isRoutedByNumber(request, options)) return undefined;
  if (route !== undefined && !options.keys().hasSipPools) return undefined;
  if (route === undefined && message.method !== 'CANCEL') return undefined;
  const leaveIfUnknown = (): void => {
    if (route !== undefined) return sendOut(request, options, outgoing);
    outgoing.transactions.cancelAtOtherPeer(message, (isCancelled) =>
      isCancelled ? outgoing.reject(request, cancelAccepted) : router.route(request),
    );
  };
  return { ...request, route: undefined, leaveIfUnknown };
}
