import { LimitedLog } from '../../base/limited-log.ts';
import type { SipTraceBuffer } from '../../observability/diagnostics/trace/index.ts';
import { unknownSource } from '../../proxy/sip-proxy/classify.ts';
import { combineEvents, requestMetrics, type SipEvents } from '../../proxy/sip-proxy/events.ts';
import { readReturnPath } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { Features } from './features.ts';
import type { SipDelivery } from './sip-delivery.ts';

/** What the options and the observers of the SIP pipeline are built from. */
export interface SipParts {
  readonly node: ClusterNode;
  readonly features: Features;
  readonly delivery: SipDelivery;
  readonly traceBuffer: SipTraceBuffer | undefined;
  /** Returns undefined until the pipeline has been built. */
  readonly pipeline: () => Pipeline | undefined;
}

/** Combines the observers of the pipeline: the logs, the trace, the metrics, the features, and the peer's own reactions. */
export function sipEventsOf({
  node,
  features,
  delivery,
  traceBuffer,
  pipeline,
}: SipParts): SipEvents {
  const { config, stamper, membership, affinity, tracking, sipLogs } = node;
  const { counters, clock } = node.world;
  const log = new LimitedLog(node.world.log, clock.now);
  const peer: Partial<SipEvents> = {
    delivering: (request, located, instance) => tracking.delivering(request, located, instance),
    sentBy: (instance, message) => delivery.observe(instance, message, 'from'),
    sent: ({ message: { method, toTag, callId }, sender = '' }) => {
      const isNewCall = method === 'INVITE' && toTag === undefined;
      if (isNewCall && node.view().instances.get(sender)?.isServer === true)
        pipeline()?.searcher.serverHasCall(callId, sender);
    },
    missedBye: (instance, bye) => tracking.missedBye(instance, bye),
    registered: (response) => {
      if (readReturnPath(response, stamper)?.ingressPeer !== config.name) return;
      const registration = affinity.registrations.accepted(response);
      if (registration !== undefined) pipeline()?.keyMoves.registered(registration);
    },
    otherRingSeen: () => membership.otherRingSeen(),
    requestReturnedBy: (instance) => {
      // A request that a third peer could not pass on says nothing about that peer's own instance.
      if (!node.detours.forgetThrough(instance)) membership.requestReturnedBy(instance);
    },
    rejected: ({ arrival: { address, port, listener } }, rejection) => {
      if (rejection !== unknownSource) return;
      log.warn(
        { address, port, listener: listener.own },
        'an internal listener rejected a request from an unknown source; if the source is your application, add its address to application.sip.extraServerNodes',
      );
    },
    loopDetectedAt: (address) =>
      log.warn(
        { address },
        'routing loop: this address leads back to the cluster; add it to sip.aliases on every peer',
      ),
  };
  const metrics = requestMetrics(counters.requests, clock.now);
  const ofFeatures = features.all.flatMap(({ observers = [] }) => observers);
  return combineEvents([sipLogs?.observer, traceBuffer, metrics, ...ofFeatures, peer], (err) =>
    log.error({ err }, 'internal error while recording a SIP message, which was still forwarded'),
  );
}
