import { targetFailover } from '../../../../src/base/failover-policy.ts';
import type { Engines } from '../../../../src/proxy/media/engines.ts';
import { mediaLimits } from '../../../../src/proxy/media/limits.ts';
import type { Relayed, Sessions } from '../../../../src/proxy/media/sessions.ts';
import { admissionQueueLimits } from '../../../../src/proxy/overload/limits.ts';
import type { PipelineWindows } from '../../../../src/proxy/overload/sip-windows.ts';
import { StoredValueMessages } from '../../../../src/sessions/replication/stored-value-messages.ts';
import {
  pipelineLimits,
  slowLinkLimits,
  trunkCallLimits,
} from '../../../../src/proxy/sip-proxy/limits.ts';
import { Anchoring } from '../../../../src/proxy/sip-proxy/media/anchoring.ts';
import type { AnchoringParts } from '../../../../src/proxy/sip-proxy/media/parts.ts';
import type { PipelineOptions } from '../../../../src/proxy/sip-proxy/ports.ts';
import { Trunks } from '../../../../src/proxy/sip-proxy/trunks/trunks.ts';
import { transactionLimits } from '../../../../src/protocol/sip/limits.ts';
import { Clock } from '../../../../src/testing/clock.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  stamperOf,
  type PipelineOverrides,
} from '../../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../../support/pipeline-peer.ts';
import { request, type RequestOptions } from '../../../support/sip-text.ts';

/** One thing that a SIP message can wait for, and the intended differences from the other kinds. */
export interface Kind {
  /** The number of messages from one source that may wait. */
  readonly messagesMax: number;
  /** The reason under which a retransmission is dropped. */
  readonly dropReason: string;
  /** The counter that shows a full queue, and what then becomes of a further INVITE. */
  readonly whenFull: readonly [
    counter: string,
    reason: string,
    fate: 'forwarded' | 'dropped' | number,
  ];
  /** Set if the peer ends a cancelled INVITE itself, instead of forwarding both requests. */
  readonly endsOnCancel?: true;
  /** Set if only the requests of the waiting transaction keep their order, and not all requests of the call. */
  readonly ordersTransactions?: true;
  /** Set if the waiting requests come over a connection, so that they have no copies at other peers. */
  readonly survivesPause?: true;
  /** Changes the configuration so that a reload removes the stage, if that is possible. */
  readonly turnOff?: (options: PipelineOptions) => void;
  /** Builds a peer at which each INVITE waits. */
  readonly create: () => WaitingPeer;
}

const ignore = (): undefined => undefined;
const client = arrivalOf({ address: '203.0.113.77' });
const clientOnTcp = arrivalOf({ address: client.address, transport: 'TCP', flow: 't1-7' });
const internal = listenerNames({ type: 'internal' });
const server = arrivalOf({ address: '10.0.0.1', port: 5080, flow: 'a0', listener: internal });
const sdp = 'v=0\r\no=- 1 1 IN IP4 203.0.113.77\r\nm=audio 4000 RTP/AVP 0\r\n';

/** The peer `a` of a cluster of two, on virtual time. Its I/O ends only when the test calls {@link finish}. */
export class WaitingPeer {
  readonly clock = new Clock();
  readonly peer: PipelinePeer;
  readonly #unfinished: (() => void)[] = [];
  /** The sender of all requests, and what they have in addition to the usual headers. */
  arrival = client;
  options: RequestOptions = {};
  inviteOptions: RequestOptions = {};
  isBlocked = true;
  isResuming = false;

  constructor(overridesOf: (self: WaitingPeer) => PipelineOverrides = () => ({})) {
    const { now, schedule } = this.clock;
    this.peer = new PipelinePeer('a', clusterView('a', { a: 'ready', b: 'ready' }), {
      ...{ now, schedule, isResuming: () => this.isResuming },
      ...overridesOf(this),
    });
    this.peer.targets = [{ transport: 'UDP', address: '192.0.2.9', port: 5060, serverName: '' }];
  }

