import type { Rejection } from '../../protocol/sip/index.ts';
import { followsAnother } from '../../proxy/sip-proxy/classify.ts';
import type { SipRequest } from '../../proxy/sip-proxy/request.ts';
import { clipped, shownUri } from './logs/line.ts';

/**
 * Describes what the routing script has decided about a request, or returns undefined if it has not. The routing key and
 * the values of headers are left out, because they may be secrets.
 *
 * @param rejection the peer's own response to the request
 */
export function scriptDecision(
  { message, decided }: SipRequest,
  rejection?: Rejection,
): string | undefined {
  if (rejection?.cause === 'script') {
    const names = new Set(rejection.headers?.map(([name]) => name));
    return listed([`status ${rejection.status}`, headersText([...names])]);
  }
  if (decided === undefined || followsAnother(message)) return undefined;
  const { pool, key, trunks, received, headerNames } = decided;
  return listed([
    pool !== undefined && `pool ${pool}`,
    trunks !== undefined && `trunks ${trunks.join(' ')}`,
    key !== undefined && 'routing key',
    received !== undefined && `URI ${shownUri(message.requestUri)}`,
    headersText(headerNames),
  ]);
}

function headersText(names: readonly string[]): string | false {
  return names.length > 0 && `headers ${names.join(' ')}`;
}

function listed(parts: readonly (string | false)[]): string {
  return clipped(parts.filter((part) => part !== false).join(', ')) || 'passed';
}
