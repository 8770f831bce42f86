import type { PresenceFacts } from '../../src/cluster/presence/facts.ts';
import { Presence } from '../../src/cluster/presence/index.ts';
import { KeyOverrides } from '../../src/cluster/affinity/key-overrides.ts';
import { BoundedCache } from '../../src/base/bounded-cache.ts';
import { CallCounts } from '../../src/cluster/calls/call-counts.ts';
import { dialogLimits } from '../../src/cluster/calls/limits.ts';
import { sipLimits } from '../../src/protocol/sip/limits.ts';
import type { PipelineConfig } from '../../src/proxy/sip-proxy/settings.ts';
import assert from 'node:assert/strict';
import { Counters } from '../../src/base/counters.ts';
import { linkLimits } from '../../src/cluster/limits.ts';
import type { Arrival, ListenerNames, SipNames } from '../../src/proxy/sip-proxy/arrival.ts';
import type { Envelope } from '../../src/cluster/routing/envelope.ts';
import { KeyDeriver } from '../../src/cluster/routing/routing-key.ts';
import { combineEvents, requestMetrics, type SipEvents } from '../../src/proxy/sip-proxy/events.ts';
import type {
  PeerState,
  PipelineOptions,
  PipelinePorts,
  StageServices,
  TrackedCalls,
} from '../../src/proxy/sip-proxy/ports.ts';
import type {
  ResponseTarget,
  SipDestination,
  SipTarget,
} from '../../src/proxy/sip-proxy/sip-target.ts';
import { Stamper } from '../../src/cluster/routing/stamp.ts';
import { createRing } from '../../src/protocol/ring/index.ts';
import {
  parseSipMessage,
  TransactionMemory,
  type Assignment,
  type SipMessage,
} from '../../src/protocol/sip/index.ts';
import {
  jvmRoutesOf,
  ownLevel,
  type ClusterView,
  type InstanceStatus,
  type InstanceView,
} from '../../src/cluster/view/index.ts';
import { RoundRobin, selectInstances } from '../../src/cluster/routing/selection.ts';
import { createMessenger, type Messenger, type PeerAsk } from '../../src/cluster/messages/index.ts';

/** The message that these bytes are; fails the test when they are none. */
export function parsed(bytes: Buffer): SipMessage {
  const result = parseSipMessage(bytes);
  assert.ok(result.ok);
  return result.message;
}

/** A UDP listener on the outside, seen as the sprayer's address. */
export function listenerNames(overrides: Partial<ListenerNames> = {}): ListenerNames {
  return {
    type: 'default',
    transport: 'UDP',
    advertised: 'sip.example.net:5060',
    own: '192.0.2.1:5060',
    isV6: false,
    ...overrides,
  };
}

/** From a client at 198.51.100.7:5070 over UDP. */
export function arrivalOf(overrides: Partial<Arrival> = {}): Arrival {
  const transport = overrides.transport ?? 'UDP';
  return {
    transport,
    address: '198.51.100.7',
    port: 5070,
    flow: 'u0',
    listener: listenerNames({ transport }),
    ...overrides,
  };
}

/** A peer of the cluster that clients know as `sip.example.net`. */
export function sipNamesOf(self: string, overrides: Partial<SipNames> = {}): SipNames {
  const publicAddress = 'sip.example.net:5060';
  const own = new Set([publicAddress, '192.0.2.1:5060']);
  const listeners = [listenerNames()];
  return {
    self,
    publicAddress,
    isPublicShared: true,
    own,
    ofTrunks: new Set(),
    listeners,
    ...overrides,
  };
}

/** An upstream application at the peer `name`; the number makes its addresses. */
export function instanceOf(
  name: string,
  number: number,
  overrides: Partial<InstanceView> = {},
): InstanceView {
  return {
    name,
    status: 'ready',
    host: `10.0.0.${number}`,
    sipInternal: `10.0.0.${number}:5090`,
    sipTransport: 'UDP',
    applications: [`10.0.0.${number}:5080`],
    ...overrides,
  };
}

/** Instances by name; a letter's place in the alphabet makes its number, so it keeps its addresses. */
export function clusterView(
  self: string,
  statuses: Readonly<Record<string, InstanceStatus>>,
  overrides: Partial<ClusterView> = {},
): ClusterView {
  const instances = Object.entries(statuses).map(([name, status]) =>
    instanceOf(name, name.charCodeAt(0) - 0x60, { status }),
  );
  const ready = instances.filter(({ status }) => status === 'ready');
  return {
    self,
    instance: self,
    level: ownLevel,
    ring: createRing(ready.map(({ name }) => ({ name, weight: 1 }))),
    instances: new Map(instances.map((instance) => [instance.name, instance])),
    applications: new Map(
      instances.flatMap(({ name, applications }) => applications.map((address) => [address, name])),
    ),
    departed: new Map(),
    jvmRoutes: jvmRoutesOf(instances),
    ringSinceMs: 0,
    pastRings: [],
    convergingUntilMs: 0,
    unavailable: new Map(),
    recovered: new Map(),
    ...overrides,
  };
}

