import type { Overview } from '../../../src/observability/status/shape.ts';
import type { AccountCarrier } from '../../sim/site/account-carrier.ts';
import type { SimulatedEngine } from '../../sim/site/simulated-engine.ts';
import type { Party } from '../rig/deployment.ts';
import type { Exchange, Journal } from '../rig/journal.ts';
import type { Plan } from '../rig/plan.ts';

/** What a site shows after its calls and connections have ended. */
export interface Evidence {
  readonly plan: Plan;
  readonly journal: Journal;
  readonly servers: readonly Party[];
  readonly carrier: AccountCarrier | undefined;
  readonly engines: readonly SimulatedEngine[];
  readonly browserHost: string;
  /** The cluster overview at several times since the end of the scenario. The last one is current. */
  readonly overviews: readonly Overview[];
  readonly metrics: string;
  readonly records: readonly Readonly<Record<string, unknown>>[];
  readonly logs: readonly string[];
  readonly defects: readonly string[];
}

/** A sentence, with the call that it is about. */
export type Finding = readonly [text: string, callId: string];

/** Yields a sentence for each violation. It reads only the evidence, so it applies to any scenario. */
export type Invariant = (evidence: Evidence) => Iterable<string>;

/**
 * Returns the invariant that every copy of every request has certain headers, for its receiver and for the rules.
 *
 * @param expected returns the only value of each header, or undefined for a header that must be absent. The sender is
 *   undefined for a peer's own probe.
 */
export function requestHeaders(
  expected: (
    from: Party | undefined,
    to: Party['role'],
    plan: Plan,
  ) => Record<string, string | undefined>,
): Invariant {
  return function* ({ plan, journal }) {
    function* compare(
      exchange: Exchange,
      to: Party['role'],
      reader: string,
      request: { all(name: string): readonly string[] },
      isOptional = false,
    ): Iterable<string> {
      for (const [name, value] of Object.entries(expected(journal.originOf(exchange), to, plan))) {
        const found = request.all(name.toLowerCase()).join();
        if (found !== (value ?? '') && !(isOptional && found === ''))
          yield `${reader} got ${exchange.toString()} with ${name} "${found}" instead of "${value ?? ''}"`;
      }
    }
    for (const exchange of journal.exchanges) {
      for (const { party, message } of exchange.copies) {
        // The ACK to a rejection is hop by hop, so a peer may write it alone (RFC 3261 section 17.1.1.3).
        const status = journal.sibling(exchange, 'INVITE')?.replyOf(party)?.status ?? 0;
        const isHopByHop = exchange.method === 'ACK' && status >= 300;
        // A peer has received nothing from the party in whose name it writes a request, unless it repeats the first INVITE.
        const isRepeated =
          exchange.isRecovery && !message.first('x-sailring-recovered').includes(';resume');
        const isMadeUp = message.standIn === 'party' && !isRepeated;
        yield* compare(
          exchange,
          party.role,
          `${party.role} ${party.name}`,
          message,
          isHopByHop || isMadeUp,
        );
      }
    }
    for (const input of journal.ruleInputs)
      yield* compare(input.exchange, 'server', 'the rules', input);
  };
}
