import { own } from '../../base/own-text.ts';
import { sdpOf } from '../../proxy/media/sdp-body.ts';
import { moduleFlow } from '../../proxy/sip-proxy/module-flow.ts';
import { readUnverified } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import {
  decimal,
  headerParameter,
  parameterTexts,
  parseNameAddress,
  readRouteUri,
  tagOf,
  viaParameter,
  type Edits,
  type HeaderId,
  type SipMessage,
  type Via,
} from '../../protocol/sip/index.ts';
import { recoveryLimits } from './limits.ts';
import type { Facts, Field, Side } from './saved-calls.ts';

/* Reads and changes the parts of a message that several files of this folder need. */

/** The host in the Via of the requests that a peer sends in the name of one side. It is never resolved. */
export const standInHosts = {
  server: 'server.recovery.invalid',
  party: 'party.recovery.invalid',
} as const;

/** Q.850 cause 41 is "temporary failure". Carriers copy it into their call records (RFC 3326). */
export const lossReason: Field = ['Reason', 'Q.850;cause=41;text="Server lost"'];

/** Q.850 cause 16 is "normal call clearing", so no carrier counts the call as failed. */
export const durationReason: Field = [
  'Reason',
  'Q.850;cause=16;text="Maximum call duration reached"',
];

/** Whether a request is a peer's BYE for a call that has reached its `callDurationMs`. */
export function isAtLimit(request: SipMessage): boolean {
  return standInOf(request.topVia) !== undefined && request.header('reason') === durationReason[1];
}

export const otherSide = { server: 'party', party: 'server' } as const;

export function standInOf(via: Via | undefined): Side | undefined {
  if (via?.host === standInHosts.server) return 'server';
  return via?.host === standInHosts.party ? 'party' : undefined;
}

/** Whether a message with our Via on top belongs to a peer's own request. A client could copy the host, but not the flow. */
export function isOfStandIn({ topVia, secondVia }: SipMessage): boolean {
  return standInOf(secondVia) !== undefined && readUnverified(topVia!).flow === moduleFlow;
}

/** The methods that carry offers and answers (RFC 6337 section 2.2). */
const negotiating: ReadonlySet<string> = new Set(['INVITE', 'ACK', 'PRACK', 'UPDATE']);

/** Returns the offer or the answer in a message. */
export function negotiatedSdp(message: SipMessage): string | undefined {
  return negotiating.has(message.cseqMethod) && message.status < 300 ? sdpOf(message) : undefined;
}

/** Returns an SDP as it is saved. */
export function savedSdp(sdp: string): string {
  return sdp.length > recoveryLimits.sdpBytesMax ? '' : sdp;
}

export function contactOf(message: SipMessage): string | undefined {
  const contact = message.header('contact') ?? '';
  const isUsable = /^sips?:\S+$/iu.test(uriIn(contact));
  return isUsable && contact.length <= recoveryLimits.dialogBytesMax ? own(contact) : undefined;
}

/** Returns one of our Routes with another flow token, if it has the token of the first one. */
export function withFlow(route: string, first: string, flow: string | undefined): string {
  const former = readRouteUri(first)?.user ?? '';
  if (flow === undefined || former === '') return route;
  return route.replace(`:${former}@`, () => `:${flow}@`);
}

export function uriIn(address: string): string {
  return parseNameAddress(address)?.uri ?? '';
}

/** Reads the session timer that a 2xx has set (RFC 4028 section 7.2). */
export function timerOf(response: SipMessage, responder: Side): Facts['timer'] {
  const value = response.header('session-expires') ?? '';
  const seconds = Number.parseInt(value, 10);
  const role = headerParameter(value, 'refresher')?.toLowerCase();
  const refresher = role === 'uas' ? responder : otherSide[responder];
  return seconds > 0 ? { seconds, refresher } : null;
}

/** Replaces or removes a parameter. The last one with its name is not inside a URI, if the header has one of its own. */
export function withParameter(text: string, name: string, value?: string): string {
  const parts = parameterTexts(text).map((part) => part.trimEnd());
  const at = parts.findLastIndex((part) => part.split('=')[0]!.trim().toLowerCase() === name);
  if (at < 0) return text;
  return parts.toSpliced(at, 1, ...(value === undefined ? [] : [`${name}=${value}`])).join(';');
}

/** Returns a From or To value with another tag, or without one. */
export function withTag(address: string, tag?: string): string {
  return tagOf(address) === undefined ? address : withParameter(address, 'tag', tag);
}

export function setTag(edits: Edits, message: SipMessage, id: HeaderId, tag: string): void {
  const line = message.line(id);
  if (line >= 0)
    edits.replace(
      message.valueStart(line),
      message.valueEnd(line),
      withTag(message.first(id), tag),
    );
}

/** Returns the sender's CSeq number, which the top Via of a translated request keeps for the responses. */
export function writtenSequence({ topVia }: SipMessage): number | undefined {
  const sequence = decimal(viaParameter(topVia?.parameters ?? '', 'rv') ?? '', 10);
  return sequence < 0 ? undefined : sequence;
}
