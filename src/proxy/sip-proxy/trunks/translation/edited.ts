import { parseSipMessage, type Edits, type SipMessage } from '../../../../protocol/sip/index.ts';

/** Applies edits, unless they would take the message beyond the parser's limits. */
export function edited(message: SipMessage, edits: Edits): SipMessage {
  const parsed = edits.isEmpty ? undefined : parseSipMessage(edits.toBuffer());
  return parsed?.ok === true ? parsed.message : message;
}
