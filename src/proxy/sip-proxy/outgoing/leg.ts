import type { ClusterView, InstanceView } from '../../../cluster/view/index.ts';
import { callDigest, digestOf } from '../../../cluster/routing/routing-key.ts';
import type { Stamp } from '../../../cluster/routing/stamp.ts';
import type { ListenerNames, SipTransport } from '../arrival.ts';
import { sessionKeyOf } from '../module-flow.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { rewriteOutgoing } from '../rewrite/rewrite.ts';
import { schemeOf } from '../rewrite/route-uri.ts';
import type { SipTarget } from '../sip-target.ts';
import type { Challenges } from '../trunks/account/challenges.ts';
import type { Trunk } from '../trunks/trunks.ts';
import { digestAt } from '../../../cluster/routing/instance-pool.ts';

/** A next hop, and the listener that sends to it. */
export interface Hop {
  readonly target: SipTarget;
  readonly listener: ListenerNames;
  /** The suffix of our branch in the requests to this hop. */
  readonly id: string;
  /** The trunk that the target names. The hop keeps it, because a reload may remove the trunk while a call rings. */
  readonly trunk: Trunk | undefined;
  /** The target's challenges that the requests to this hop answer. */
  readonly challenges?: Challenges;
}

/** Builds the bytes of a request for one next hop. */
export function writeFor(hop: Hop, request: SipRequest, options: PipelineOptions): Buffer {
  const { advertised, transport } = hop.listener;
  const leg = {
    transport: hop.target.transport,
    target: hop.target,
    trunk: hop.trunk,
    gateway: hop.target.gateway,
    listener: hop.listener,
    challenges: hop.challenges,
    sentBy: sentByOf(hop.listener, hop.target.transport, options),
    routeInterface: { scheme: schemeOf(request), user: '', address: advertised, transport },
  };
  return rewriteOutgoing(
    { ...request, attempt: hop.id },
    stampOf(request, options.view()),
    senderView(request, options),
    leg,
    options,
  );
}

/**
 * Returns the stamp that routes responses and later in-dialog requests back to the sending instance. The stamp carries
 * the digest of the session's routing key, or else of the Call-ID. Different digests spread the calls of a failed
 * instance over all other instances of its pool.
 */
export function stampOf(request: SipRequest, view: ClusterView): Stamp {
  const { message, recognised, sender } = request;
  const { stamp } = recognised;
  const ofModule = sessionKeyOf(request);
  const digest = ofModule ?? stamp?.bekey ?? callDigest(digestOf(message.callId), view);
  if (sender === undefined) return { bekey: digest, beroute: stamp?.beroute ?? '' };
  // The stamp of an initial request comes from a Path, which a server of another pool may have registered.
  const isOwn = ofModule !== undefined || (stamp !== undefined && message.toTag !== undefined);
  return { bekey: isOwn ? digest : digestAt(view, sender, digest), beroute: sender };
}

export function senderView(
  { sender }: SipRequest,
  options: PipelineOptions,
): InstanceView | undefined {
  return sender === undefined ? undefined : options.view().instances.get(sender);
}

/**
 * A carrier matches a CANCEL or a retransmission by the branch and the sent-by of our Via (RFC 3261 section 17.2.3), so
 * all peers write the cluster's address. The responses still return to this peer, because the carrier sends them to the
 * source address (section 18.2.2). A carrier that ignores `rport` (RFC 3581) uses the port of the sent-by, so the peer
 * writes its own address if the two ports differ.
 */
export function sentByOf(
  { advertised, own }: Pick<ListenerNames, 'advertised' | 'own'>,
  transport: SipTransport,
  { config }: PipelineOptions,
): string {
  const isShared =
    config.sip.useIpLoadBalancerAddressInViaHeaders ||
    advertised.endsWith(own.slice(own.lastIndexOf(':')));
  const sentBy = isShared ? advertised : own;
  return transport === 'UDP' ? `${sentBy};rport` : sentBy;
}
