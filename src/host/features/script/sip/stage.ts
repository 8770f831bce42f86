import type { Rejection } from '../../../../protocol/sip/index.ts';
import { followsAnother } from '../../../../proxy/sip-proxy/classify.ts';
import { answerOptions } from '../../../../proxy/sip-proxy/local-response.ts';
import { cancelAccepted, terminated } from '../../../../proxy/sip-proxy/own-response.ts';
import type { PipelineOptions } from '../../../../proxy/sip-proxy/ports.ts';
import type { SipRequest } from '../../../../proxy/sip-proxy/request.ts';
import { unknownCall } from '../../../../proxy/sip-proxy/request-pool.ts';
import type {
  Outcome,
  SipStage,
  StageWaitKind,
  Verdict,
} from '../../../../proxy/sip-proxy/stage.ts';
import type { NonceClocks } from '../../../../proxy/sip-proxy/trunks/accept/nonce.ts';
import type { RoutingScript } from '../interface.ts';
import { scriptLimits } from '../limits.ts';
import type { ScriptRunner } from '../runner.ts';
import { applyRuling, editHeaders } from './apply-ruling.ts';
import { detailOf, nameOf, printOf, readDetail } from './entry.ts';
import { rulingOf, unchecked, type Ruling } from './ruling.ts';
import type { LocalRun, Rulings } from './rulings.ts';
import { ShownRequest, type LoginParts } from './shown-request.ts';

/*
 * Runs the routing script for each new request, and applies its ruling to every copy of that request, to its CANCEL and
 * to the ACK of its failure (RFC 3261 sections 9.1 and 17.1.1.3). `rulings.ts` makes the peers agree.
 *
 * The script sees no request of a proven dialog and no ping of the cluster. A dead database therefore neither ends calls
 * nor takes peers out of the sprayer.
 */

export interface SipStageParts {
  readonly options: PipelineOptions;
  readonly rulings: Rulings;
  readonly runner: ScriptRunner;
  readonly clocks: NonceClocks;
  /** Returns undefined after a reload has removed the script. Its ringing calls can still be cancelled. */
  readonly script: () => RoutingScript | undefined;
  readonly timeoutMs: () => number;
}

/** The status is not 503, which could make a carrier avoid the whole cluster. */
export const failed: Ruling = {
  answer: { status: 500, reason: 'Routing Script Failed', cause: 'script-failed' },
};
const cancelled: Ruling = { answer: terminated };
const unknownDialog: Rejection = { ...unknownCall, isPolicy: true };
const undecided: Verdict = { kind: 'drop', reason: 'waiting-for-script' };
const cancelOk: Verdict = { kind: 'answer', answer: cancelAccepted };

type Resume = (outcome: Outcome<SipRequest>) => void;

export class SipScriptStage implements SipStage {
  readonly name = 'script';
  readonly edit = editHeaders;
  /** A CANCEL overtakes its waiting INVITE, so that it ends the run before any server rings. */
  readonly waitsFor: StageWaitKind = {
    dropReason: 'waiting-for-script',
    messagesMax: scriptLimits.waitingMax,
    appliesTo: (it) =>
      it.message.method !== 'CANCEL' || !this.#parts.rulings.running.has(nameOf(it as SipRequest)),
  };
  readonly #parts: SipStageParts;
  readonly #loginParts: LoginParts;

  constructor(parts: SipStageParts) {
    const {
      options: { events, stamper },
      clocks,
    } = parts;
    this.#parts = parts;
    this.#loginParts = { events, stamper, clocks };
  }

  readonly request = (request: SipRequest): Outcome<SipRequest> => {
    const { options, rulings } = this.#parts;
    if (isInKnownDialog(request)) return request;
    if (followsAnother(request.message)) return this.#follow(request);
    const script = this.#parts.script();
    if (script?.sip === undefined || answerOptions(request, options) !== undefined) return request;
    if (isByeWithoutRoute(request))
      return request.trunk === undefined
        ? { ...request, rejectionWithoutDialog: unknownDialog }
        : request;
    const name = nameOf(request);
    const known = rulings.current(name);
    if (known?.detail !== undefined) return this.#repeat(request, known.detail);
    return {
      kind: 'wait',
      start: (resume) => this.#claim(name, request, script, resume),
      otherwise: () => this.#turnAway(request),
    };
  };

