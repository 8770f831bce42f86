/** Converts between the messages of `sailring/testing` and those of the simulated user agent. */
import type { Content } from '../sessions/module/interface.ts';
import type { ResponseParts, SipMessage } from '../protocol/sip/index.ts';
import { withDefaults, type Field } from './header-line.ts';
import type { PhoneResponse, ReceivedResponse } from './interface.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The time to wait for a response, which exceeds the timeout of every non-INVITE transaction. */
export const responseMsMax = 60_000;

/** The result of a request that timed out. */
export const timeoutResponse: ReceivedResponse = {
  status: 408,
  reason: 'Request Timeout',
  header: () => undefined,
  headers: () => [],
  body: Buffer.alloc(0),
};

/** The methods whose bodies are SDP by default. */
const offerMethods = new Set(['INVITE', 'UPDATE', 'PRACK']);

/** Returns the headers and body of a message, with a Content-Type if it has a body. */
export function requestContent(
  method: string,
  { headers = [], body }: Content,
): { readonly headers: readonly Field[]; readonly body?: Buffer } {
  if (body === undefined) return { headers };
  const type = offerMethods.has(method) ? 'application/sdp' : 'text/plain';
  const defaults: Field[] = body.length === 0 ? [] : [['Content-Type', type]];
  return { headers: withDefaults(defaults, headers), body: Buffer.from(body) };
}

export function responseParts(method: string, response: PhoneResponse): ResponseParts {
  const { status, reason, toTag } = response;
  return {
    status,
    ...(reason === undefined ? {} : { reason }),
    ...(toTag === undefined ? {} : { toTag }),
    ...requestContent(method, response),
  };
}

export function headerLines(headers: readonly Field[]): string[] {
  return headers.map(([name, value]) => `${name}: ${value}`);
}

export function receivedResponse(message: SipMessage): ReceivedResponse {
  const statusLine = message.bytes.toString('utf8', 0, message.headersStart).trim();
  return {
    status: message.status,
    reason: statusLine.split(' ').slice(2).join(' '),
    header: (name) => message.header(name),
    headers: (name) => message.headers(name),
    body: message.body,
  };
}

/** Sends a request with `send`, and advances time until its final response or its timeout. */
export async function finalResponse(
  time: VirtualTime,
  send: (answered: (response?: SipMessage) => void) => void,
): Promise<ReceivedResponse> {
  let result: ReceivedResponse | undefined;
  send((response) => {
    result ??= response === undefined ? timeoutResponse : receivedResponse(response);
  });
  await time.until(() => result !== undefined, responseMsMax);
  return result ?? timeoutResponse;
}
