import type { RoutingScript, SipDecision, SipScriptRequest } from '../../../src/index.ts';

/** The script rejects every request for a user whose name begins like this. */
export const barredPrefix = 'barred';
/** It rejects only its first run for such a user, like a database whose row changes between two queries. */
export const ficklePrefix = 'fickle';
export const barredStatus = 603;

/** The times that the runs take in turn. A run without a time returns no promise. */
const usualMs = [undefined, 0, 10, 30];
/** The longer times exceed T1, so that the caller retransmits during the run unless it has got 100 Trying. */
const barredMs = [undefined, 10, 300, 700, 1_500];

/**
 * The routing script of a simulated site. Each run writes its own number into the Request-URI and into a header, so a
 * party can tell if two copies of a request have different decisions.
 */
export class SiteScript {
  /** The number of runs for each request, by its Call-ID, CSeq and From. */
  readonly #runCounts = new Map<string, number>();
  #serial = 0;

  /** @param after calls its argument after a time, as soon as the peer runs */
  at(after: (delayMs: number, then: () => void) => void): RoutingScript {
    const later = <Decision>(timesMs: typeof usualMs, decision: Decision) => {
      const delayMs = timesMs[this.#serial % timesMs.length];
      if (delayMs === undefined) return decision;
      return new Promise<Decision>((resolve) => after(delayMs, () => resolve(decision)));
    };
    return {
      sip: (request) =>
        later(
          isSuspect(request.callee) ? barredMs : usualMs,
          this.#decide(request, ++this.#serial),
        ),
      http: () => later(usualMs, { headers: { 'X-Run': String(++this.#serial) } }),
    };
  }

  #decide(request: SipScriptRequest, serial: number): SipDecision {
    const name = ['Call-ID', 'CSeq', 'From'].map((it) => request.header(it)).join(' ');
    const runCount = (this.#runCounts.get(name) ?? 0) + 1;
    this.#runCounts.set(name, runCount);
    const { callee, server, method, requestUri } = request;
    if (callee.startsWith(barredPrefix) || (callee.startsWith(ficklePrefix) && runCount === 1))
      return { status: barredStatus };
    const headers = { 'X-Run': String(serial) };
    const keepsUri = server !== undefined || method === 'REGISTER';
    return keepsUri ? { headers } : { headers, uri: `${requestUri};run=${serial}` };
  }
}

function isSuspect(callee: string): boolean {
  return callee.startsWith(barredPrefix) || callee.startsWith(ficklePrefix);
}