  /** Ends the run of an INVITE that the peer has rejected meanwhile, because a CANCEL has followed its own 100 Trying. */
  rejected(request: SipRequest, rejection: Rejection): void {
    const { running } = this.#parts.rulings;
    if (running.size > 0 && rejection === terminated) running.get(nameOf(request))?.cancel();
  }

  /** Another peer may have admitted a copy of a UDP request, so a full queue must not reject this one. */
  #turnAway(request: SipRequest): SipRequest | Verdict {
    const { options, runner } = this.#parts;
    const shown = new ShownRequest(request, this.#loginParts);
    runner.failed(shown, 'full', `${scriptLimits.waitingMax} requests are waiting for it already`);
    if (shown.isEmergency) return applyRuling(request, unchecked, options, { mayHaveRival: true });
    return request.arrival.transport === 'UDP' ? undecided : applyRuling(request, failed, options);
  }

  /** A request on a connection has no copies, and so needs no claim. */
  #claim(name: string, request: SipRequest, script: RoutingScript, resume: Resume): void {
    const { options, rulings } = this.#parts;
    const sinceMs = options.now();
    const isUdp = request.arrival.transport === 'UDP';
    const ring = rulings.ring;
    const begin = (isGranted: boolean): void => {
      const run = { isClaimed: isGranted, cancel: () => undefined };
      this.#run(name, run, request, script, (ruling) => {
        // After a change of the ring, a new holder may have granted the transaction again.
        const isClaimed = isGranted && (!isUdp || rulings.ring === ring);
        const use = (hasRival: boolean): void =>
          resume(this.#conclude({ name, request, sinceMs, isClaimed, hasRival }, ruling));
        if (isClaimed) return use(false);
        options.counters.count('script_runs', 'unclaimed');
        rulings.find(name, 'rival', request.arrival.address, (rival) => use(rival !== undefined));
      });
    };
    if (!isUdp) return begin(true);
    rulings.claim(name, request.message, (entry) => {
      if (entry?.detail !== undefined) resume(this.#repeat(request, entry.detail));
      // The sender retransmits until the other peer has a ruling, or has sent 100 Trying.
      else if (entry !== undefined && entry.peer !== options.names.self) resume(undecided);
      else begin(entry !== undefined);
    });
  }

  /** A failure rejects the request, except for an emergency call, which the rules then route. */
  #run(
    name: string,
    run: LocalRun,
    request: SipRequest,
    script: RoutingScript,
    done: (ruling: Ruling) => void,
  ): void {
    const { options, rulings, runner, timeoutMs } = this.#parts;
    rulings.running.set(name, run);
    if (rulings.isCancelled(name)) return done(cancelled);
    const shown = new ShownRequest(request, this.#loginParts);
    const { isEmergency } = shown;
    // An overloaded peer would reject the request anyway, so the script and its database are spared.
    const shed = isEmergency ? undefined : sheddingOf(request, options);
    if (shed !== undefined) return done({ answer: shed });
    const context = {
      method: request.message.method,
      isFromServer: request.sender !== undefined,
      sourceHeader: options.config.sip.sourceHeader,
      hasTrunk: (trunk: string) => options.trunks?.named(trunk) !== undefined,
      challenge: (realm: string) => shown.challenge(realm),
    };
    const end = (ruling: Ruling): void => {
      run.cancel = () => undefined;
      done(ruling);
    };
    const abandon = runner.start({
      subject: shown,
      call: () => script.sip!(shown),
      read: (decision) => rulingOf(decision, context),
      limitMs: Math.min(timeoutMs(), isEmergency ? scriptLimits.emergencyMs : Infinity),
      done: (ruling) => end(ruling ?? (isEmergency ? unchecked : failed)),
    });
    if (abandon === undefined) return;
    run.cancel = () => {
      abandon();
      end(cancelled);
    };
  }

  /** Publishes the result of a run and applies it, unless another peer's run counts. */
  #conclude(
    run: {
      name: string;
      request: SipRequest;
      sinceMs: number;
      isClaimed: boolean;
      hasRival: boolean;
    },
    result: Ruling,
  ): SipRequest | Verdict {
    const { options, rulings } = this.#parts;
    const { name, request, sinceMs, isClaimed, hasRival } = run;
    const { message, arrival } = request;
    rulings.running.delete(name);
    if (hasRival || rulings.hasRival(name)) return undecided;
    const ruling = rulings.isCancelled(name) ? cancelled : result;
    const isUdp = arrival.transport === 'UDP';
    const to = isUdp || message.method === 'INVITE' ? 'holder' : 'none';
    rulings.publish(name, message, detailOf(printOf(request), ruling), isClaimed ? to : 'all');
    // After a long wait, another peer may have had a retransmission, and may have rejected it for overload.
    const mayHaveRival = !isClaimed || (isUdp && options.now() - sinceMs >= scriptLimits.promptMs);
    return applyRuling(request, ruling, options, {
      mayHaveRival,
      isCancelled: () => rulings.isCancelled(name),
    });
  }

  /** Applies a ruling to a further copy. A request that an instance has returned may differ, because a trunk's numbers are converted. */
  #repeat(request: SipRequest, detail: string): SipRequest | Verdict {
    const { print, ruling } = readDetail(detail);
    const isCopy = request.arrival.returnCount !== undefined || print === printOf(request);
    if (!isCopy) return { kind: 'drop', reason: 'script-mismatch' };
    return applyRuling(request, ruling, this.#parts.options, { mayHaveRival: true });
  }

  /** Gives a CANCEL or an ACK the ruling of its INVITE. */
  #follow(request: SipRequest): Outcome<SipRequest> {
    const { options, rulings } = this.#parts;
    const name = nameOf(request);
    const isCancel = request.message.method === 'CANCEL';
    if (isCancel) rulings.cancelSeen(name);
    const run = rulings.running.get(name);
    if (run !== undefined) {
      // The 200 precedes the 487, because simple callers expect that order.
      if (isCancel) options.schedule(options.now(), () => run.cancel());
      return isCancel && run.isClaimed ? cancelOk : undecided;
    }
    const known = rulings.get(name);
    if (known?.detail !== undefined && !(isCancel && rulings.mayStillWait(known)))
      return this.#followRuling(request, known.detail);
    return {
      kind: 'wait',
      otherwise: () => this.#followRuling(request, known?.detail),
      start: (resume) =>
        rulings.find(
          name,
          isCancel ? 'cancel' : 'ack',
          request.arrival.address,
          (entry, isCertain) => {
            const detail = entry?.detail ?? known?.detail;
            const mustWait =
              detail === undefined && !isCertain && isCancel && request.arrival.transport === 'UDP';
            resume(mustWait ? undecided : this.#followRuling(request, detail));
          },
        ),
    };
  }

  /** Without a ruling, a request from outside reaches a server only if the cluster knows its INVITE. */
  #followRuling(request: SipRequest, detail: string | undefined): SipRequest | Verdict {
    if (detail !== undefined) {
      const { ruling } = readDetail(detail);
      return 'answer' in ruling ? cancelOk : applyRuling(request, ruling, this.#parts.options);
    }
    const isVouchedFor =
      (request.sender ?? request.trunk ?? request.recognised.stamp) !== undefined;
    return isVouchedFor ? request : { ...request, rejectionIfUnknown: unknownCall };
  }
}

