import type { KeyResult, PoolResult, Rules, Trace } from '../../protocol/dcr/index.ts';
import type { ExplainedRequest } from '../explain/request-file.ts';

/** Evaluates the rules for routing keys on a request of either protocol. */
export function routingKeyOf(rules: Rules, request: ExplainedRequest, trace: Trace): KeyResult {
  return request.kind === 'sip'
    ? rules.sipKey(request.subject, trace)
    : rules.httpKey(request.subject, trace);
}

/** Evaluates the rules for pools on a request of either protocol. */
export function poolOf(rules: Rules, request: ExplainedRequest, trace: Trace): PoolResult {
  const result =
    request.kind === 'sip'
      ? rules.sipPool?.(request.subject, trace)
      : rules.httpPool?.(request.subject, trace);
  return result ?? null;
}

/** Returns the rules in the key scheme that the command's options select. */
export function rulesFor(rules: Rules, options: { readonly mergeSimilarKeys?: boolean }): Rules {
  return (options.mergeSimilarKeys === true ? rules.inScheme?.('merged') : undefined) ?? rules;
}
