import {
  HeaderId,
  isHeaderNamed,
  type Edits,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipStage, Verdict } from '../stage.ts';

/*
 * Trusted headers state what only the ingress peer can know about a request: its source address, its trunk and the
 * client's TLS certificate. Servers authorise calls by them, so the peer removes every copy that it did not write. An
 * incoming copy could be forged, and an outgoing copy would disclose one client to another (compare RFC 3325 section 5).
 * FreeSWITCH passes only headers that start with `X-` or `P-` to its dialplan.
 */

/** The header that gives servers and rules the name of the trunk from which a request has come. */
export const trunkHeader = 'X-Sailring-Trunk';

/** The header that marks the INVITE with which a peer offers a lost call again. That INVITE does not pass this stage. */
export const recoveredHeader = 'X-Sailring-Recovered';

/** The header with which a server sets a resume point. A server might relay a client's copy into its other leg. */
export const resumeHeader = 'X-Sailring-Resume';

/** The header in which a module's bridge repeats a From that it has only copied from an untrusted caller. */
export const unverifiedHeader = 'X-Sailring-Unverified';

/** Returns whether nobody has vouched for the From of a request. A server that changes From makes it its own. */
export function hasUnverifiedFrom(message: SipMessage): boolean {
  return message.first(HeaderId.unverified) === message.first(HeaderId.from);
}

const resumeEvent = /^sailring\s*(?:;|$)/iu;

/** RFC 6665 section 4.1.3 gives this response to a NOTIFY with an unknown event package. */
const notFromServer: Verdict = {
  kind: 'answer',
  answer: { status: 489, reason: 'Bad Event', cause: 'bad-resume-point' },
};

/** Whether a request sets a resume point, which may be its header or its body. */
export function isResumeNotify(message: SipMessage): boolean {
  if (message.method !== 'NOTIFY' || message.toTag === undefined) return false;
  return message.headers('event').some((it) => resumeEvent.test(it));
}

/** Writes the headers for the client certificate and the trunk. It runs even if neither is configured. */
export const trustedHeaderStage: SipStage = {
  name: 'trusted-headers',
  // A proxy server would pass a client's NOTIFY on, and so make it its own.
  request: (request) =>
    request.sender === undefined && isResumeNotify(request.message) ? notFromServer : request,
  edit: (edits, { message, arrival, sender, trunk, rejectionWithoutDialog }, outside) => {
    const certificate = outside ? undefined : arrival.clientCertificate;
    if (certificate !== undefined || message.line(HeaderId.clientCertificate) >= 0)
      setHeader(edits, message, 'X-Client-Certificate', certificate);
    const name = outside || rejectionWithoutDialog ? undefined : trunk?.name;
    if (name !== undefined || message.line(HeaderId.trunk) >= 0)
      setHeader(edits, message, trunkHeader, name);
    removeHeader(edits, message, HeaderId.recovered, recoveredHeader);
    removeHeader(edits, message, HeaderId.resume, resumeHeader);
    if (outside || sender === undefined)
      removeHeader(edits, message, HeaderId.unverified, unverifiedHeader);
  },
};

function removeHeader(edits: Edits, message: SipMessage, id: HeaderId, name: string): void {
  if (message.line(id) >= 0) setHeader(edits, message, name, undefined);
}

/**
 * Writes `sip.sourceHeader`. A request from one server to another gets none. Keeping the sender's copy would extend a
 * carrier's privileges to a call that the server made, and the server's own address is usually just loopback.
 */
export function sourceHeaderStage({ config }: PipelineOptions): SipStage | undefined {
  const { sourceHeader } = config.sip;
  if (sourceHeader === undefined) return undefined;
  return {
    name: 'source-header',
    edit: (edits, { message, arrival, sender }, outside) => {
      const isIncoming = outside === undefined && sender === undefined;
      setHeader(edits, message, sourceHeader, isIncoming ? arrival.address : undefined);
    },
  };
}

/** Removes every spelling of a header, and appends one line with the given value unless that is undefined. */
export function setHeader(
  edits: Edits,
  message: SipMessage,
  name: string,
  value: string | undefined,
): void {
  for (let line = 0; line < message.lineCount; line++) {
    const start = message.lineStart(line);
    if (isHeaderNamed(message.text, start, name)) edits.remove(start, message.lineEnd(line));
  }
  if (value !== undefined) edits.insert(message.bodyStart - 2, `${name}: ${value}\r\n`);
}
