import { emergencyNumbersOf } from '../../base/emergency-numbers.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import {
  messageOf,
  parseSipMessage,
  type Rejection,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import type { Arrival } from './arrival.ts';
import { Directory } from './directory/directory.ts';
import { mayHaveCopies } from './directory/rejections.ts';
import { RelayedKeys } from './directory/relayed-keys.ts';
import { Searcher } from './directory/search.ts';
import { KeyMoves } from './failover/key-moves.ts';
import { PhoneFlows } from './flows/phone-flows.ts';
import { RegisteredFlows } from './flows/registered-flows.ts';
import { InstanceRouter } from './instance-router.ts';
import { acknowledgesOwnAnswer, sendOwnResponse } from './local-response.ts';
import { moduleArrival } from './module-flow.ts';
import { ReturnableRequests } from './outgoing/returnable-requests.ts';
import { TargetHistory } from './outgoing/target-history.ts';
import { noEngine } from './own-response.ts';
import type { PipelineOptions, StageServices } from './ports.ts';
import { noRoutes } from './recognise.ts';
import { RelayedRequests } from './relayed-requests.ts';
import { withMessage, type RequestEditor, type SipRequest } from './request.ts';
import { returnResponse } from './return-response.ts';
import { applicationOf } from './sender.ts';
import type { SipTarget } from './sip-target.ts';
import { orderOnly, StageChain, type SipResponse, type SipStage, type Verdict } from './stage.ts';
import {
  forwardingStage,
  listStages,
  progressStage,
  tryingStage,
  type StageParts,
} from './stages.ts';
import { Transactions } from './transactions/index.ts';
import { arrivingMessage } from './trunks/border/border.ts';
import { admitToTrunk } from './trunks/limits/limit-stage.ts';
import { Waiting } from './waiting.ts';

/*
 * The SIP proxy of one peer (RFC 3261 sections 16 and 16.11). A request passes the stages of stages.ts at its ingress
 * peer, which writes the final bytes. A peer that gets the request over a link only delivers it (relayed-requests.ts).
 *
 * The proxy keeps no dialog state. Stamps route in-dialog requests, and our signed Via routes responses
 * (return-response.ts), so any peer can handle any message and the loss of a peer loses no routing state.
 *
 * An exception drops only the message that caused it. All I/O goes through ports.ts, and all reports through events.ts.
 */

/** The stages of one configuration, in the form in which they are run. */
interface Assembled {
  /** The list has the same length in every configuration, with a gap for each feature that is off. */
  readonly listed: readonly (SipStage | undefined)[];
  readonly requests: StageChain<SipRequest>;
  readonly responses: StageChain<SipResponse>;
  readonly editors: readonly RequestEditor[];
  readonly emergencyNumbers: ReadonlySet<string>;
}

type StandInContext = Pick<SipRequest, 'sender'> &
  Partial<Pick<SipRequest, 'trunk' | 'routingKey'>>;

const duplicate: Verdict = { kind: 'drop', reason: 'duplicate-invite' };

/** The entry points for the SIP messages that a peer receives from sockets, links and its application. */
export class Pipeline {
  readonly options: PipelineOptions;
  readonly waiting: Waiting;
  readonly directory: Directory;
  readonly searcher: Searcher;
  readonly keyMoves: KeyMoves;
  readonly transactions: Transactions;
  readonly #services: StageServices;
  readonly #parts: StageParts;
  readonly #relayed: RelayedRequests;
  #stages: Assembled;
  #reloadedAtMs = -Infinity;

