import { latin1Text } from '../../../base/latin1-text.ts';
import { HeaderId, type ResponseParts, type SipMessage } from '../../../protocol/sip/index.ts';

/** The request headers that are needed to rebuild a response to an INVITE. */
const copied: ReadonlySet<number> = new Set([
  HeaderId.via,
  HeaderId.recordRoute,
  HeaderId.from,
  HeaderId.to,
  HeaderId.callId,
  HeaderId.cseq,
]);

/**
 * An INVITE and its 2xx, stored until the ACK arrives so that a new primary can continue to retransmit the 2xx (RFC
 * 3261 section 13.3.1.4). A caller that has received a provisional response does not retransmit the INVITE.
 */
interface StoredAnswer {
  /** The INVITE, reduced to the request line and the headers that its response needs. */
  readonly invite: Buffer;
  readonly response: ResponseParts;
  /** Whether the 2xx had to wait for a commit; see `receipts.ts`. */
  readonly lacksReceipt: boolean;
}

/** Serialises an INVITE and its 2xx as a session entry. */
export function writeAnswer(
  invite: SipMessage,
  response: ResponseParts,
  lacksReceipt: boolean,
): string {
  const { text, lineCount } = invite;
  let head = text.slice(0, invite.lineStart(0));
  for (let line = 0; line < lineCount; line++) {
    if (copied.has(invite.idOfLine(line))) {
      head += text.slice(invite.lineStart(line), invite.lineEnd(line));
    }
  }
  const body = response.body === undefined ? '' : latin1Text(response.body);
  return JSON.stringify([head, { ...response, body }, ...(lacksReceipt ? [true] : [])]);
}

export function readAnswer(text: string): StoredAnswer {
  const [head, response, lacksReceipt = false] = JSON.parse(text) as [
    string,
    ResponseParts & { readonly body: string },
    true?,
  ];
  return {
    lacksReceipt,
    invite: Buffer.from(`${head}Content-Length: 0\r\n\r\n`, 'latin1'),
    response: { ...response, body: Buffer.from(response.body, 'latin1') },
  };
}
