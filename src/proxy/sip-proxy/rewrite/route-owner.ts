import type { Stamper } from '../../../cluster/routing/stamp.ts';
import { routesOf, type SipMessage } from '../../../protocol/sip/index.ts';
import { hasDialogStamp } from '../recognise.ts';

/**
 * Returns the instance that the first stamp in the Route of a server's request names, unless that is the sender. A server
 * with several ports is several instances, and may send a request from another port than the one that has its dialog.
 */
export function otherOwnerOf(
  request: SipMessage,
  sender: string,
  stamper: Stamper,
): string | undefined {
  const { uri } = routesOf(request).find((route) => route.uri?.beroute !== undefined) ?? {};
  const owner = stamper.opaqueNames.reveal(uri?.beroute ?? sender);
  return owner !== sender && hasDialogStamp(uri, request.callId, stamper) ? owner : undefined;
}
