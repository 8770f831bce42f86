import { Edits, messageOf, type SipMessage } from '../../../protocol/sip/index.ts';

/**
 * Removes Retry-After from a 503. The receiver would apply it to its next hop, which is the whole cluster, although
 * only one server is unavailable (RFC 3261 section 16.7 step 6). A 503 without Retry-After affects only its own request
 * (section 21.5.4). The response to a REGISTER keeps the header, because phones need it to spread their retries.
 */
export function withoutRetryAfter(response: SipMessage): SipMessage {
  if (response.status !== 503 || response.cseqMethod === 'REGISTER') return response;
  if (response.header('retry-after') === undefined) return response;
  const edits = new Edits(response);
  for (let line = 0; line < response.lineCount; line++) {
    const name = response.text.slice(response.lineStart(line), response.valueStart(line));
    if (/^retry-after\s*:/i.test(name))
      edits.remove(response.lineStart(line), response.lineEnd(line));
  }
  return messageOf(edits.toBuffer());
}
