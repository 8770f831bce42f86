import { lenientText } from '../../base/file-text.ts';
import type { HttpSubject, SipSubject } from '../../protocol/dcr/index.ts';
import { parseRequestHead, type ReceivedRequest } from '../../protocol/http/index.ts';
import { savedRequest } from '../../observability/diagnostics/explain/index.ts';
import { httpSubject, sipSubject } from '../../cluster/routing/rule-subjects.ts';
import { parseSipMessage, tagOf, type SipMessage } from '../../protocol/sip/index.ts';

/** A request that was read from a file, in the form that rules evaluate. */
export type ExplainedRequest =
  | {
      readonly kind: 'sip';
      readonly subject: SipSubject;
      readonly callId: string;
      /**
       * Whether the request has a To tag. Peers route such a request by its stamp, and by the rules only if it has
       * none.
       */
      readonly isInDialog: boolean;
      /** Absent for a request that has been rebuilt from recorded traffic. */
      readonly message?: SipMessage;
    }
  | {
      readonly kind: 'http';
      readonly subject: HttpSubject;
      /** Absent for a request that has been rebuilt from recorded traffic. */
      readonly head?: ReceivedRequest;
    };

export type ReadRequest =
  | { readonly ok: true; readonly request: ExplainedRequest }
  | { readonly ok: false; readonly fault: string };

/** What the user has stated about the arrival of a request. */
type Stated = Pick<SipSubject, 'clientHost' | 'listener'>;

/**
 * Parses a SIP or HTTP request from a file, log or capture (see {@link savedRequest}). A request is SIP if its first
 * line contains `SIP/2.0`.
 */
export function readRequest(bytes: Buffer, stated: Stated = {}): ReadRequest {
  const saved = savedRequest(lenientText(bytes));
  if (typeof saved === 'string') return { ok: false, fault: saved };
  // If the text contains no request line, the parser's error describes it best.
  const message = saved?.bytes ?? repairHead(bytes);
  const [firstLine = ''] = message.toString('latin1').split('\r\n', 1);
  return firstLine.includes('SIP/2.0') ? readSip(message, stated) : readHttp(message, stated);
}

/** Returns the method and target of a request. */
export function titleOf({ subject }: ExplainedRequest): string {
  return `${subject.method} ${'target' in subject ? subject.target : subject.requestUri}`;
}

function readSip(bytes: Buffer, { clientHost, listener }: Stated): ReadRequest {
  const parsed = parseSipMessage(bytes);
  if (!parsed.ok) return { ok: false, fault: `cannot parse the SIP message: ${parsed.fault}` };
  const { message } = parsed;
  if (!message.isRequest)
    return { ok: false, fault: 'a response has no routing key; expected a request' };
  return {
    ok: true,
    request: {
      kind: 'sip',
      subject: sipSubject(message, clientHost, listener),
      callId: message.header('Call-ID') ?? '',
      isInDialog: tagOf(message.header('To') ?? '') !== undefined,
      message,
    },
  };
}

/** The causes of the parser's errors in requests that people type. */
const httpCauses: Readonly<Record<string, string>> = {
  HTTP_HOST_INVALID: ' (it needs one Host header, such as "Host: example.com")',
};

/** Such text may have been meant as SIP too, so this message names both protocols. */
const noRequestLine =
  'its first line is neither an address with a scheme nor a request line, such as "GET /page HTTP/1.1" or "INVITE sip:42@example.com SIP/2.0"';

function readHttp(bytes: Buffer, { clientHost, listener }: Stated): ReadRequest {
  const parsed = parseRequestHead(bytes);
  switch (parsed.kind) {
    case 'head': {
      const subject = httpSubject(parsed.head, () => clientHost, listener);
      return { ok: true, request: { kind: 'http', subject, head: parsed.head } };
    }
    case 'more':
      return { ok: false, fault: 'the HTTP headers are incomplete' };
    default:
      if (parsed.code === 'HTTP_START_LINE_INVALID') return { ok: false, fault: noRequestLine };
      return {
        ok: false,
        fault: `cannot parse the HTTP request: ${parsed.code}${httpCauses[parsed.code] ?? ''}`,
      };
  }
}

function repairHead(bytes: Buffer): Buffer {
  const text = bytes.toString('latin1').replace(/^[\r\n]+/, '');
  const end = /\r?\n\r?\n/.exec(text);
  const head = end === null ? text.replace(/(?:\r?\n)+$/, '') : text.slice(0, end.index);
  const body = end === null ? '' : text.slice(end.index + end[0].length);
  return Buffer.from(`${head.replace(/\r?\n/g, '\r\n')}\r\n\r\n${body}`, 'latin1');
}
