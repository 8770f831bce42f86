import { randomFillSync } from 'node:crypto';
import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import type { Counters } from '../../../base/counters.ts';
import type {
  RequestHead,
  RequestReceiver,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { SessionStore } from '../../../sessions/replication/store.ts';
import { dialogNameOf, parseSipMessage } from '../../../protocol/sip/index.ts';
import type { Application, ApplicationOutlet } from '../../core/application.ts';
import { DialogRequests } from '../../../sessions/module/dialogs/dialog-requests.ts';
import { DigestAuthenticator } from '../../../sessions/module/authentication/digest-authenticator.ts';
import type { KeyDeriver } from '../../../cluster/routing/routing-key.ts';
import type { Stamper } from '../../../cluster/routing/stamp.ts';
import {
  EmbeddedCalls,
  type EmbeddedCallsOptions,
} from '../../../sessions/module/embedded-calls.ts';
import { MemoryListener } from '../../../proxy/http-proxy/exchange/memory-listener.ts';
import type { ExchangeContext } from '../../../proxy/http-proxy/exchange/ports.ts';
import { SessionKeys } from '../../../sessions/module/collisions/session-keys.ts';
import { SharedRecords } from '../../../sessions/module/collisions/shared-records.ts';
import { Gates } from '../../../sessions/module/gates.ts';
import type { SessionAccess } from '../../../sessions/module/session-access.ts';
import { SessionEditor } from '../../../sessions/module/session-editor.ts';
import { StoredSessions } from '../../../sessions/module/stored-sessions.ts';
import { Visit, type Subject } from '../../../sessions/module/visit.ts';
import type { SessionDatabase } from '../../../sessions/store/session-database.ts';
import { startWaking, type SessionPlaces } from '../../../sessions/store/waker.ts';
import { serviceRestart } from './embedded-web-socket.ts';
import { Alarms } from '../../../sessions/module/alarms/alarms.ts';
import { InternalRequests } from '../../../sessions/module/web/internal-requests.ts';
import { BodyPacer } from './body-pacer.ts';
import { EmbeddedWeb, type EmbeddedWebOptions, type HttpEnvelope } from './embedded-web.ts';
import { replaceWebGlobals, useStandardGlobals } from './globals.ts';
import { loadModule } from './load-module.ts';
import { logFieldsOf, type LogFields } from './log-fields.ts';
import { EmbeddedSip } from '../../../sessions/module/embedded-sip.ts';
import { lateApplication } from '../../../sessions/module/late-application.ts';
import { mistakesIn } from '../../../sessions/module/member-names.ts';
import { ModuleErrorLog } from '../../../sessions/module/module-error-log.ts';
import { ModuleEvents } from '../../../sessions/module/module-events.ts';
import type {
  ApplicationContext,
  CreateApplication,
  EmbeddedApplication,
} from '../../../sessions/module/interface.ts';
import type { Clock } from '../../../base/clock.ts';
import type { ResponseTarget } from '../../../proxy/sip-proxy/sip-target.ts';

interface Durable {
  readonly database: SessionDatabase;
  readonly places: SessionPlaces;
}

export interface EmbeddedApplicationHostOptions {
  /** The name of the instance that the module serves. */
  readonly instance: string;
  /** The pool of that instance; undefined for the default pool. */
  readonly pool?: string | undefined;
  /** The path of a module that exports `createApplication`, or that function itself. */
  readonly module: string | CreateApplication;
  readonly outlet: ApplicationOutlet;
  /** The HTTP proxy, which routes the module's requests to other sessions. */
  readonly http: ExchangeContext;
  readonly view: EmbeddedWebOptions['view'];
  /** Returns the present rules. */
  readonly keys: () => KeyDeriver;
  /** The replicated store for the state that must survive this instance. */
  readonly sessions: SessionStore;
  /** The database of the values and alarms, and the places of its sessions; undefined if they are in `sessions` too. */
  readonly durable?: Durable | undefined;
  readonly audio: ApplicationContext['audio'];
  /** The setting `application.idleMs`. */
  readonly idleMs?: number | undefined;
  /** Lists the names of the cluster's sessions. */
  readonly listSessions?: (prefix: string) => AsyncIterable<string>;
  /** Signs digest nonces, so that every peer accepts them. */
  readonly stamper: Stamper;
  /** The metrics registry in which `application_sip` and `application_http` are counted. */
  readonly counters: Counters;
  readonly log: (...line: [...Parameters<ApplicationContext['log']>, fields?: LogFields]) => void;
  /** Removes session IDs from a path before it is logged. */
  readonly redactPath?: ((path: string) => string) | undefined;
  /** Calls back after the pending I/O. By default, `schedule` does so. */
  readonly atTurnEnd?: (callback: () => void) => void;
  /** Whether a `fetch` handler may get lazy messages, for which three globals of the process must be replaced. */
  readonly replacesGlobals?: boolean;
  /** The source of monotonic time in ms. */
  readonly clock: { now(): number };
  /** Schedules a callback on `clock`, and returns a function that cancels it. */
  readonly schedule: Clock['schedule'];
  /** The default suits a virtual clock, which advances by 1 ms with each turn. */
  readonly pacer?: BodyPacer;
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
  /** Undefined until the module has started. */
  sessions: SessionAccess | undefined;
  readonly #stored: StoredSessions | undefined;
  readonly #gates: Gates;
  readonly #web: EmbeddedWeb;
  readonly #alarms: Alarms;
  readonly #listener: MemoryListener;
  readonly #internalRequests: InternalRequests;
  readonly #errors: ModuleErrorLog;
  #application: EmbeddedApplication | undefined;
  #sip: EmbeddedSip | undefined;
  #calls: EmbeddedCalls | undefined;
  /** Settles when `createApplication` has returned. */
  #created: Promise<void> = Promise.resolve();
  /** Resolves when the peer can send SIP. It is undefined if the peer already can. */
  #network: PromiseWithResolvers<void> | undefined;
  #isStopped = false;

  constructor(given: EmbeddedApplicationHostOptions) {
    const sessions = new SharedRecords(
      given.sessions,
      (short) => keys.guestsOf(short),
      given.durable !== undefined,
    );
    const keys: SessionKeys = new SessionKeys({
      store: sessions,
      count: (reason) => given.counters.count('sessions', reason),
    });
    const options = { ...given, sessions };
    const { counters, schedule, pool = defaultPool } = options;
    const clock = { schedule, now: () => options.clock.now() };
    const count = (reason: string): void => counters.count('application_http', reason);
    const application = (): EmbeddedApplication | undefined => this.#application;
    const errors = new ModuleErrorLog(
      (line, about) => options.log('error', line, this.logFields(about)),
      counters,
      clock.now,
    );
    const { pacer = new BodyPacer(clock.now, (next) => schedule(clock.now() + 1, next)) } = options;
    this.#options = options;
    this.#errors = errors;
    const stored = (this.#stored = options.durable && this.#store(options.durable));
    const gates = (this.#gates = new Gates({ store: sessions, stored, keys, now: clock.now }));
    this.#web = new EmbeddedWeb({
      ...clock,
      gates,
      stored,
      application,
      calls: () => this.#calls,
      view: options.view,
      clientAddressIn: (headers) => options.http.pipeline.clientAddressIn(headers),
      errors,
      count,
      pacer,
    });
    this.#listener = new MemoryListener(options.http, clock);
    this.#internalRequests = new InternalRequests({
      ...clock,
      atTurnEnd: options.atTurnEnd ?? ((callback) => schedule(clock.now(), callback)),
      listener: this.#listener,
      pool,
      gates,
      count,
      pacer,
    });
    this.#alarms = new Alarms({
      ...clock,
      unixMs: options.unixMs ?? Date.now,
      store: options.sessions,
      application: lateApplication(application),
      stored,
      gates,
      sessionOf: (visit) => this.#calls!.dialogs.session(visit.key, 'peer', visit),
      places: options.durable?.places,
      instance: options.instance,
      hasDialog: (key) => this.#calls!.dialogs.hasDialog(key),
      settle: (key) => this.#calls!.dialogs.expiry.settle(key),
      newToken: options.newTag ?? randomToken,
      count: (reason) => counters.count('module_alarms', reason),
      report: (summary, error) => errors.report(summary, error),
    });
  }

  #store(durable: Durable): StoredSessions {
    const settle = (key: KeyDigest): void => this.#calls?.dialogs.expiry.settle(key);
    return new StoredSessions({
      ...durable,
      settle,
      store: this.#options.sessions,
      loaded: (entries) => this.#alarms.load(entries),
      changedElsewhere: (key) =>
        this.#gates.run(this.#gates.endedVisit(), () => {
          for (const socket of this.#web.sockets.of(key)) socket.close(serviceRestart);
        }),
      unloaded: (key) => {
        this.#alarms.unload(key);
        settle(key);
      },
      isInUse: (key) => this.#calls?.dialogs.isOccupied(key) === true,
      handlers: () => [...this.#handlers(), ...(this.#sip?.keys(true) ?? [])],
      connected: () => this.#web.connected(),
      busyKeys: () => [...Array.from(this.#work(), ([key]) => key), ...this.#web.keys()],
    });
  }

  get exchanges(): number {
    return this.#web.size;
  }

  /** Returns the fields by which a log line names a call or a session, by default that of the running code. */
  logFields(about: Visit | Subject | undefined = this.#gates.running): LogFields {
    const { sessions, redactPath } = this.#options;
    return logFieldsOf(about, {
      redactPath,
      dialogsOf: (key) => {
        const held = sessions.find(key);
        return (held && this.#calls?.dialogs.liveDialogs(held)) ?? [];
      },
    });
  }

  /**
   * Loads and starts the embedded module. Rejects if it cannot be loaded or fails to create its application.
   *
   * The peer binds its sockets only afterwards. If the module sends a request before that, the promise therefore resolves
   * at once, and {@link finishStart} waits for the application.
   */
  async start(): Promise<void> {
    const { instance, module, log, outlet, replacesGlobals = false } = this.#options;
    replaceWebGlobals(replacesGlobals);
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
    const events = new ModuleEvents(this.#options.counters);
    const context: ApplicationContext = {
      instance,
      audio: this.#options.audio,
      log: (level, message) => log(level, message, this.logFields()),
      report: (error, dialog) => {
        this.#options.counters.count('module_errors', 'reported');
        this.#errors.report('the application reported an error', error, dialog);
      },
      count: (reason) => events.count(reason),
      call: (call) => use((calls) => calls.call(call)),
      send: (request) => use((calls) => calls.sendOutside(request)),
      fetch: (...request) => use(() => this.#internalRequests.send(...request)),
      sessions: (prefix = '') => this.#options.listSessions!(prefix),
    };
    this.#created = (async () => {
      const application = await create(context);
      if (replacesGlobals && application.fetch === undefined) useStandardGlobals();
      this.#serve(application);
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
    const { log, outlet, counters, clock, schedule, sessions, durable } = this.#options;
    const { newTag = randomToken, unixMs = Date.now } = this.#options;
    if (this.#isStopped) return this.#guard(() => application.stop?.());
    this.#application = application;
    for (const warning of mistakesIn(application)) log('warn', warning);
    const calls = (this.#calls ??= this.#createCalls(application));
    const dialogs = new DialogRequests(calls, unixMs);
    const [stored, gates] = [this.#stored, this.#gates];
    const parts = { store: sessions, alarms: this.#alarms, sockets: this.#web.sockets, unixMs };
    this.sessions = new SessionEditor({ ...parts, stored, gates }, calls.dialogs);
    if (durable !== undefined)
      startWaking(durable.database, durable.places, (due) => stored?.wake(due));
    stored?.calls.restoreAll();
    const shared = { application, schedule, now: () => clock.now(), errors: this.#errors };
    sessions.observe({
      stored: stored?.ties,
      // During an outage, only this instance has the values and alarms that its calls need.
      canResume: () =>
        (application.resumed !== undefined || this.#alarms.isInUse) && stored?.isDown !== true,
      work: () => this.#work(),
      handlers: () => this.#handlers(),
      ringing: () => [...(this.#sip?.keys(true) ?? []), ...calls.postponements.keys()],
      bridging: () => calls.dialogs.bridging(),
      sessionOfDialog: (request) =>
        calls.dialogs.find(noDigest, dialogNameOf(request))?.session.key,
      hasTransaction: (request) => this.#sip?.hasTransaction(request) === true,
      // The connections of a session follow it later. The others have no reason to stay.
      drainBegan: () => this.#web.endConnections((key) => sessions.find(key) === undefined),
      closeWebSockets: (keys) => this.#web.closeWebSockets(keys),
      beganElsewhere: (key) => {
        if (this.#web.sockets.of(key).length > 0) this.#web.sessionMoved(key);
      },
      moved: (key) => this.#web.sessionMoved(key),
    });
    if (outlet.legs !== undefined)
      outlet.legs.onEnded = (ending) =>
        ending.isRequest ? calls.cancelledByPeer(ending) : this.#sip?.rejectedByPeer(ending);
    if (outlet.pages !== undefined)
      outlet.pages.onClosed = (flows) => {
        this.#sip?.pagesClosed(flows);
        this.#calls?.pagesClosed(flows);
      };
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
      gates,
      keys: this.#options.keys,
      counters,
      warn: (message, visit) => log('warn', message, visit && this.logFields(visit)),
      newTag,
    });
  }

  #createCalls(application: EmbeddedApplication): EmbeddedCalls {
    const { instance, outlet, counters, clock, schedule, sessions } = this.#options;
    const { newTag = randomToken, unixMs = Date.now } = this.#options;
    const write = (line: string): void => this.#options.log('warn', line);
    const warnings = new ModuleErrorLog(write, counters, () => clock.now());
    return new EmbeddedCalls({
      application,
      schedule,
      now: () => clock.now(),
      instance,
      pool: this.#options.pool,
      stamper: this.#options.stamper,
      sessions,
      stored: this.#stored,
      gates: this.#gates,
      idleMs: this.#options.idleMs,
      alarms: this.#alarms,
      sockets: this.#web.sockets,
      unixMs,
      newToken: newTag,
      send: (message) => outlet.sipRequest(message),
      lastTargetSinceMs: (invite) => outlet.lastTargetSinceMs?.(invite),
      isTrustedDestination: (uri, routes) => outlet.isTrustedDestination?.(uri, routes) === true,
      defaultProbeSent: this.#options.defaultProbeSent,
      publicAddress: () => outlet.publicAddress(),
      callResumed: (...call) => outlet.callResumed?.(...call),
      callTaken: (callId) => outlet.callTaken?.(callId),
      resendAnswer: (invite, key) => {
        outlet.legs?.answerResumed(invite);
        this.#sip?.deliver(invite, key);
      },
      guard: (call, about) => this.#guard(call, about),
      failed: (error) => this.#failed(error),
      warn: (summary, detail) => warnings.report(summary, detail),
      count: (reason) => counters.count('application_sip', reason),
    });
  }

  deliverSip(
    message: Buffer,
    envelope: Pick<Envelope, 'keyDigest' | 'keyText' | 'keyHash'>,
  ): boolean {
    if (this.#sip === undefined) {
      return false;
    }
    this.#sip.deliver(message, envelope.keyDigest, {
      name: envelope.keyText,
      hash: envelope.keyHash,
    });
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
    envelope: HttpEnvelope,
    response: ResponseReceiver,
  ): RequestReceiver {
    return this.#web.serve(request, envelope, response);
  }

  *#work(): Generator<readonly [key: KeyDigest, work: object]> {
    yield* this.#sip?.work() ?? [];
    yield* this.#calls?.work() ?? [];
    yield* this.#web.work();
    yield* this.#alarms.work();
  }

  *#handlers(): Generator<KeyDigest> {
    yield* this.#sip?.keys(false) ?? [];
    yield* this.#web.handlers();
    yield* this.#calls?.dialogs.handlers() ?? [];
    for (const [key] of this.#alarms.work()) yield key;
  }

  /** Stops the module and aborts its remaining HTTP exchanges. A draining peer has already waited for them. */
  async stop(): Promise<void> {
    const application = this.#application;
    this.#isStopped = true;
    this.#application = this.sessions = undefined;
    this.#sip?.stop();
    this.#sip = undefined;
    this.#calls?.stop();
    this.#calls = undefined;
    this.#alarms.stop();
    this.#web.stop();
    this.#listener.close();
    const database = this.#options.durable?.database;
    try {
      await application?.stop?.();
    } finally {
      await database?.whenIdle();
      database?.stop();
      this.#reportTimers();
    }
  }

  /** An unreferenced timer is normally the housekeeping of a library. */
  #reportTimers(): void {
    const keys = this.#stored?.timers.keys(({ state }) => state.hasRef());
    if (keys === undefined || keys.length === 0) return;
    this.#options.log(
      'warn',
      `the peer stops with pending timers in ${keys.length} sessions, and any writes that they would make are lost; use alarms for such work, or clear the timers in the stop handler`,
    );
  }

  /** Calls into the module as a visit, which then ends. It logs an exception or a rejection instead of passing it on. */
  #guard(call: () => unknown, about?: Visit | Subject): void {
    const visit = about instanceof Visit ? about : this.#gates.endedVisit(about);
    let result: unknown;
    try {
      result = this.#gates.run(visit, call);
    } catch (error) {
      this.#failed(error, visit);
    }
    if (!(result instanceof Promise)) return visit.end();
    void result.catch((error: unknown) => this.#failed(error, visit)).finally(() => visit.end());
  }

  #failed(error: unknown, visit?: Visit): void {
    this.#options.counters.count('application_sip', 'handler-error');
    this.#errors.report('the application failed', error, visit);
  }
}