  constructor(options: PipelineOptions, services: StageServices = {}) {
    this.options = options;
    this.#services = services;
    const guard = (step: () => void): void => this.#guard(step);
    const reject = (request: SipRequest, verdict: Verdict): void =>
      this.#end(request, verdict, true);
    const waiting = (this.waiting = new Waiting(options, guard));
    const relayedKeys = new RelayedKeys({
      isSilent: (branch) => this.transactions.isSilent(branch),
      ringsAt: (instance, digest) => this.keyMoves.ringsAt(instance, digest),
    });
    const searcher = (this.searcher = new Searcher(options, waiting, relayedKeys));
    const directory = (this.directory = new Directory(options, searcher));
    const transactions = (this.transactions = new Transactions(options, {
      route: (request) => this.#stages.requests.runFrom(forwardingStage, request),
      retransmit: (request) => this.#stages.requests.runFrom(tryingStage, request),
      respond: (response) => this.#repeat(response),
      answer: (request, rejection) => this.#answer(request, rejection, false),
      directory,
      searcher,
      guard,
    }));
    const keyMoves = (this.keyMoves = new KeyMoves(options, searcher));
    const tools = { options, keyMoves, transactions, directory, searcher, waiting, reject };
    this.#parts = {
      directory,
      transactions,
      movedFlows: services.movedFlows,
      registeredFlows: new RegisteredFlows(options, services.flowRegistry),
      router: new InstanceRouter({
        ...tools,
        resumeResponse: (response) =>
          guard(() => this.#stages.responses.runFrom(progressStage, response)),
      }),
      outgoing: {
        reject: (request, answer) => guard(() => reject(request, { kind: 'answer', answer })),
        admit: (request, done) =>
          admitToTrunk(request, options, services.trunkAdmission, (result) =>
            guard(() => done(result)),
          ),
        transactions,
        history: new TargetHistory(),
        phoneFlows: new PhoneFlows(options, services.lineRegistry),
        returnable: new ReturnableRequests(options.now),
      },
    };
    this.#relayed = new RelayedRequests(options, this.#parts, {
      receive: (bytes, arrival) => this.receive(bytes, arrival),
      receiveResponse: (bytes) => this.receiveResponse(bytes),
      guard,
    });
    this.#stages = this.#assemble([]);
  }

  get registeredFlows(): RegisteredFlows {
    return this.#parts.registeredFlows;
  }

  get emergencyNumbers(): ReadonlySet<string> {
    return this.#stages.emergencyNumbers;
  }

  /** The names of the stages, in their order. */
  get stageNames(): readonly string[] {
    return this.#stages.listed.flatMap((stage) => stage?.name ?? []);
  }

  /** Assembles the stages again after a reload. A request that has entered before keeps its stages. */
  reload(): void {
    this.#stages = this.#assemble(this.#stages.listed);
    this.#reloadedAtMs = this.options.now();
  }

  /**
   * Begins the last stage of a shutdown.
   * @param rejectsNew false if another worker process on the same ports will forward the responses to later calls
   * @returns a function that counts the transactions and messages that would be lost if the peer exited
   */
  close(rejectsNew: boolean): () => number {
    const transactions = this.transactions.close(rejectsNew);
    // Later calls are not counted, because the queues of a busy peer may never be empty.
    const calls = new Set(this.waiting.callIds());
    return () => transactions() + this.waiting.callIds().filter((it) => calls.has(it)).length;
  }

  /** Stops all timers. */
  stop(): void {
    this.waiting.stop();
    this.transactions.stop();
    this.#parts.router.stop();
  }

  /**
   * Handles a message from outside the cluster, or a request of an application.
   *
   * @param instance the instance whose application sent the message, if this peer serves that application
   */
  receive(bytes: Buffer, arrival: Arrival, instance?: string): void {
    this.#guard(() => {
      const { shedding, events } = this.options;
      const isFromOutside = instance === undefined && arrival.transport === 'UDP';
      if (isFromOutside && this.options.peer.isResumingInCluster())
        return this.#drop('stood-still');
      const parsed = parseSipMessage(bytes);
      if (!parsed.ok) return this.#drop(parsed.fault);
      const message = arrivingMessage(parsed.message, arrival, this.options);
      const isStale = isFromOutside && shedding?.dropsStale(message, 'datagrams') === true;
      if (isStale) return this.#drop('stale');
      const request = message.isRequest ? this.#createRequest(message, arrival) : undefined;
      const origin = request === undefined ? instance : this.#originOf(request, instance);
      if (origin !== undefined) events.sentBy(origin, message);
      if (request !== undefined) this.#stages.requests.run(request);
      else this.#stages.responses.run({ message, arrival, sender: instance });
    });
  }

  /**
   * Returns the instance whose calls a request belongs to. The sockets do not identify a remote server that has opened
   * its own connection, or that sends to a SIP listener, so the request's `sender` then counts.
   */
  #originOf({ sender = '', arrival }: SipRequest, instance?: string): string | undefined {
    const { instance: own, instances } = this.options.view();
    const isKnown = instance !== undefined && (instance !== own || arrival.transport === 'UDP');
    return !isKnown && instances.get(sender)?.isServer === true ? sender : instance;
  }

  /**
   * Handles a response from an application, or one that another peer relayed because this peer holds its flow.
   *
   * @param instance the instance whose application sent the response, if this peer serves that application
   */
  receiveResponse(bytes: Buffer, instance?: string): void {
    this.#guard(() => {
      const parsed = parseSipMessage(bytes);
      if (!parsed.ok || parsed.message.isRequest) return this.#drop('not-a-response');
      const { message } = parsed;
      const isOld = instance === undefined && this.options.peer.isResumingInCluster();
      if (isOld && message.topVia?.transport === 'UDP') return this.#drop('stood-still');
      if (instance !== undefined) this.options.events.sentBy(instance, message);
      this.#stages.responses.run({ message, arrival: undefined, sender: instance });
    });
  }

  /**
   * Handles a request that this peer sends in the name of a server, or else of that server's party. The latter is written as
   * the server must get it, so it skips the stages that check and convert a request from outside.
   */
  standIn(message: SipMessage, context: StandInContext): void {
    this.#guard(() => {
      const { options } = this;
      const { requests } = this.#stages;
      const created = this.#createRequest(message, moduleArrival(options.names.publicAddress));
      const request = { ...created, ...context, isStandIn: true } as const;
      if (request.sender !== undefined) return requests.runFrom('validation', request);
      if (message.method === 'ACK' && acknowledgesOwnAnswer(message)) return;
      if (message.method === 'INVITE') options.events.received(request);
      const first = options.media === undefined ? 'duplicates' : 'media';
      requests.runFrom(first, withMessage({ ...request, editors: [] }, message, options));
    });
  }

  /** Handles a message as if the dead server of an instance had sent it. */
  receiveAs(sender: string, bytes: Buffer): void {
    this.#guard(() => {
      const message = messageOf(bytes);
      if (!message.isRequest) return this.receiveResponse(bytes, sender);
      const created = this.#createRequest(message, moduleArrival(this.options.names.publicAddress));
      this.#stages.requests.runFrom('validation', { ...created, sender, isStandIn: true });
    });
  }

  /** See {@link RelayedRequests.receive}. */
  receiveRelayed(bytes: Buffer, envelope: Envelope): void {
    this.#guard(() => this.#relayed.receive(bytes, envelope));
  }

  /** See {@link RelayedRequests.undelivered}. The instance is by default this peer's own. */
  undelivered(bytes: Buffer, instance: string = this.options.view().instance): void {
    this.#guard(() => this.#relayed.undelivered(bytes, instance));
  }

  /** See {@link RelayedRequests.isOldInvite}. */
  isOldInvite(bytes: Buffer): boolean {
    return this.#relayed.isOldInvite(bytes);
  }

  /** See {@link RelayedRequests.flowGone}. */
  flowGone(bytes: Buffer, flow: string): void {
    this.#guard(() => this.#relayed.flowGone(bytes, flow));
  }

  /** See {@link RelayedRequests.returnedByFlow}. */
  returnedByFlow(bytes: Buffer, flow: string): void {
    this.#guard(() => this.#relayed.returnedByFlow(bytes, flow));
  }

  /** See {@link RelayedRequests.sendToTrunk}. */
  sendToTrunk(bytes: Buffer, target: SipTarget): void {
    this.#guard(() => this.#relayed.sendToTrunk(bytes, target));
  }

  #assemble(former: Assembled['listed']): Assembled {
    const { waiting } = this;
    const { trunks, config } = this.options;
    const listed = listStages(this.options, this.#services, this.#parts).map(
      (stage, at) => stage ?? orderOnly(former[at]),
    );
    const stages = listed.filter((stage) => stage !== undefined);
    return {
      listed,
      requests: new StageChain(stages, ({ request }) => request, {
        end: (request, verdict) => this.#endAtStage(request, verdict),
        waiting,
      }),
      responses: new StageChain(stages, ({ response }) => response, {
        end: (_, verdict) =>
          this.#drop(verdict.kind === 'drop' ? verdict.reason : verdict.answer.cause),
        waiting,
      }),
      editors: stages.flatMap(({ edit }) => edit ?? []),
      emergencyNumbers: emergencyNumbersOf(
        trunks?.all,
        config.sip.emergencyNumbers,
        config.sip.country,
      ),
    };
  }

  /** Creates the context of a request. Every member is named, because V8 adds members to a copy on a slow path. */
  #createRequest(message: SipMessage, arrival: Arrival): SipRequest {
    const { view, trunks, peer } = this.options;
    const isUnknown = arrival.listener.type === 'internal' && !peer.isOfApplication(arrival);
    const sender = isUnknown ? undefined : applicationOf(message, arrival, view());
    return {
      message,
      recognised: noRoutes,
      arrival,
      sender,
      trunk: sender === undefined ? trunks?.from(arrival, message) : undefined,
      emergencyNumbers: this.#stages.emergencyNumbers,
      editors: this.#stages.editors,
      attempt: '',
      lookedUp: undefined,
      heldSinceMs: undefined,
      queuedSinceMs: undefined,
    };
  }

  /** Retransmits a final response that the transaction table has stored. */
  #repeat(response: SipMessage): void {
    const reason = returnResponse(response, this.options);
    if (reason !== undefined) this.#drop(reason);
  }

  #endAtStage(request: SipRequest, verdict: Verdict): void {
    const end = (isRejected: boolean): void => this.#end(request, isRejected ? verdict : duplicate);
    if (this.#isUnderWay(request, verdict)) end(false);
    else if (verdict.kind === 'answer' && verdict.answer === noEngine)
      this.directory.rejectAllCopies(request, noEngine, end);
    else end(true);
  }

  /**
   * Whether a stage is about to reject the retransmission of an INVITE that this peer let pass before a reload.
   * The caller would give up, and the callee would ring on.
   */
  #isUnderWay(request: SipRequest, { kind }: Verdict): boolean {
    const isCopy = mayHaveCopies(request) && request.arrival.returnCount === undefined;
    const isRecent = this.options.now() - this.#reloadedAtMs < transactionLimits.timeoutMs;
    if (kind !== 'answer' || !isCopy || !isRecent) return false;
    return this.transactions.isRinging(request.message) || this.waiting.hasCopyOf(request.message);
  }

  /** Ends a request with a verdict. If the request has been routed, a response ends its transaction too. */
  #end(request: SipRequest, verdict: Verdict, isRouted = false): void {
    if (verdict.kind === 'answer') return this.#answer(request, verdict.answer, isRouted);
    this.transactions.dropped(request, verdict);
    this.options.events.dropped(request, verdict.reason);
    this.#drop(verdict.reason);
  }

  #answer(request: SipRequest, rejection: Rejection, isRouted: boolean): void {
    this.transactions.rejected(request, rejection, isRouted);
    request.media?.rejected(request.message, rejection.status);
    const reason = sendOwnResponse(request, rejection, this.options);
    if (reason !== undefined) this.#drop(reason);
  }

  #guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#drop('defect');
      this.options.ports.defect(error);
    }
  }

  #drop(reason: string): void {
    this.options.counters.count('sip_drops', reason);
  }
}
