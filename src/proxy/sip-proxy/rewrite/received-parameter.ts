import { parameterTexts, type Edits, type Via } from '../../../protocol/sip/index.ts';
import type { Arrival } from '../arrival.ts';
import { withoutBrackets } from '../flows/client-address.ts';

/**
 * Sets `received` and `rport` in the client's Via (RFC 3261 section 18.2.1, RFC 3581 section 4). A `received` that the
 * client wrote itself is removed, so that it cannot redirect responses.
 */
export function recordSource(edits: Edits, via: Via, arrival: Arrival): void {
  const isRportEmpty = via.rport === '' && via.rportNameEnd < 0;
  if (via.received !== undefined || isRportEmpty) {
    edits.replace(via.parametersStart, via.end, withReceived(via.parameters, arrival));
    return;
  }
  const isRportBare = via.rportNameEnd >= 0;
  if (isRportBare) edits.insert(via.rportNameEnd, `=${arrival.port}`);
  if (isRportBare || withoutBrackets(via.host) !== arrival.address) {
    // Some clients end their Via with a semicolon.
    const semicolon = /;\s*$/.test(via.parameters) ? '' : ';';
    edits.insert(via.end, `${semicolon}received=${arrival.address}`);
  }
}

function withReceived(parameters: string, arrival: Arrival): string {
  const kept = parameterTexts(parameters)
    .filter((parameter) => !/^\s*received\s*(=|$)/i.test(parameter))
    .map((parameter) =>
      /^\s*rport\s*=?\s*$/i.test(parameter) ? `rport=${arrival.port}` : parameter,
    );
  return `${kept.join(';').replace(/[;\s]+$/, '')};received=${arrival.address}`;
}
