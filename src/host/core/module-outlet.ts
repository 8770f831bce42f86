import { parseSipMessage } from '../../protocol/sip/index.ts';
import { moduleArrival } from '../../proxy/sip-proxy/module-flow.ts';
import { isTrustedDestination } from '../../proxy/sip-proxy/outgoing/trusted-destination.ts';
import { trunkOfDialog } from '../../proxy/sip-proxy/trunks/trunk-dialogs.ts';
import type { ApplicationOutlet } from './application.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { Features } from './features.ts';
import type { SipProxy } from './sip-proxy.ts';

/** Passes the SIP messages of an embedded module to the pipeline, and answers its questions about them. */
export function moduleOutlet(
  {
    instance,
    dialogs,
    stamper,
    sessions,
  }: Pick<ClusterNode, 'dialogs' | 'instance' | 'sessions' | 'stamper'>,
  { legs, pages }: Pick<Features, 'legs' | 'pages'>,
  sip: Pick<SipProxy, 'options' | 'pipeline'>,
): ApplicationOutlet {
  const publicAddress = (): string => sip.options?.names.publicAddress ?? '';
  return {
    legs,
    pages,
    running: sessions?.running,
    publicAddress,
    sipResponse: (message) => sip.pipeline?.receiveResponse(message, instance),
    sipRequest: (message) =>
      sip.pipeline?.receive(message, moduleArrival(publicAddress()), instance),
    lastTargetSinceMs(invite) {
      const parsed = parseSipMessage(invite);
      return parsed.ok ? sip.pipeline?.transactions.lastAttemptAt(parsed.message) : undefined;
    },
    isTrustedDestination: (uri, routes) =>
      sip.options !== undefined && isTrustedDestination(uri, routes, sip.options),
    callResumed: (dialog, isIncoming) =>
      dialogs.resumed(dialog, isIncoming ? 'incoming' : 'outgoing', trunkOfDialog(dialog, stamper)),
    callTaken: (callId) => dialogs.takenOver(callId),
  };
}