  /** The methods of the requests that have been forwarded, in their order. */
  get forwarded(): string[] {
    const { delivered, sent } = this.peer;
    const messages = [
      ...delivered.map((it) => it.message),
      ...sent.map((it) => parsed(it.message)),
    ];
    return messages.map(({ method }) => method);
  }

  /** The statuses of the peer's own responses. */
  get statuses(): number[] {
    return this.peer.answered.map(({ message }) => message.status);
  }

  /** Runs `done` when the I/O ends. */
  readonly wait = (done: () => void): void => {
    if (this.isBlocked) this.#unfinished.push(done);
    else done();
  };

  send(method: string, callId = 'one'): void {
    const isBye = method === 'BYE';
    const { transport, address, port } = this.arrival;
    const via = [`SIP/2.0/${transport} ${address}:${port};branch=z9hG4bK${isBye ? 2 : 1}`];
    const bytes = request({
      ...{ method, callId, via, ...this.options },
      ...(method === 'INVITE' && this.inviteOptions),
      ...(isBye && { toTag: 'callee', cseq: 2 }),
    });
    this.peer.pipeline.receive(bytes, this.arrival, this.arrival === server ? 'a' : undefined);
  }

  /** Ends the I/O, and leaves the peer the time to notice that. */
  async finish(): Promise<void> {
    this.isBlocked = false;
    for (const done of this.#unfinished.splice(0)) done();
    await new Promise((resolve) => setImmediate(resolve));
    this.peer.letAnswersArrive();
    this.clock.run(slowLinkLimits.retryMs);
    this.peer.letAnswersArrive();
  }
}

function otherPeers(): WaitingPeer {
  return new WaitingPeer(() => ({ algorithm: () => 'round-robin' }));
}

function enumLookup(): WaitingPeer {
  const rig = new WaitingPeer();
  const sipKey = () => (rig.isBlocked ? { number: '+123' } : 'room');
  rig.peer.rules = { kind: 'rule', sipKey, httpKey: () => null };
  rig.peer.known = () => new Promise((resolve) => rig.wait(resolve));
  return rig;
}

function link(): WaitingPeer {
  const rig = new WaitingPeer();
  rig.arrival = clientOnTcp;
  rig.options = { uri: 'sip:room@10.0.0.2:5080' };
  for (const names of [rig.peer.unreachable, rig.peer.silent])
    names.has = (name) => rig.isBlocked && name === 'b';
  return rig;
}

function window(arrival = client): WaitingPeer {
  const rig = new WaitingPeer((self) => {
    const windows: PipelineWindows = {
      place: ({ message }, located) =>
        self.isBlocked && message.method === 'INVITE' ? undefined : located,
      ...{ mayWait: () => true, hasRoom: () => !self.isBlocked, sizeOf: () => Infinity },
      ...{ hasOverloadedPeer: () => false, sent: () => false, turnedAway: ignore },
      mayHaveRejected: () => false,
      ...{ undelivered: ignore, onChallenge: ignore, responded: ignore },
    };
    return { windows };
  });
  rig.arrival = arrival;
  // The directory responds at once, so that only the window holds the request.
  rig.peer.ask = (_queries, answered) => answered(undefined);
  return rig;
}

const acme = {
  ...{ name: 'acme', sources: ['203.0.113.0/24'], gateways: ['192.0.2.9'], transport: 'udp' },
  ...{ largeRequestsOverTcp: false, balance: 'ordered', failover: targetFailover },
  ...{ incomingHeaders: { set: {}, remove: [] }, outgoingHeaders: { set: {}, remove: [] } },
  ...{ probeIntervalMs: 0, limits: { callsMax: 1 } },
} as const;

function trunkLimit(): WaitingPeer {
  return new WaitingPeer(({ wait }) => ({
    trunks: new Trunks([acme]),
    trunkAdmission: {
      admit: (_call, done) => wait(() => done(undefined)),
      renew: ignore,
      usageOf: () => ({ calls: 0, rejected: { callsMax: 0, callsPerSecond: 0 } }),
    },
  }));
}

function mediaEngine(): WaitingPeer {
  const rig = new WaitingPeer();
  const { pipeline } = rig.peer;
  const { options } = pipeline;
  const engines = { isConfigured: true, all: [] } as unknown as Engines;
  const relayed = { engine: { name: 'rtp-1' }, sdp } as unknown as Relayed;
  const sessions = {
    relay: (_offer, _attempts, done) => rig.wait(() => done(relayed)),
  } as Partial<Sessions> as Sessions;
  const parts = {
    options,
    engines,
    sessions,
    changes: { of: ignore },
    releases: { release: ignore },
    log: { warn: ignore },
  };
  options.media = new Anchoring(parts as unknown as AnchoringParts, pipeline.waiting);
  pipeline.reload();
  rig.inviteOptions = { extra: ['Content-Type: application/sdp'], body: sdp };
  return rig;
}

function replication(): WaitingPeer {
  const rig = new WaitingPeer(({ wait }) => ({
    sessionValues: new StoredValueMessages({
      values: { keep: (_key, _fields, done) => wait(done), tell: () => '' },
      stamper: stamperOf(),
      view: () => clusterView('a', { a: 'ready' }),
      count: ignore,
    }),
  }));
  rig.arrival = server;
  rig.options = { uri: 'sip:bob@192.0.2.9' };
  rig.inviteOptions = { extra: ['Proxy-Keep: room=NDI'] };
  return rig;
}

export const kinds: Readonly<Record<string, Kind>> = {
  'other peers': {
    messagesMax: transactionLimits.asksMax,
    dropReason: 'retransmitted-while-asking',
    whenFull: ['sip_directory', 'too-many-asks', 'forwarded'],
    ordersTransactions: true,
    create: otherPeers,
  },
  'an ENUM lookup': {
    messagesMax: pipelineLimits.pendingRequestsMax,
    dropReason: 'waiting-for-enum',
    whenFull: ['sip_drops', 'waiting-for-enum', 'dropped'],
    ordersTransactions: true,
    create: enumLookup,
  },
  'a link': {
    messagesMax: slowLinkLimits.heldMax,
    dropReason: 'instance-silent',
    whenFull: ['sip_refusals', 'instance-silent', 503],
    survivesPause: true,
    create: link,
  },
  'a window, over UDP': {
    messagesMax: admissionQueueLimits.requestsMax,
    dropReason: 'still-queued',
    whenFull: ['sip_admission_queue', 'full', 503],
    endsOnCancel: true,
    ordersTransactions: true,
    create: window,
  },
  'a window, over TCP': {
    messagesMax: admissionQueueLimits.requestsMax,
    dropReason: 'still-queued',
    whenFull: ['sip_admission_queue', 'full', 503],
    endsOnCancel: true,
    ordersTransactions: true,
    survivesPause: true,
    create: () => window(clientOnTcp),
  },
  'the limits of a trunk': {
    messagesMax: trunkCallLimits.waitingMax,
    dropReason: 'retransmitted-while-asking',
    whenFull: ['sip_refusals', 'trunk-limit-queue', 486],
    turnOff: ({ trunks }) => trunks!.replace([]),
    create: trunkLimit,
  },
  'a media engine': {
    messagesMax: mediaLimits.waitingMax,
    dropReason: 'waiting-for-media',
    whenFull: ['media_limits', 'waiting', 503],
    create: mediaEngine,
  },
  replication: {
    messagesMax: pipelineLimits.replicationWaitsMax,
    dropReason: 'retransmitted-while-asking',
    whenFull: ['sessions', 'unwaited', 'forwarded'],
    create: replication,
  },
};
