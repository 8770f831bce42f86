import { randomFillSync } from 'node:crypto';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { KeyDigest } from '../../base/key-digest.ts';
import { SourceQuota } from '../../base/source-quota.ts';
import { defaultPool } from '../../base/pool.ts';
import type { Counters } from '../../base/counters.ts';
import { applicationLimits } from '../../module/limits.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../../http/index.ts';
import { lastingKey, type Envelope } from '../../routing/envelope.ts';
import type { SessionStore } from '../../replication/store.ts';
import { parseSipMessage } from '../../sip/index.ts';
import type { Application, ApplicationOutlet } from '../../core/application.ts';
import { DialogRequests } from '../../module/dialogs/dialog-requests.ts';
import { DigestAuthenticator } from '../../module/authentication/digest-authenticator.ts';
import type { Stamper } from '../../routing/stamp.ts';
import { EmbeddedCalls, type EmbeddedCallsOptions } from '../../module/embedded-calls.ts';
import { EmbeddedExchange, type HttpHandler } from './embedded-http.ts';
import { LeavingSockets } from './leaving-sockets.ts';
import { EmbeddedSip } from '../../module/embedded-sip.ts';
import { lateApplication } from '../../module/late-application.ts';
import { ModuleErrorLog } from '../../module/module-error-log.ts';
import { HttpSessionScope } from '../../module/http-session-scope.ts';
import type {
  ApplicationContext,
  CreateApplication,
  EmbeddedApplication,
  EmbeddedHttpResponse,
} from '../../module/interface.ts';
import type { Clock } from '../../base/clock.ts';
import type { ResponseTarget } from '../../sip-proxy/sip-target.ts';

export interface EmbeddedApplicationHostOptions {
  /** The name of the instance that the module serves. */
  readonly instance: string;
  /** The pool of that instance; undefined for the default pool. */
  readonly pool?: string | undefined;
  /** The path of a module that exports `createApplication`, or that function itself. */
  readonly module: string | CreateApplication;
  readonly outlet: ApplicationOutlet;
  /** The replicated store for the state that must survive this instance. */
  readonly sessions: SessionStore;
  /** Signs digest nonces, so that every peer accepts them. */
  readonly stamper: Stamper;
  /** The metrics registry in which `application_sip` and `application_http` are counted. */
  readonly counters: Counters;
  readonly log: ApplicationContext['log'];
  /** The source of monotonic time in ms. */
  readonly clock: { now(): number };
  /** Schedules a callback on `clock`, and returns a function that cancels it. */
  readonly schedule: Clock['schedule'];
  /** Returns Unix time in ms. The default is `Date.now`. */
  readonly unixMs?: () => number;
  /** Returns a unique token for a tag, a branch or a Call-ID. The default is 64 random bits. */
  readonly newTag?: () => string;
  /** Lets the simulator tell the probes that the module has not asked for from the module's own requests. */
  readonly defaultProbeSent?: EmbeddedCallsOptions['defaultProbeSent'];
}

const tokenBytes = 8;
const randomness = Buffer.alloc(512 * tokenBytes);
let usedBytes = randomness.length;

/**
 * Returns 64 random bits as a token, from a pre-filled buffer. A SIP call needs a dozen tokens, and a system call for
 * each would add a tenth to its cost.
 */
function randomToken(): string {
  if (usedBytes === randomness.length) {
    randomFillSync(randomness);
    usedBytes = 0;
  }
  usedBytes += tokenBytes;
  return randomness.toString('hex', usedBytes - tokenBytes, usedBytes);
}

