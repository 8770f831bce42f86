import type { PinTable } from '../../../cluster/affinity/key-overrides.ts';
import type { Rules } from '../../../protocol/dcr/index.ts';
import { KeyDeriver } from '../../../cluster/routing/routing-key.ts';
import type { KnownPeer } from '../explain/index.ts';

/** Runs one evaluation of rules. */
export type Evaluator = <Result>(evaluate: () => Result) => Result;

/** Returns the state that `explain` would read if the peer had other rules. Every evaluation goes through `run`. */
export function peerWithRules(
  known: KnownPeer,
  { keys: { rules }, pins }: { readonly keys: KeyDeriver; readonly pins: PinTable },
  run: Evaluator,
): KnownPeer {
  const { sip, http } = known;
  const deriver = new KeyDeriver(rules && evaluatedBy(run, rules));
  const replaced = { keys: () => deriver, keyOverrides: http.parts.keyOverrides.withPins(pins) };
  return {
    ...known,
    sip: { ...sip, ...replaced },
    http: { ...http, parts: { ...http.parts, ...replaced } },
  };
}

function evaluatedBy(run: Evaluator, rules: Rules): Rules {
  const { kind, selectsOnlyPools, sipPool, httpPool, httpReadings } = rules;
  return {
    kind,
    selectsOnlyPools,
    sipKey: (subject, trace) => run(() => rules.sipKey(subject, trace)),
    httpKey: (subject, trace) => run(() => rules.httpKey(subject, trace)),
    sipPool: sipPool && ((subject, trace) => run(() => sipPool(subject, trace))),
    httpPool: httpPool && ((subject, trace) => run(() => httpPool(subject, trace))),
    sipReadings: undefined,
    httpReadings: httpReadings && ((subject) => run(() => httpReadings(subject))),
    offlineKey: (key) => rules.offlineKey?.(key) ?? key,
    normalizedKey: (key) => run(() => rules.normalizedKey?.(key) ?? key),
  };
}
