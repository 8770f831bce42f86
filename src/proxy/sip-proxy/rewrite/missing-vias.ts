import { Edits, HeaderId, parseSipMessage, type SipMessage } from '../../../protocol/sip/index.ts';
import { withSource } from '../local-response.ts';
import type { SipRequest } from '../request.ts';

/**
 * Completes a 100 Trying that has only our Via. FreeSWITCH omits the lower Vias, because a stateful proxy does not forward
 * that response (RFC 3261 section 16.7 step 5).
 */
export function withViasOf({ message, arrival }: SipRequest, trying: SipMessage): SipMessage {
  const request = withSource(message, arrival);
  let vias = '';
  for (let line = 0; line < request.lineCount; line++)
    if (request.idOfLine(line) === HeaderId.via)
      vias += request.text.slice(request.lineStart(line), request.lineEnd(line));
  const edits = new Edits(trying);
  edits.insert(trying.lineEnd(trying.line(HeaderId.via)), vias);
  const parsed = parseSipMessage(edits.toBuffer());
  return parsed.ok ? parsed.message : trying;
}