/** Runs an embedded module in the peer's process, and handles SIP transactions and HTTP framing for it. */
export class EmbeddedApplicationHost implements Application {
  readonly #options: EmbeddedApplicationHostOptions;
  /** The HTTP exchanges in progress, each with the access to its session. */
  readonly #exchanges = new Map<EmbeddedExchange, HttpSessionScope | undefined>();
  /** The HTTP requests whose handlers have not returned, and whose clients still wait. */
  readonly #handling = new Set<HttpSessionScope>();
  readonly #spareExchanges = new SourceQuota(applicationLimits.httpSpareExchanges);
  /** The keys of the sessions that have just moved away, whose connections are still to be closed. */
  readonly #moved = new Set<KeyDigest>();
  readonly #leavingSockets = new LeavingSockets();
  readonly #errors: ModuleErrorLog;
  #application: EmbeddedApplication | undefined;
  #sip: EmbeddedSip | undefined;
  #calls: EmbeddedCalls | undefined;
  /** Settles when `createApplication` has returned. */
  #created: Promise<void> = Promise.resolve();
  /** Resolves when the peer can send SIP. It is undefined if the peer already can. */
  #network: PromiseWithResolvers<void> | undefined;
  #isStopped = false;

  constructor(options: EmbeddedApplicationHostOptions) {
    this.#options = options;
    this.#errors = new ModuleErrorLog(
      (line) => options.log('error', line),
      options.counters,
      () => options.clock.now(),
    );
  }

  get exchanges(): number {
    return this.#exchanges.size;
  }

  /**
   * Loads and starts the embedded module. Rejects if it cannot be loaded or fails to create its application.
   *
   * The peer binds its sockets only afterwards. If the module sends a request before that, the promise therefore resolves
   * at once, and {@link finishStart} waits for the application.
   */
  async start(): Promise<void> {
    const { instance, module, log, outlet } = this.#options;
    const create = typeof module === 'string' ? await loadModule(module) : module;
    const needsNetwork: PromiseWithResolvers<void> = Promise.withResolvers();
    if (outlet.publicAddress() === '') this.#network = Promise.withResolvers();
    const use = async <Result>(
      action: (calls: EmbeddedCalls) => Promise<Result>,
    ): Promise<Result> => {
      if (this.#network !== undefined) {
        needsNetwork.resolve();
        await this.#network.promise;
      }
      if (this.#isStopped) throw new Error('the application does not run');
      return action((this.#calls ??= this.#createCalls(lateApplication(() => this.#application))));
    };
    const context: ApplicationContext = {
      instance,
      log,
      call: (call) => use((calls) => calls.call(call)),
      send: (request) => use((calls) => calls.sendOutside(request)),
    };
    this.#created = (async () => {
      this.#serve(await create(context));
    })();
    await Promise.race([this.#created, needsNetwork.promise]);
  }

  async finishStart(): Promise<void> {
    const { schedule, clock } = this.#options;
    // The requests leave in the next turn, so that a module that has already started can call its own instance.
    schedule(clock.now(), () => {
      this.#network?.resolve();
      this.#network = undefined;
    });
    await this.#created;
  }

  #serve(application: EmbeddedApplication): void {
    const { log, outlet, counters, clock, schedule, sessions } = this.#options;
    const { newTag = randomToken, unixMs = Date.now } = this.#options;
    if (this.#isStopped) return this.#guard(() => application.stop?.());
    this.#application = application;
    const calls = (this.#calls ??= this.#createCalls(application));
    const dialogs = new DialogRequests(calls, unixMs);
    const shared = { application, schedule, now: () => clock.now(), errors: this.#errors };
    sessions.observe({
      canResume: application.resumed !== undefined,
      work: () => this.#work(),
      handlers: () => this.#handlers(),
      ringing: () => this.#sip?.keys(true) ?? [],
      bridging: () => calls.dialogs.bridging(),
      hasTransaction: (request) => this.#sip?.hasTransaction(request) === true,
      // The connections of a session follow it later. The others have no reason to stay.
      drainBegan: () => this.#endConnections((key) => sessions.find(key) === undefined),
      closeWebSockets: (keys) => this.#closeWebSockets(keys),
      moved: (key) => this.#sessionMoved(key),
    });
    if (outlet.legs !== undefined)
      outlet.legs.onEnded = (ending) =>
        ending.isRequest ? calls.cancelledByPeer(ending) : this.#sip?.rejectedByPeer(ending);
    const authenticator = new DigestAuthenticator({
      stamper: this.#options.stamper,
      unixMs,
      newToken: newTag,
      count: (reason) => counters.count('application_sip', reason),
    });
    this.#sip = new EmbeddedSip({
      ...shared,
      authenticator,
      outlet,
      dialogs,
      calls,
      counters,
      log,
      newTag,
    });
  }

  #createCalls(application: EmbeddedApplication): EmbeddedCalls {
    const { instance, outlet, counters, clock, schedule, sessions } = this.#options;
    const { newTag = randomToken, unixMs = Date.now } = this.#options;
    return new EmbeddedCalls({
      application,
      schedule,
      now: () => clock.now(),
      instance,
      pool: this.#options.pool,
      sessions,
      unixMs,
      newToken: newTag,
      send: (message) => outlet.sipRequest(message),
      lastTargetSinceMs: (invite) => outlet.lastTargetSinceMs?.(invite),
      defaultProbeSent: this.#options.defaultProbeSent,
      publicAddress: () => outlet.publicAddress(),
      callResumed: (dialog) => outlet.callResumed?.(dialog),
      callTaken: (callId) => outlet.callTaken?.(callId),
      resendAnswer: (invite, key) => {
        outlet.legs?.answerResumed(invite);
        this.#sip?.deliver(invite, key);
      },
      guard: (call) => this.#guard(call),
      count: (reason) => counters.count('application_sip', reason),
    });
  }

  deliverSip(message: Buffer, envelope: Pick<Envelope, 'keyDigest'>): boolean {
    if (this.#sip === undefined) {
      return false;
    }
    this.#sip.deliver(message, envelope.keyDigest);
    return true;
  }

  deliverResponse(message: Buffer): boolean {
    if (this.#calls === undefined) return false;
    const parsed = parseSipMessage(message);
    if (parsed.ok && !parsed.message.isRequest) this.#calls.response(parsed.message);
    return true;
  }

  answer(_flow: string, { message }: Pick<ResponseTarget, 'message'>): void {
    if (!this.deliverResponse(message)) this.#options.counters.count('sip_drops', 'unknown-flow');
  }

  serveHttp(
    request: RequestHead,
    envelope: Pick<Envelope, 'keyDigest' | 'reason' | 'pool'>,
    response: ResponseReceiver,
  ): RequestReceiver {
    const calls = this.#calls;
    const { pool = defaultPool } = envelope;
    const scope =
      calls &&
      new HttpSessionScope(lastingKey(envelope), calls.dialogs, () => calls.newTag(), pool);
    const isCrowded = this.#exchanges.size >= applicationLimits.httpExchangesMax;
    const spare = isCrowded ? this.#spareExchanges.reserve(senderOf(request)) : undefined;
    const exchange: EmbeddedExchange = new EmbeddedExchange(
      request,
      response,
      this.#handler(scope, isCrowded && spare === undefined),
      {
        failed: (error) => {
          this.#failed(request, error);
        },
        count: (reason) => {
          this.#count(reason);
        },
        listenerRuns: (result) => {
          if (scope) this.#leavingSockets.watch(result, scope.key, this.#options.clock.now());
        },
        ended: () => {
          if (scope !== undefined) this.#handling.delete(scope);
          if (this.#exchanges.delete(exchange) && spare) this.#spareExchanges.release(spare);
        },
      },
    );
    this.#exchanges.set(exchange, scope);
    return exchange;
  }

  *#work(): Generator<readonly [key: KeyDigest, work: object]> {
    yield* this.#sip?.work() ?? [];
    yield* this.#calls?.work() ?? [];
    for (const [exchange, scope] of this.#exchanges) {
      if (!exchange.isConnection && scope !== undefined) yield [scope.key, exchange];
    }
  }

  *#handlers(): Generator<KeyDigest> {
    yield* this.#sip?.keys(false) ?? [];
    for (const { key } of this.#handling) yield key;
  }

  #closeWebSockets(keys: ReadonlySet<KeyDigest>): ReadonlySet<KeyDigest> {
    const nowMs = this.#options.clock.now();
    for (const [{ tunnel }, scope] of this.#exchanges) {
      if (tunnel !== undefined && scope !== undefined && keys.has(scope.key))
        this.#leavingSockets.close(tunnel, scope.key, nowMs);
    }
    return this.#leavingSockets.poll(nowMs);
  }

  /** Sessions move by the thousand, so one pass over the exchanges serves all that have moved in this turn. */
  #sessionMoved(key: KeyDigest): void {
    const { schedule, clock } = this.#options;
    if (this.#exchanges.size === 0 || this.#moved.add(key).size > 1) return;
    schedule(clock.now(), () => {
      this.#endConnections((each) => this.#moved.has(each));
      this.#moved.clear();
    });
  }

  #endConnections(isSelected: (key: KeyDigest) => boolean): void {
    for (const [exchange, scope] of this.#exchanges) {
      if (scope !== undefined && isSelected(scope.key)) exchange.leave();
    }
  }

  /** Stops the module and aborts its remaining HTTP exchanges. A draining peer has already waited for them. */
  async stop(): Promise<void> {
    const application = this.#application;
    this.#isStopped = true;
    this.#application = undefined;
    this.#sip?.stop();
    this.#sip = undefined;
    this.#calls?.stop();
    this.#calls = undefined;
    for (const exchange of [...this.#exchanges.keys()]) {
      exchange.break();
    }
    await application?.stop?.();
  }

  /** Returns the handler for one request, or undefined while the module is not running. */
  #handler(scope: HttpSessionScope | undefined, isFull: boolean): HttpHandler | undefined {
    const application = this.#application;
    if (application === undefined || scope === undefined) {
      return undefined;
    }
    if (isFull) {
      this.#count('exchange-limit');
      return () => plainResponse(503, 'Too many requests at once', [['Retry-After', '1']]);
    }
    if (application.http === undefined) {
      return () => plainResponse(404, 'Not Found');
    }
    this.#handling.add(scope);
    return (request) =>
      scope
        .serve(request, (complete) => application.http!(complete))
        .finally(() => this.#handling.delete(scope));
  }

  /** Calls into the module, and logs an exception or a rejection instead of passing it on. */
  #guard(call: () => unknown): void {
    const failed = (error: unknown): void => {
      this.#options.counters.count('application_sip', 'handler-error');
      this.#errors.report('the application failed', error);
    };
    try {
      const result = call();
      if (result instanceof Promise) result.catch(failed);
    } catch (error) {
      failed(error);
    }
  }

  #failed(request: RequestHead, error: unknown): void {
    this.#count('handler-error');
    this.#errors.report(`the application failed on HTTP ${request.method}`, error);
  }

  #count(reason: string): void {
    this.#options.counters.count('application_http', reason);
  }
}

/** Returns the address from which the ingress peer received a request. That peer appends it to X-Forwarded-For. */
function senderOf({ headers }: RequestHead): string {
  const addresses = headers.get('x-forwarded-for') ?? '';
  return addresses.slice(addresses.lastIndexOf(',') + 1).trim();
}

function plainResponse(
  status: number,
  text: string,
  headers: EmbeddedHttpResponse['headers'] = [],
): EmbeddedHttpResponse {
  return {
    status,
    headers: [['Content-Type', 'text/plain; charset=utf-8'], ...headers],
    body: `${text}\n`,
  };
}

async function loadModule(path: string): Promise<CreateApplication> {
  const url = pathToFileURL(resolve(path)).href;
  let loaded: unknown;
  try {
    loaded = await import(url);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(`The application module ${path} cannot be loaded: ${reason}`, { cause });
  }
  const create: unknown =
    typeof loaded === 'object' && loaded !== null && 'createApplication' in loaded
      ? loaded.createApplication
      : undefined;
  if (typeof create !== 'function') {
    throw new Error(`The application module ${path} exports no function createApplication`);
  }
  return create as CreateApplication;
}
