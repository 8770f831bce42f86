import type { Rejection } from '../../protocol/sip/index.ts';
import { followsAnother } from '../../proxy/sip-proxy/classify.ts';
import type { SipRequest } from '../../proxy/sip-proxy/request.ts';
import { clipped, shownUri } from './logs/line.ts';

/** The parts of a decision of the routing script. The URI and the path must be free of secrets already. */
interface ShownDecision {
  readonly status?: number;
  readonly pool?: string | undefined;
  readonly trunks?: readonly string[] | undefined;
  readonly key?: string | undefined;
  readonly uri?: string | undefined;
  readonly path?: string | undefined;
  readonly headerNames: readonly string[];
}

/**
 * Describes what the routing script has decided about a SIP request, or returns undefined if it has not.
 *
 * @param rejection the peer's own response to the request
 */
export function scriptDecision(
  { message, decided }: SipRequest,
  rejection?: Rejection,
): string | undefined {
  if (rejection?.cause === 'script') return responseText(rejection.status, rejection.headers ?? []);
  if (decided === undefined || followsAnother(message)) return undefined;
  if (decided.hasFailed) return 'failed, so the call is unchecked';
  const { pool, key, trunks, received, headerNames } = decided;
  const uri = received === undefined ? undefined : shownUri(message.requestUri);
  return decisionText({ pool, key, trunks, uri, headerNames });
}

/** Describes the script's own response. */
export function responseText(
  status: number,
  lines: readonly (readonly [name: string, value: string])[],
): string {
  return decisionText({ status, headerNames: [...new Set(lines.map(([name]) => name))] });
}

/** The routing key and the values of headers are left out, because they may be secrets. */
export function decisionText(decision: ShownDecision): string {
  const { status, pool, trunks, key, uri, path, headerNames } = decision;
  const parts = [
    status !== undefined && `status ${status}`,
    pool !== undefined && `pool ${pool}`,
    trunks !== undefined && `trunks ${trunks.join(' ')}`,
    key !== undefined && 'routing key',
    uri !== undefined && `URI ${uri}`,
    path !== undefined && `path ${path}`,
    headerNames.length > 0 && `headers ${headerNames.join(' ')}`,
  ];
  return clipped(parts.filter((part) => part !== false).join(', ')) || 'passed';
}
