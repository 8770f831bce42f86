import { Stamper } from '../../../../cluster/routing/stamp.ts';
import type {
  Explanation,
  KnownPeer,
} from '../../../../observability/diagnostics/explain/index.ts';
import { scriptDecision } from '../../../../observability/diagnostics/script-decision.ts';
import type { ReceivedRequest } from '../../../../protocol/http/index.ts';
import type { SipMessage } from '../../../../protocol/sip/index.ts';
import type { HttpRemote } from '../../../../proxy/http-proxy/forward.ts';
import type { DecidingStage, StageVerdict } from '../../../../proxy/http-proxy/stage.ts';
import { noEvents } from '../../../../proxy/sip-proxy/events.ts';
import type { PipelineOptions, PlacedStage } from '../../../../proxy/sip-proxy/ports.ts';
import { noRoutes } from '../../../../proxy/sip-proxy/recognise.ts';
import type { SipRequest } from '../../../../proxy/sip-proxy/request.ts';
import type { Verdict } from '../../../../proxy/sip-proxy/stage.ts';
import { InvalidDecision } from '../decision.ts';
import { ShownRequest as ShownHttpRequest } from '../http/shown-request.ts';
import { comparedPath, failed as httpFailed } from '../http/stage.ts';
import { ambiguous, unchanged as httpUnchanged, verdictOf } from '../http/verdict.ts';
import type { RoutingScript } from '../interface.ts';
import { scriptLimits } from '../limits.ts';
import type { Run } from '../runner.ts';
import { applyRuling, editHeaders } from '../sip/apply-ruling.ts';
import { rulingOf, unchanged, type Ruling, type RulingContext } from '../sip/ruling.ts';
import { ShownRequest } from '../sip/shown-request.ts';
import { failed, isShownToScript } from '../sip/stage.ts';
import type { ExplainAt, ScriptTrial, StatedArrival, TrialResult } from '../trial.ts';
import { loadScript } from './load-script.ts';
import { withinTime } from './within-time.ts';

type Site = Pick<RulingContext, 'sourceHeader' | 'hasTrunk'> & {
  readonly stamper: Stamper;
  readonly timeoutMs: number;
};

/** The result of a run, with what a peer would then do. */
type Tried<Effect> = TrialResult & { readonly effect: Effect };

interface SeenSip {
  readonly request: SipRequest;
  readonly options: PipelineOptions;
}

interface SeenHttp {
  readonly request: ReceivedRequest;
  readonly remote: HttpRemote;
  readonly client: string;
}

const ambiguousFault =
  'the path or the host is ambiguous, so a peer responds with 400 and does not run the script';

/** A test has no configuration, so it accepts every trunk. */
const anySite: Site = {
  sourceHeader: undefined,
  hasTrunk: () => true,
  stamper: new Stamper([{ id: 'test', secret: Buffer.alloc(16) }]),
  timeoutMs: scriptLimits.timeoutMs,
};

/** An address for documentation (RFC 5737). */
const defaultClient = '192.0.2.1';

const clocks = { unixMs: Date.now, clocksAheadMs: () => [] };

/** Rejects with a message for the user if the file is no routing script. */
export async function loadTrial(file: string): Promise<ScriptTrial> {
  const { script } = await loadScript(file, (unused) => void new Trial(unused).close());
  return new Trial(script);
}

class Trial implements ScriptTrial {
  readonly #script: RoutingScript;

  constructor(script: RoutingScript) {
    this.#script = script;
  }

  /** The command ends anyway, so a failure does not matter. */
  async close(): Promise<void> {
    const closed = Promise.try(() => this.#script.close?.());
    await withinTime(closed, scriptLimits.closeMs, '').catch(() => undefined);
  }

  testSip(message: SipMessage, stated: StatedArrival): Promise<TrialResult> {
    const { listener, client: address = defaultClient, trunk, server: sender } = stated;
    const transport = message.topVia?.transport ?? 'UDP';
    const arrival = { address, transport, listener: { name: listener } };
    const parties = { sender, trunk: trunk && { name: trunk } };
    const request = { message, arrival, ...parties, recognised: noRoutes, editors: [] };
    // The script reads only these members.
    return this.#decideSip(request as unknown as SipRequest, anySite);
  }

  testHttp(request: ReceivedRequest, stated: StatedArrival): Promise<TrialResult> {
    const { listener, client = defaultClient } = stated;
    const remote = { address: client, port: 0, isTls: false, isTrusted: false, listener };
    return this.#decideHttp({ request, remote, client }, anySite.timeoutMs);
  }

  /**
   * Explains a request twice, because a dry pipeline cannot wait. The first pass finds the request as the script sees it,
   * and the second one has the script's decision.
   */
  async explain(
    known: KnownPeer,
    timeoutMs: number,
    explainAt: ExplainAt,
  ): Promise<Explanation | string> {
    const seen: { sip?: SeenSip; http?: SeenHttp } = {};
    const watching = withSipStage(known, (request, options) => {
      if (isShownToScript(request, options)) seen.sip ??= { request, options };
      return request;
    });
    const skipped = await explainAt(
      withHttpStage(watching, (request) => {
        seen.http ??= request;
        return httpUnchanged;
      }),
    );
    if (seen.sip) return explainAt(await this.#withRuling(known, seen.sip, timeoutMs));
    if (seen.http) return explainAt(await this.#withVerdict(known, seen.http, timeoutMs));
    return skipped;
  }

  async #withRuling(
    known: KnownPeer,
    { request, options }: SeenSip,
    timeoutMs: number,
  ): Promise<KnownPeer> {
    const result = await this.#decideSip(request, {
      sourceHeader: options.config.sip.sourceHeader,
      hasTrunk: (name) => options.trunks?.named(name) !== undefined,
      stamper: options.stamper,
      timeoutMs,
    });
    const { effect: ruling } = result;
    const text = textOf(request, applyRuling(request, ruling, options));
    const script = explainedRun(result, text, !('answer' in ruling) && ruling.key !== undefined);
    return { ...withSipStage(known, (each, its) => applyRuling(each, ruling, its)), script };
  }