/** A request as an application gets it. */
export interface Delivered {
  readonly message: SipMessage;
  readonly envelope: Envelope;
}

/** An answer on its way to a client. */
export interface Answered {
  readonly flow: string;
  readonly target: ResponseTarget;
  readonly message: SipMessage;
}

/** Ports that record what they are given. Names in `unreachable` take nothing. */
export class RecordedPorts implements PipelinePorts {
  readonly delivered: Delivered[] = [];
  readonly relayed: { peer: string; message: Buffer }[] = [];
  readonly deliveredResponses: { instance: string; message: Buffer }[] = [];
  readonly answered: Answered[] = [];
  readonly onFlows: {
    peer: string | undefined;
    flow: string;
    target: SipTarget | undefined;
    message: Buffer;
  }[] = [];
  readonly sent: { target: SipTarget; message: Buffer; failed: () => void }[] = [];
  readonly notes: {
    peer: string;
    transaction: string;
    assignment: Assignment;
    isShared: boolean;
  }[] = [];
  readonly returnedEnvelope: { peer: string; message: Buffer }[] = [];
  readonly questions: PeerAsk[] = [];
  readonly defects: unknown[] = [];
  readonly unreachable: Set<string> = new Set<string>();
  readonly silent: Set<string> = new Set<string>();
  readonly expected: Set<string> = new Set<string>();
  /** What other peers' directories know; asked one by one, when the test lets answers arrive. */
  directory: (question: PeerAsk) => Assignment | undefined = () => undefined;
  targets: readonly SipTarget[] = [];
  known: () => Promise<void> = () => Promise.resolve();
  #answers: (() => void)[] = [];

  deliver(message: Buffer, envelope: Envelope): boolean {
    if (this.unreachable.has(envelope.instance)) return false;
    this.delivered.push({ message: parsed(message), envelope });
    return true;
  }

  returnRequest(peer: string, message: Buffer): boolean {
    if (this.unreachable.has(peer)) return false;
    this.returnedEnvelope.push({ peer, message });
    return true;
  }

  isSilent(instance: string): boolean {
    return this.silent.has(instance);
  }

  keepResponse(): void {
    // No peer is paused in these tests.
  }

  relayResponse(peer: string, message: Buffer): boolean {
    if (this.unreachable.has(peer)) return false;
    this.relayed.push({ peer, message });
    return true;
  }

  deliverResponse(instance: string, message: Buffer): boolean {
    if (this.unreachable.has(instance)) return false;
    this.deliveredResponses.push({ instance, message });
    return true;
  }

  answer(flow: string, target: ResponseTarget): void {
    this.answered.push({ flow, target, message: parsed(target.message) });
  }

  sendOnFlow(flow: string, target: SipTarget | undefined, message: Buffer): boolean {
    if (this.unreachable.has(flow)) return false;
    this.onFlows.push({ peer: undefined, flow, target, message });
    return true;
  }

  relayToFlow(peer: string, flow: string, target: SipTarget | undefined, message: Buffer): boolean {
    if (this.unreachable.has(peer)) return false;
    this.onFlows.push({ peer, flow, target, message });
    return true;
  }

  resolve(
    _destination: SipDestination,
    _seed: string,
    found: (targets: readonly SipTarget[]) => void,
  ): void {
    found(this.targets);
  }

  send(target: SipTarget, message: Buffer, failed: () => void): void {
    this.sent.push({ target, message, failed });
  }

  readonly #messenger = createMessenger(
    () => this,
    () => ownLevel,
  );
  readonly notify: Messenger['notify'] = (...sent) => this.#messenger.notify(...sent);
  readonly query: Messenger['query'] = (...sent) => this.#messenger.query(...sent);

  sendNote(peer: string, transaction: string, assignment: Assignment, isShared = false): void {
    this.notes.push({ peer, transaction, assignment, isShared });
  }

  ask(questions: readonly PeerAsk[], answered: (assignment: Assignment | undefined) => void): void {
    const asked = questions.slice(0, linkLimits.queriesPerAskMax);
    this.questions.push(...asked);
    this.#answers.push(() => {
      for (const question of asked) {
        const assignment = this.directory(question);
        if (assignment !== undefined) return answered(assignment);
      }
      answered(undefined);
    });
  }

  /** Lets answers of directories arrive until nothing more is asked. */
  letAnswersArrive(): void {
    while (this.#answers.length > 0) {
      for (const arrive of this.#answers.splice(0)) arrive();
    }
  }

  numberKnown(): Promise<void> {
    return this.known();
  }

  defect(error: unknown): void {
    this.defects.push(error);
  }

  /** The request that was delivered last; fails the test when there is none. */
  get last(): Delivered {
    const last = this.delivered.at(-1);
    assert.ok(last !== undefined, 'nothing was delivered');
    return last;
  }
}