/** Returns whether the stage would run the script for a request that it sees for the first time. */
export function isShownToScript(request: SipRequest, options: PipelineOptions): boolean {
  if (isInKnownDialog(request) || followsAnother(request.message)) return false;
  return answerOptions(request, options) === undefined && !isByeWithoutRoute(request);
}

/** Any client can write a To tag, so only the stamp of its dialog proves one. A REGISTER belongs to no dialog. */
function isInKnownDialog({ message, recognised, sender, isStandIn }: SipRequest): boolean {
  if (isStandIn) return true;
  if (message.toTag === undefined || message.method === 'REGISTER') return false;
  return recognised.isStampOfDialog || (sender !== undefined && message.method !== 'ACK');
}

/** A client that ignores Record-Route sends such a BYE. It passes without the script if the call table has its dialog. */
function isByeWithoutRoute({ message, recognised }: SipRequest): boolean {
  const hasRoute = (recognised.stamp ?? recognised.flow) !== undefined;
  return message.method === 'BYE' && message.toTag !== undefined && !hasRoute;
}

function sheddingOf(
  { message, arrival, sender }: SipRequest,
  { shedding }: PipelineOptions,
): Rejection | undefined {
  const isNew = sender === undefined && message.toTag === undefined;
  return isNew ? shedding?.rejectionOf(message, arrival) : undefined;
}
