import type { Clock } from '../../../base/clock.ts';
import { Timer } from '../../../base/timer.ts';
import {
  readRouteUri,
  type DialogState,
  type ResponseParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { TransactionTimers, type Timed } from '../../../protocol/sip/transaction-timers.ts';
import { unverifiedWebSocketIn } from '../../../proxy/sip-proxy/flows/flow-token.ts';
import { isSuccess } from '../dialogs/call-answer.ts';
import type { DialogClient } from '../dialogs/dialog-client.ts';
import { plainAcknowledgement } from '../dialogs/invitation.ts';
import { applicationLimits } from '../limits.ts';
import {
  isRefreshMethod,
  mediaHashOf,
  responseFieldsWith,
  timerAsClient,
  timerAsServer,
  type SessionTimer,
} from './session-timer.ts';
import type { StoredDialog } from '../dialogs/stored-dialog.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';

export interface CallSupervisorOptions {
  readonly dialogs: StoredDialogs;
  readonly client: DialogClient;
  /** Returns the module's `probeIntervalMs`. */
  readonly probeIntervalMs: () => number | undefined;
  /** Called when a probe has been sent although the module sets no `probeIntervalMs`. */
  readonly defaultProbeSent?: ((callId: string, sequence: number) => void) | undefined;
  readonly count: (reason: string) => void;
  readonly now: () => number;
  readonly unixMs: () => number;
  readonly schedule: Clock['schedule'];
}

/** The WebSockets of pages that browsers have just closed. */
export interface ClosedFlows {
  /** Whether a Path or Record-Route of the cluster names one of them. */
  hasRoute(route: string | undefined): boolean;
  /** Whether the remote party of a dialog has last used one of them. */
  hasDialog(dialog: DialogState): boolean;
}

/** The local state of one supervised call. Times are on the monotonic clock. */
interface Watch extends Timed {
  readonly dialog: StoredDialog;
  /** Stops the wait for a closed page, which begins anew if the page returns and closes again. */
  stopPageTimer?: () => void;
  /** The last time at which the remote party was known to have the call. */
  aliveAtMs: number;
  /** No probe or refresh is sent before this time. It is `Infinity` while one awaits its response. */
  notBeforeMs: number;
  failures: number;
  /** The time since which no probe has succeeded. */
  missedSinceMs?: number | undefined;
  /** The index of the next probe's method in {@link probeMethods}. */
  method: number;
}

/**
 * Some phones ignore an in-dialog OPTIONS, or respond 481 although they have the call. Each failed probe is therefore
 * followed by one with another method. Without a body, none of them changes the call.
 */
const probeMethods = ['OPTIONS', 'UPDATE', 'INFO'] as const;

/** The statuses that mean that the remote party cannot be reached or has lost the call (RFC 5057 section 5.1). */
const goneStatuses: ReadonlySet<number> = new Set([404, 410, 477, 480, 481, 502, 604]);

/** The statuses after which a refresh can succeed soon: UPDATE is not supported, or two re-INVITEs have crossed. */
const transientStatuses: ReadonlySet<number> = new Set([405, 491, 501]);

const { timeoutMs } = transactionLimits;

/**
 * Ends the calls whose remote party has vanished without a BYE, and refreshes sessions (RFC 4028).
 *
 * Every call is probed with an in-dialog request at an interval, so a phone need not support session timers. Any
 * response from the phone proves that it is there, even a rejection. A missing refresh only triggers a probe, because the
 * refresh may have gone to an instance that has since failed.
 */
export class CallSupervisor {
  readonly #options: CallSupervisorOptions;
  readonly #watches = new Map<StoredDialog, Watch>();
  readonly #queue = new TransactionTimers<Watch>();
  readonly #timer: Timer;

  constructor(options: CallSupervisorOptions) {
    this.#options = options;
    this.#timer = new Timer(options, () => this.#wake());
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Supervises a call that was established here or taken over from another instance. */
  watch(dialog: StoredDialog): void {
    if (dialog.method !== 'INVITE') return;
    const aliveAtMs = this.#options.now();
    const watch = {
      dialog,
      aliveAtMs,
      notBeforeMs: 0,
      failures: 0,
      method: 0,
      dueAt: Infinity,
      queueIndex: -1,
    };
    this.#watches.set(dialog, watch);
    dialog.whenOver(() => {
      this.#watches.delete(dialog);
      this.#queue.remove(watch);
    });
    this.#schedule(watch);
  }

  /**
   * Ends the calls of closed pages. An HTTP proxy that restarts may close a WebSocket in the same way, so the page gets
   * time to reconnect, and its call ends only if a probe then finds no flow (RFC 5626 section 5.3).
   */
  pagesClosed(flows: ClosedFlows): void {
    const { dialogs, client, count, now, schedule } = this.#options;
    const check = (dialog: StoredDialog): void =>
      client.probe(dialog, 'OPTIONS', (response) => {
        if (response?.status !== 430 || dialog.isOver || dialog.ending !== undefined) return;
        count('page-closed');
        void client.end(dialog, { by: dialog.side, cause: 'timeout' });
      });
    for (const [dialog, watch] of this.#watches) {
      if (!flows.hasDialog(dialog.record.state)) continue;
      watch.stopPageTimer?.();
      watch.stopPageTimer = schedule(now() + applicationLimits.pageReturnMs, () =>
        dialogs.whenSure(dialog, (isHeld) => {
          if (isHeld) check(dialog);
        }),
      );
      dialog.whenOver(watch.stopPageTimer);
    }
  }

  /** Negotiates the timer in our 2xx to an INVITE or UPDATE, and returns the response to send. */
  answer(dialog: StoredDialog, request: SipMessage, response: ResponseParts): ResponseParts {
    const { status, headers = [], body: sentBody } = response;
    if (status < 200 || status >= 300 || !isRefreshMethod(request.method)) return response;
    const { timer: before, partner, isSilent } = dialog.record;
    const exchange = { received: request, sentBody, before, unixMs: this.#options.unixMs() };
    // A re-INVITE in a call with the module's own SDP would reach the module, which may not expect one.
    const prefersLocal = partner === undefined && isSilent !== true;
    // A new primary retransmits the first 2xx with the timer that its predecessor chose.
    const kept = request.toTag === undefined ? before : undefined;
    const timer = kept ?? timerAsServer(exchange, headers, prefersLocal);
    this.#refreshed(dialog, timer);
    return { ...response, headers: responseFieldsWith(timer, headers, request) };
  }

  /**
   * Reads the timer from the 2xx to our INVITE or UPDATE.
   * @param sentBody the body of our request, or of our ACK if the request had none
   */
  answered(dialog: StoredDialog, received: SipMessage, sentBody: Uint8Array | undefined): void {
    const exchange = {
      received,
      sentBody,
      before: dialog.record.timer,
      unixMs: this.#options.unixMs(),
    };
    this.#refreshed(dialog, timerAsClient(exchange));
  }

  /** Returns the body of the 2xx if a request only refreshes the session, so that neither module nor other leg need it. */
  refreshBody({ record }: StoredDialog, request: SipMessage): Buffer | undefined {
    const { timer, partner } = record;
    const { method, body } = request;
    if (timer === undefined || request.header('Session-Expires') === undefined) return undefined;
    if (method === 'UPDATE' && body.length === 0) return body;
    if (!isRefreshMethod(method) || partner !== undefined || timer.localSdp === undefined)
      return undefined;
    return body.length > 0 && mediaHashOf(body) === timer.remoteMedia
      ? Buffer.from(timer.localSdp)
      : undefined;
  }

  #refreshed(dialog: StoredDialog, timer: SessionTimer | undefined): void {
    const watch = this.#watches.get(dialog);
    if (watch === undefined) return;
    if (timer !== dialog.record.timer) this.#options.dialogs.change(dialog, { timer });
    watch.aliveAtMs = this.#options.now();
    watch.failures = 0;
    if (watch.notBeforeMs < Infinity) watch.notBeforeMs = 0;
    this.#schedule(watch);
  }

  /** Returns the time until our refresh is due, or until the remote party's refresh is overdue. */
  #timerLeftMs({ record: { timer } }: StoredDialog): number {
    if (timer === undefined) return Infinity;
    const intervalMs = timer.seconds * 1_000;
    // The probe for a missing refresh must time out before the session expires (RFC 4028 section 10).
    const afterMs =
      timer.refresher === 'local'
        ? intervalMs / 2
        : Math.max(0.6 * intervalMs, intervalMs - 2 * timeoutMs);
    return timer.atMs + afterMs - this.#options.unixMs();
  }

  #schedule(watch: Watch): void {
    const intervalMs = this.#options.probeIntervalMs() ?? applicationLimits.probeIntervalMsDefault;
    const probeAtMs =
      intervalMs > 0
        ? watch.aliveAtMs + Math.max(intervalMs, applicationLimits.probeIntervalMsMin)
        : Infinity;
    const timerAtMs = this.#options.now() + this.#timerLeftMs(watch.dialog);
    const dueAtMs = Math.max(Math.min(probeAtMs, timerAtMs), watch.notBeforeMs);
    this.#queue.schedule(watch, dueAtMs);
    this.#timer.noLaterThan(dueAtMs);
  }

  #wake(): void {
    const nowMs = this.#options.now();
    for (let due = this.#queue.takeDue(nowMs); due; due = this.#queue.takeDue(nowMs)) {
      const watch = due;
      watch.notBeforeMs = Infinity;
      this.#options.dialogs.whenSure(watch.dialog, (isHeld) => {
        if (isHeld) this.#check(watch);
        else this.#wait(watch, applicationLimits.probeRetryMs);
      });
    }
    this.#timer.noLaterThan(this.#queue.nextDueAt);
  }

  #wait(watch: Watch, delayMs: number): void {
    if (watch.dialog.isOver) return;
    watch.notBeforeMs = this.#options.now() + delayMs;
    this.#schedule(watch);
  }

  #check(watch: Watch): void {
    const { dialog } = watch;
    const { timer } = dialog.record;
    if (dialog.ending !== undefined) return;
    // The two clocks may differ by a rounding error.
    if (timer?.refresher === 'local' && this.#timerLeftMs(dialog) < 1_000)
      return this.#refresh(watch, timer);
    const isDefault = this.#options.probeIntervalMs() === undefined;
    this.#options.client.probe(dialog, probeMethods[watch.method] ?? 'OPTIONS', (response) => {
      const { now } = this.#options;
      const missedMs = now() - (watch.missedSinceMs ??= now());
      if (isDefault && timer === undefined && mayStillTalk(dialog, response, missedMs))
        return this.#alive(watch, 0);
      if (isGone(response)) {
        watch.method = (watch.method + 1) % probeMethods.length;
        return this.#failed(watch, response, false);
      }
      watch.missedSinceMs = undefined;
      const isOverdue =
        dialog.record.timer?.refresher === 'remote' && this.#timerLeftMs(dialog) < 1_000;
      this.#alive(watch, isOverdue ? (timer?.seconds ?? 0) * 500 : 0);
    });
    const { callId, sequence } = dialog.record.state;
    if (isDefault) this.#options.defaultProbeSent?.(callId, sequence);
  }

  #refresh(watch: Watch, timer: SessionTimer): void {
    const { client, dialogs } = this.#options;
    const { dialog } = watch;
    const answered = (response: SipMessage | undefined): void => {
      if (response === undefined || isGone(response))
        return this.#failed(watch, response, response?.status === 481);
      const { status } = response;
      if (status < 300) return this.#alive(watch, 0);
      const current = dialog.record.timer;
      const isUnsupported = response.cseqMethod === 'UPDATE' && [405, 501].includes(status);
      if (isUnsupported && current?.allowsUpdate === true) {
        dialogs.change(dialog, { timer: { ...current, allowsUpdate: false } });
      }
      const isTransient = transientStatuses.has(status) && (status === 491 || timer.allowsUpdate);
      this.#alive(watch, isTransient ? applicationLimits.refreshRetryMs : timer.seconds * 125);
    };
    if (timer.allowsUpdate || timer.localSdp === undefined)
      return client.probe(dialog, 'UPDATE', answered);
    client.reinvite(
      dialog,
      () => {
        // Another offer may have changed the session while the refresh was waiting.
        const sdp = dialog.record.timer?.localSdp;
        return sdp === undefined ? undefined : { headers: [], routes: [], body: Buffer.from(sdp) };
      },
      {
        unsent: () => this.#wait(watch, applicationLimits.refreshRetryMs),
        answered: (response, acknowledge) => {
          if (isSuccess(response)) acknowledge(plainAcknowledgement);
          answered(response);
        },
      },
    );
  }

  #alive(watch: Watch, pauseMs: number): void {
    watch.aliveAtMs = this.#options.now();
    watch.failures = 0;
    this.#wait(watch, pauseMs);
  }

  /** @param isCertain whether this one failure proves that the call is gone */
  #failed(watch: Watch, response: SipMessage | undefined, isCertain: boolean): void {
    const { client, count, unixMs } = this.#options;
    const { dialog } = watch;
    if (dialog.isOver || dialog.ending !== undefined) return;
    const { timer } = dialog.record;
    const isExpired =
      timer !== undefined && unixMs() + timeoutMs >= timer.atMs + timer.seconds * 1_000;
    if (++watch.failures < probeMethods.length && !isExpired && !isCertain) {
      return this.#wait(watch, applicationLimits.probeRetryMs);
    }
    count('call-vanished');
    const unanswered = isExpired ? 'expired' : 'timeout';
    void client.end(dialog, {
      by: dialog.side,
      cause: response?.status === 481 ? 'lost' : unanswered,
    });
  }
}

/**
 * A phone's NAT binding or connection can close while the parties still talk, and the phone may repair it only with its next
 * REGISTER. Only the module or a session timer may end such a call sooner. A browser, in contrast, reconnects within seconds.
 */
function mayStillTalk(
  { record }: StoredDialog,
  response: SipMessage | undefined,
  missedMs: number,
): boolean {
  // A party behind NAT or on a connection has a flow token in its route set (RFC 5626 section 5.3).
  const flows = record.state.routes.filter((route) => (readRouteUri(route)?.user ?? '') !== '');
  if (flows.length === 0) return false;
  if (response === undefined) return true;
  if (!isUndelivered(response) || missedMs >= applicationLimits.reconnectMsMax) return false;
  return !flows.some((it) => unverifiedWebSocketIn(it) !== undefined);
}

function isGone(response: SipMessage | undefined): boolean {
  return response === undefined || goneStatuses.has(response.status) || isUndelivered(response);
}

/** The peer's own proxy reports a failed connection with this reason phrase. Any other 500 may come from a live phone. */
function isUndelivered({ status, text }: SipMessage): boolean {
  return status === 408 || status === 430 || text.startsWith('SIP/2.0 500 Unreachable\r');
}
