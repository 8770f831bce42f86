import { Stamper } from '../../../../cluster/routing/stamp.ts';
import type {
  Explanation,
  KnownPeer,
} from '../../../../observability/diagnostics/explain/index.ts';
import { scriptDecision } from '../../../../observability/diagnostics/script-decision.ts';
import type { SipMessage } from '../../../../protocol/sip/index.ts';
import { noEvents } from '../../../../proxy/sip-proxy/events.ts';
import type { PipelineOptions, PlacedStage } from '../../../../proxy/sip-proxy/ports.ts';
import { noRoutes } from '../../../../proxy/sip-proxy/recognise.ts';
import type { SipRequest } from '../../../../proxy/sip-proxy/request.ts';
import type { Verdict } from '../../../../proxy/sip-proxy/stage.ts';
import { InvalidDecision } from '../decision.ts';
import type { RoutingScript } from '../interface.ts';
import { scriptLimits } from '../limits.ts';
import { applyRuling, editHeaders } from '../sip/apply-ruling.ts';
import { rulingOf, unchanged, type RulingContext } from '../sip/ruling.ts';
import { ShownRequest } from '../sip/shown-request.ts';
import { failed, isShownToScript } from '../sip/stage.ts';
import type { ExplainAt, ScriptTrial, StatedArrival, TrialResult } from '../trial.ts';
import { loadScript } from './load-script.ts';
import { withinTime } from './within-time.ts';

type Site = Pick<RulingContext, 'sourceHeader' | 'hasTrunk'> & {
  readonly stamper: Stamper;
  readonly timeoutMs: number;
};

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

  test(message: SipMessage, stated: StatedArrival): Promise<TrialResult> {
    const { listener, client: address = defaultClient, trunk, server: sender } = stated;
    const transport = message.topVia?.transport ?? 'UDP';
    const arrival = { address, transport, listener: { name: listener } };
    const parties = { sender, trunk: trunk && { name: trunk } };
    const request = { message, arrival, ...parties, recognised: noRoutes, editors: [] };
    // The script reads only these members.
    return this.#decide(request as unknown as SipRequest, anySite);
  }

  /**
   * Explains a request twice, because a dry pipeline cannot wait. The first pass finds the request as the script sees it,
   * and the second one has the script's ruling.
   */
  async explain(
    known: KnownPeer,
    timeoutMs: number,
    explainAt: ExplainAt,
  ): Promise<Explanation | string> {
    let seen = undefined as { request: SipRequest; options: PipelineOptions } | undefined;
    const skipped = await explainAt(
      withStage(known, (request, options) => {
        if (isShownToScript(request, options)) seen ??= { request, options };
        return request;
      }),
    );
    if (seen === undefined) return skipped;
    const { request, options } = seen;
    const { ruling, ...result } = await this.#decide(request, {
      sourceHeader: options.config.sip.sourceHeader,
      hasTrunk: (name) => options.trunks?.named(name) !== undefined,
      stamper: options.stamper,
      timeoutMs,
    });
    const applied = applyRuling(request, ruling, options);
    const decision = 'fault' in result ? `failed: ${result.fault}` : textOf(request, applied);
    const hasKey = !('answer' in ruling) && ruling.key !== undefined;
    const script = { isRun: true, decision, ...(hasKey && { hasKey }) };
    const peer = withStage(known, (each, its) => applyRuling(each, ruling, its));
    return explainAt({ ...peer, script });
  }

  async #decide(request: SipRequest, { stamper, timeoutMs, ...site }: Site): Promise<TrialResult> {
    const shown = new ShownRequest(request, { events: noEvents, stamper, clocks });
    const { method, server, isEmergency } = shown;
    const limitMs = Math.min(timeoutMs, isEmergency ? scriptLimits.emergencyMs : Infinity);
    try {
      const run = Promise.try(() => this.#script.sip?.(shown));
      const decision = await withinTime(run, limitMs, `it has not decided within ${limitMs} ms`);
      const challenge: RulingContext['challenge'] = (realm) => shown.challenge(realm);
      const context = { ...site, method, isFromServer: server !== undefined, challenge };
      return { decision, ruling: rulingOf(decision, context) };
    } catch (error) {
      shown.abort();
      const fault = error instanceof InvalidDecision ? error.message : String(error);
      return { fault, ruling: isEmergency ? unchanged : failed };
    }
  }
}

function withStage(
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