/** Signs as all peers that are made here. */
export function stamperOf(): Stamper {
  return new Stamper([{ id: 'k1', secret: Buffer.alloc(32, 7) }]);
}

/** Returns the configuration that the pipeline reads, with the given keys replaced. */
export function configWith(
  sip: Partial<PipelineConfig['sip']> = {},
  onInvalid: PipelineConfig['stamps']['onInvalid'] = 'ignore',
): PipelineConfig {
  const defaults = {
    bodyBytesMax: sipLimits.bodyBytesMax,
    fallbackKey: 'call-id',
    useIpLoadBalancerAddressInViaHeaders: false,
    pathUnasked: true,
    protection: { droppedUserAgents: [] },
    failover: {
      statuses: [503],
      budget: false,
      failFast: false,
      progressMs: 0,
      attemptsMax: 3,
    },
  } as const;
  return { sip: { ...defaults, ...sip }, stamps: { onInvalid } };
}

const ignore = (): undefined => undefined;

/** The options that a test replaces, with the members of `peer` and `tracked` at the top level and only the observed events. */
export type PipelineOverrides = Partial<
  Omit<PipelineOptions, 'events' | 'peer' | 'tracked'> & PeerState & TrackedCalls & StageServices
> & {
  readonly events?: Partial<SipEvents>;
};

/** Returns pipeline options for a healthy peer without rules, calls or leases. */
export function pipelineOptions(
  self: string,
  ports: RecordedPorts,
  view: () => ClusterView,
  overrides: PipelineOverrides = {},
): PipelineOptions {
  const keys = new KeyDeriver(undefined);
  const { counters = new Counters(), now = () => 0, isResuming = () => false } = overrides;
  const facts = { view, world: { sip: { stalls: { isResuming } } } } as PresenceFacts;
  const { own } = new Presence(facts, ignore, ignore);
  const observers = [requestMetrics(counters.requests, now), overrides.events];
  return {
    names: sipNamesOf(self),
    stamper: stamperOf(),
    counters,
    config: configWith(),
    algorithm: () => 'consistent-hash',
    callCounts: new CallCounts(),
    callsAtServers: new BoundedCache(dialogLimits.callsMax),
    keyOverrides: new KeyOverrides(),
    keys: () => keys,
    view,
    memory: new TransactionMemory(),
    now,
    schedule: () => ignore,
    ports,
    presence: {
      ofInstance: (instance) => (ports.isSilent(instance) ? 'silent' : 'up'),
      ofLink: () => 'up',
      ofFlows: (peer) => (ports.silent.has(peer) ? 'awaited' : 'gone'),
      wayTo: (peer) => (ports.unreachable.has(peer) ? undefined : peer),
      awaitDetour: () => false,
      latestLinkTo: () => 0,
      silenceOf: () => 'none',
      seemsDead: () => false,
      mayResume: () => false,
      hiddenPeers: () => [],
      awayPeers: () => [],
      isInMinority: () => false,
      waitsForSip: (instance, stake) =>
        ports.isSilent(instance) || (stake === 'session' && ports.expected.has(instance)),
    },
    ...overrides,
    events: combineEvents(observers, (error) => ports.defect(error)),
    tracked: {
      hasCall: () => false,
      instancesWithInvite: () => [],
      instanceOfDialog: () => undefined,
      holderOf: ignore,
      keyStateAt: () => 'unused',
      settledKeyStateAt: () => 'unused',
      hasOtherCall: () => false,
      soleClientAt: () => undefined,
      keepersOf: () => [],
      ...overrides,
    },
    peer: {
      isOfApplication: () => true,
      isUnready: () => view().instances.get(view().instance)?.status !== 'ready',
      acceptsCalls: () => false,
      mayLackPeers: () => false,
      hasAwayPeers: () => false,
      isEnding: () => false,
      isResuming,
      isResumingInCluster: own.isResumingInCluster,
      isRelinking: () => false,
      isCatchingUp: () => false,
      signsWithOtherKey: () => false,
      ...overrides,
    },
  };
}

/** Builds {@link ClusterView.unavailable} for instances that gossip suspects. */
export function suspected(...names: readonly string[]): ClusterView['unavailable'] {
  return new Map(names.map((name) => [name, { health: 'avoided', cause: 'suspected' }]));
}

/** Returns the instance that SIP's round robin selects at the given turn. */
export function roundRobinAt(view: ClusterView, turn: number): string | undefined {
  return selectInstances(Object.assign(new RoundRobin(), { turn }), view, '', 1)[0];
}