  async #withVerdict(known: KnownPeer, seen: SeenHttp, timeoutMs: number): Promise<KnownPeer> {
    const result = await this.#decideHttp(seen, timeoutMs);
    const { effect: verdict } = result;
    const hasKey = verdict.kind === 'changes' && verdict.decided.key !== undefined;
    const script = explainedRun(result, verdict.summary, hasKey);
    return { ...withHttpStage(known, () => verdict), script };
  }

  #decideSip(request: SipRequest, { stamper, timeoutMs, ...site }: Site): Promise<Tried<Ruling>> {
    const shown = new ShownRequest(request, { events: noEvents, stamper, clocks });
    const { method, server, isEmergency } = shown;
    const challenge: RulingContext['challenge'] = (realm) => shown.challenge(realm);
    const context = { ...site, method, isFromServer: server !== undefined, challenge };
    return tried(isEmergency ? unchanged : failed, {
      subject: shown,
      call: () => this.#script.sip?.(shown),
      read: (decision) => rulingOf(decision, context),
      limitMs: Math.min(timeoutMs, isEmergency ? scriptLimits.emergencyMs : Infinity),
    });
  }

  async #decideHttp(
    { request, remote, client }: SeenHttp,
    limitMs: number,
  ): Promise<Tried<StageVerdict>> {
    if (this.#script.http === undefined) return { decision: undefined, effect: httpUnchanged };
    const path = comparedPath(request);
    if (path === undefined) return { fault: ambiguousFault, effect: ambiguous };
    const shown = new ShownHttpRequest(request, remote, client, path, undefined);
    return tried(httpFailed, {
      subject: shown,
      call: () => this.#script.http?.(shown),
      read: (decision) => verdictOf(decision, request, undefined),
      limitMs,
    });
  }
}

/** Calls the script within its time limit. The promise never rejects. */
async function tried<Effect>(
  onFailure: Effect,
  { subject, call, read, limitMs }: Omit<Run<Effect>, 'done'>,
): Promise<Tried<Effect>> {
  try {
    const late = `it has not decided within ${limitMs} ms`;
    const decision = await withinTime(Promise.try(call), limitMs, late);
    return { decision, effect: read(decision) };
  } catch (error) {
    subject.abort();
    const fault = error instanceof InvalidDecision ? error.message : String(error);
    return { fault, effect: onFailure };
  }
}

function explainedRun(result: TrialResult, text: string, hasKey: boolean): Explanation['script'] {
  const decision = 'fault' in result ? `failed: ${result.fault}` : text;
  return { isRun: true, decision, ...(hasKey && { hasKey }) };
}

function withHttpStage(known: KnownPeer, decide: (seen: SeenHttp) => StageVerdict): KnownPeer {
  const dryStage: DecidingStage = {
    isActive: true,
    start: (request, remote, client, done) => {
      done(decide({ request, remote, client }));
      return undefined;
    },
  };
  return { ...known, http: { ...known.http, dryStage } };
}

function withSipStage(
  known: KnownPeer,
  decide: (request: SipRequest, options: PipelineOptions) => SipRequest | Verdict,
): KnownPeer {
  const stage: PlacedStage = {
    place: 'decide',
    create: (options) => ({
      name: 'script',
      edit: editHeaders,
      request: (request) => decide(request, options),
    }),
  };
  return { ...known, sip: { ...known.sip, placed: [...(known.sip.placed ?? []), stage] } };
}

function textOf(request: SipRequest, applied: SipRequest | Verdict): string {
  if (!('kind' in applied)) return scriptDecision(applied) ?? '';
  if (applied.kind !== 'answer') return '';
  return scriptDecision(request, applied.answer) ?? `status ${applied.answer.status}`;
}
