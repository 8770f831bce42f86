import assert from 'node:assert/strict';
import { Counters } from '../../src/base/counters.ts';
import type { KeyResult, Rules } from '../../src/protocol/dcr/index.ts';
import type { Arrival } from '../../src/proxy/sip-proxy/arrival.ts';
import type { Dialogs } from '../../src/cluster/calls/dialogs.ts';
import { loneTracker } from './lone-tracker.ts';
import { returnedEnvelope, type Envelope } from '../../src/cluster/routing/envelope.ts';
import { digestOf, KeyDeriver } from '../../src/cluster/routing/routing-key.ts';
import { Pipeline } from '../../src/proxy/sip-proxy/pipeline.ts';
import {
  TransactionMemory,
  type Assignment,
  type SipMessage,
} from '../../src/protocol/sip/index.ts';
import type { ClusterView, InstanceStatus } from '../../src/cluster/view/index.ts';
import {
  arrivalOf,
  clusterView,
  pipelineOptions,
  RecordedPorts,
  type Delivered,
  type PipelineOverrides,
} from './pipeline-parts.ts';
import { request, type RequestOptions } from './sip-text.ts';
import { MessageDispatcher } from '../../src/cluster/messages/index.ts';
import { subscribePipeline } from '../../src/host/core/sip-messages.ts';

/** One peer's pipeline on recorded ports; time stands still unless the test moves it. */
export class PipelinePeer extends RecordedPorts {
  readonly name: string;
  readonly counters: Counters = new Counters();
  readonly memory: TransactionMemory = new TransactionMemory();
  #dialogs: Dialogs | undefined;
  readonly pipeline: Pipeline;
  /** What the application here was given. */
  readonly served: Delivered[] = [];
  view: ClusterView;
  rules: Rules | undefined;
  nowMs = 1_000;
  /** The application here takes requests and then says that it does not. */
  refuses = false;
  readonly #untaken: Buffer[] = [];
  /** Peers by name that take what this one sends; empty: everything ends in the records. */
  others: ReadonlyMap<string, PipelinePeer> = new Map();

  readonly messages: MessageDispatcher = new MessageDispatcher(this.counters);

  constructor(name: string, view: ClusterView, overrides: PipelineOverrides = {}) {
    super();
    this.name = name;
    this.view = view;
    const { counters, memory } = this;
    this.pipeline = new Pipeline(
      pipelineOptions(name, this, () => this.view, {
        counters,
        memory,
        keys: () => new KeyDeriver(this.rules),
        now: () => this.nowMs,
        hasCall: (name) => this.#dialogs?.has(name) ?? false,
        ...overrides,
      }),
      overrides,
    );
    subscribePipeline(this.messages, () => this.pipeline);
    this.directory = ({ peer, transaction, proposal }) =>
      this.#reachable(peer)?.messages.ask(transaction, proposal);
  }

  /** The call tracker is built on first use, because it allocates a megabyte and most peers of a test serve no call. */
  get dialogs(): Dialogs {
    return (this.#dialogs ??= loneTracker().dialogs);
  }

  /** A request from outside; what it asks directories for stays open. */
  hear(options: RequestOptions, from: Arrival = arrivalOf()): void {
    this.pipeline.receive(request(options), from);
    assert.deepEqual(this.defects, []);
  }

  /** A request from outside, until it has found its instance. @returns that instance's name */
  route(options: RequestOptions, from: Arrival = arrivalOf()): string {
    const before = this.delivered.length;
    this.hear(options, from);
    this.letAnswersArrive();
    assert.deepEqual(this.defects, []);
    assert.equal(this.delivered.length, before + 1, 'it was not delivered exactly once');
    return this.last.envelope.instance;
  }

  override deliver(message: Buffer, envelope: Envelope): boolean {
    if (!super.deliver(message, envelope)) return false;
    if (envelope.instance === this.name && this.refuses) this.#untaken.push(message);
    else if (envelope.instance === this.name) {
      this.served.push(this.last);
      this.dialogs.observe(this.last.message, 'to');
    } else this.others.get(envelope.instance)?.pipeline.receiveRelayed(message, envelope);
    return true;
  }

  /** The application here says what it did not take. */
  refuseWaiting(): void {
    for (const message of this.#untaken.splice(0)) this.pipeline.undelivered(message);
  }

  override returnRequest(peer: string, message: Buffer): boolean {
    if (!super.returnRequest(peer, message)) return false;
    this.#reachable(peer)?.pipeline.receiveRelayed(message, returnedEnvelope(this.name, peer));
    return true;
  }

  override sendNote(
    peer: string,
    transaction: string,
    assignment: Assignment,
    isShared?: boolean,
  ): void {
    super.sendNote(peer, transaction, assignment, isShared);
    this.#reachable(peer)?.messages.note(transaction, assignment);
  }

  #reachable(peer: string): PipelinePeer | undefined {
    return this.unreachable.has(peer) ? undefined : this.others.get(peer);
  }
}

/** A call whose key belongs to this instance, in a cluster of these. */
export function callOf(
  instance: string,
  statuses: Readonly<Record<string, InstanceStatus>>,
): string {
  const { ring } = clusterView(instance, statuses);
  const calls = Array.from({ length: 100 }, (_, call) => `call-${call}`);
  const found = calls.find((callId) => ring.owner(digestOf(callId)) === instance);
  assert.ok(found !== undefined);
  return found;
}

/** Joins peers by links that carry requests, notes and questions. */
export function connected(peers: readonly PipelinePeer[]): Readonly<Record<string, PipelinePeer>> {
  const byName = new Map(peers.map((peer) => [peer.name, peer]));
  for (const peer of peers) peer.others = byName;
  return Object.fromEntries(byName);
}

/** Rules that take the key from the header `X-Room`, which a CANCEL does not copy. */
export const roomRules: Rules = {
  kind: 'rule',
  sipKey: (subject): KeyResult => subject.header('x-room') ?? null,
  httpKey: () => null,
};

/** Routes that the caller makes of what the application was sent: the last one recorded comes first. */
export function routesOf(message: SipMessage): string[] {
  const recorded = message.headers('record-route');
  assert.ok(recorded.length > 0, 'no route was recorded');
  return [`Route: ${recorded.toReversed().join(', ')}`];
}
