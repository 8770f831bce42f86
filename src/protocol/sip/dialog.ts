import { hash } from 'node:crypto';
import type { SipMessage } from './message.ts';
import type { RequestParts } from './request.ts';
import { readRouteUri } from './route-uri.ts';
import { parseNameAddress, parseUri } from './uri.ts';

/** The state of one end of a dialog (RFC 3261 section 12). It is plain data, so it can be replicated as JSON. */
export interface DialogState {
  readonly callId: string;
  readonly localTag: string;
  /** The remote tag, which is empty if an RFC 2543 client sent none. */
  readonly remoteTag: string;
  /** The From value of outgoing requests, including the tag. */
  readonly local: string;
  /** The To value of outgoing requests, including the tag. */
  readonly remote: string;
  /** The remote target: the URI in the remote party's Contact. */
  readonly target: string;
  /** The route set: the Route values of outgoing requests, in order. */
  readonly routes: readonly string[];
  /** The CSeq number of the last request sent, or 0 before the first. */
  readonly sequence: number;
  /** The CSeq number of the last request received, or -1 before the first. */
  readonly remoteSequence: number;
}

/**
 * Creates the UAS dialog state from a request (RFC 3261 section 12.1.1).
 *
 * @param localTag the To tag of the response; a To tag in the request takes precedence
 * @returns undefined if the request has no usable Contact
 */
export function dialogOfRequest(request: SipMessage, localTag: string): DialogState | undefined {
  const target = targetOf(request);
  if (target === undefined) return undefined;
  const to = request.header('To') ?? '';
  return {
    callId: callIdOf(request),
    localTag: request.toTag ?? localTag,
    remoteTag: request.fromTag ?? '',
    local: request.toTag === undefined ? `${to};tag=${localTag}` : to,
    remote: request.header('From') ?? '',
    target,
    routes: request.headers('Record-Route'),
    sequence: 0,
    remoteSequence: request.cseqNumber,
  };
}

/**
 * Creates the UAC dialog state from a response (RFC 3261 section 12.1.2). Call it again for the 2xx even if an early
 * dialog exists, because the route set must come from the 2xx (section 13.2.2.4).
 *
 * @param sequence the CSeq number of the last request sent in the dialog: the INVITE or a later PRACK
 * @returns undefined if the response has no usable Contact
 */
export function dialogOfResponse(response: SipMessage, sequence: number): DialogState | undefined {
  const target = targetOf(response);
  if (target === undefined) return undefined;
  return {
    callId: callIdOf(response),
    localTag: response.fromTag ?? '',
    remoteTag: response.toTag ?? '',
    local: response.header('From') ?? '',
    remote: response.header('To') ?? '',
    target,
    routes: response.headers('Record-Route').reverse(),
    sequence,
    remoteSequence: -1,
  };
}

/** Returns a short ID for one end of a dialog: 22 base64url characters, identical on every host. */
export function dialogName(callId: string, localTag: string, remoteTag: string): string {
  return hash('sha256', [callId, localTag, remoteTag].join('\n'), 'base64url').slice(0, 22);
}

/** Returns the ID of the local dialog to which an incoming request belongs. */
export function dialogNameOf(request: SipMessage): string {
  return dialogName(callIdOf(request), request.toTag ?? '', request.fromTag ?? '');
}

/**
 * Checks that an in-dialog request is not older than the last one received; if it is, the response is 500 (RFC 3261
 * section 12.2.2). CSeq gaps are allowed. ACK and CANCEL always pass, because they reuse the CSeq number of their
 * INVITE, which later requests may have exceeded.
 */
export function isInOrder(dialog: DialogState, request: SipMessage): boolean {
  const { method, cseqNumber } = request;
  return method === 'ACK' || method === 'CANCEL' || cseqNumber >= dialog.remoteSequence;
}

/** Returns the dialog updated with the CSeq number and any target refresh of an in-order request. */
export function afterRequest(dialog: DialogState, request: SipMessage): DialogState {
  const remoteSequence = Math.max(dialog.remoteSequence, request.cseqNumber);
  return { ...refreshed(dialog, request, request.method), remoteSequence };
}

/**
 * Returns the dialog after a response to an in-dialog request. A 2xx may refresh the target, but never the route set
 * (RFC 3261 section 12.2.1.2).
 */
export function afterResponse(dialog: DialogState, response: SipMessage): DialogState {
  const isSuccess = response.status >= 200 && response.status < 300;
  return isSuccess ? refreshed(dialog, response, response.cseqMethod) : dialog;
}

/**
 * Returns the next in-dialog request, without branch and sent-by, and the updated dialog. An ACK reuses the CSeq number
 * of the last request. If other requests followed the INVITE, pass `{ ...dialog, sequence }` with the INVITE's number.
 */
export function requestIn(
  dialog: DialogState,
  method: string,
): { readonly parts: Omit<RequestParts, 'sentBy' | 'branch'>; readonly dialog: DialogState } {
  const { local: from, remote: to, callId } = dialog;
  const sequence = method === 'ACK' ? dialog.sequence : dialog.sequence + 1;
  return {
    parts: { method, ...routingOf(dialog), from, to, callId, sequence },
    dialog: { ...dialog, sequence },
  };
}

/**
 * Computes the Request-URI and Route values. If the first hop is a strict router, its URI becomes the Request-URI and
 * the remote target becomes the last Route (RFC 3261 section 12.2.1.1).
 */
function routingOf({ target, routes }: DialogState): Pick<RequestParts, 'uri' | 'routes'> {
  const first = readRouteUri(routes[0] ?? '');
  if (first === undefined || first.isLoose) return { uri: target, routes };
  return { uri: first.uri, routes: [...routes.slice(1), `<${target}>`] };
}

/** The methods of target refresh requests (RFC 3261 section 12.2, RFC 3311, RFC 6665). */
const refreshingMethods: ReadonlySet<string> = new Set(['INVITE', 'UPDATE', 'SUBSCRIBE', 'NOTIFY']);

function refreshed(dialog: DialogState, message: SipMessage, method: string): DialogState {
  const target = refreshingMethods.has(method) ? targetOf(message) : undefined;
  return target === undefined ? dialog : { ...dialog, target };
}

/** Returns the Contact URI, or undefined if it is missing or not valid as a Request-URI. */
function targetOf(message: SipMessage): string | undefined {
  const uri = parseNameAddress(message.header('Contact') ?? '')?.uri ?? '';
  return /^sips?:[^\s\p{Cc}]+$/iu.test(uri) && parseUri(uri) !== undefined ? uri : undefined;
}

/** Returns the Call-ID decoded as UTF-8, for use in outgoing requests. `SipMessage.callId` holds the raw bytes. */
function callIdOf(message: SipMessage): string {
  return message.header('Call-ID') ?? '';
}
