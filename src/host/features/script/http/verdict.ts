import {
  decisionText,
  responseText,
} from '../../../../observability/diagnostics/script-decision.ts';
import { shownPath } from '../../../../observability/diagnostics/trace/http-trace-buffer.ts';
import {
  hopByHopNames,
  linesOf,
  plainName,
  type ReceivedRequest,
} from '../../../../protocol/http/index.ts';
import { httpLimits } from '../../../../protocol/http/limits.ts';
import { textResponse } from '../../../../proxy/http-proxy/exchange/error-response.ts';
import { normalPath } from '../../../../proxy/http-proxy/request-path.ts';
import type { StageVerdict } from '../../../../proxy/http-proxy/stage.ts';
import {
  demand,
  demandOnly,
  headerEditsOf,
  isLine,
  membersOf,
  placementOf,
  type HeaderEdits,
} from '../decision.ts';
import { scriptLimits } from '../limits.ts';
import type { RedactPath } from './shown-request.ts';

type Members = Readonly<Record<string, unknown>>;

export const unchanged: StageVerdict = { kind: 'unchanged', summary: 'passed' };
export const ambiguous: StageVerdict = { kind: 'denied', reason: 'path', summary: 'not run' };

/** The peer reads or writes these request headers itself. */
const ofPeer =
  /^(?:host|expect|max-forwards|via|forwarded|x-forwarded-(?:for|proto|scheme|ssl|host|port)|x-real-ip|client-cert(?:-chain)?|proxy)$/u;

/** A response with one of these statuses has no content (RFC 9110 sections 15.3.5, 15.3.6 and 15.4.5). */
const bareStatuses: ReadonlySet<number> = new Set([204, 205, 304]);

function isReserved(name: string): boolean {
  return hopByHopNames.has(name) || name === 'trailer' || name.startsWith('proxy-');
}

function isReservedInRequest(name: string): boolean {
  return isReserved(name) || ofPeer.test(name);
}

/** Checks what the script has returned for a request. It throws `InvalidDecision`. */
export function verdictOf(
  decision: unknown,
  request: ReceivedRequest,
  redact: RedactPath,
): StageVerdict {
  if (decision === undefined) return unchanged;
  const members = membersOf(decision, 'the decision');
  return 'status' in members ? responseOf(members) : changesOf(members, request, redact);
}

function responseOf(members: Members): StageVerdict {
  demandOnly(members, ['status', 'headers', 'body']);
  const { status, headers, body = '' } = members;
  const { httpBodyBytesMax } = scriptLimits;
  demand(
    typeof status === 'number' && /^[2-5]\d\d$/u.test(String(status)),
    'status is not a number from 200 to 599',
  );
  demand(typeof body === 'string', 'body is not a text');
  demand(body === '' || !bareStatuses.has(status), `a response with ${status} cannot have a body`);
  demand(
    Buffer.byteLength(body) <= httpBodyBytesMax,
    `body has more than ${httpBodyBytesMax} bytes`,
  );
  const edits = headerEditsOf(headers, isReserved);
  const response = textResponse(status, body, textOf(edits));
  return {
    kind: 'response',
    response,
    cause: 'script',
    summary: responseText(status, edits.lines),
  };
}

function changesOf(members: Members, request: ReceivedRequest, redact: RedactPath): StageVerdict {
  demandOnly(members, ['target', 'headers', 'pool', 'key']);
  const edits = headerEditsOf(members['headers'], isReservedInRequest);
  const names = edits.removed.map(plainName);
  const headerNames = new Set(names.filter((name) => !name.endsWith('*')));
  const families = names.filter((name) => name.endsWith('*')).map((name) => name.slice(0, -1));
  const isRemoved = (name: string): boolean =>
    headerNames.has(name) ||
    (families.some((family) => name.startsWith(family)) && !isReservedInRequest(name));
  const kept =
    names.length === 0
      ? request.headers
      : request.headers.filtered((lower) => !isRemoved(plainName(lower)));
  const headers = kept.followedBy(textOf(edits));
  const decided = { ...placementOf(members), headerNames };
  const { target: given = request.target } = members;
  const target = given === request.target ? request.target : targetOf(given);
  const path = target === request.target ? undefined : shownPath(target, redact);
  const summary = decisionText({ ...decided, path, headerNames: edits.removed });
  // A client's text in the new target must not lead out of the path that the script has put before it.
  if (path !== undefined && normalPath(target) === undefined) return { ...ambiguous, summary };
  return { kind: 'changes', request: { ...request, target, headers }, decided, summary };
}

/** Escapes spaces and the characters outside ASCII, because `path` and `parameter` return them decoded. */
function targetOf(value: unknown): string {
  demand(
    isLine(value) && /^\/[^#\t]*$/u.test(value) && value.isWellFormed(),
    'target must begin with a slash, and have neither # nor a control character',
  );
  const target = value.replace(/[^!-~]/gu, encodeURIComponent);
  const { targetBytesMax } = httpLimits;
  demand(target.length <= targetBytesMax, `target has more than ${targetBytesMax} bytes`);
  return target;
}

/** White space around a value is no part of it, and HTTP/2 forbids it (RFC 9113 section 8.2.1). */
function textOf({ lines }: HeaderEdits): string {
  const text = lines.map(([name, value]) => linesOf({ [name]: value.trim() })).join('');
  const { httpHeaderBytesMax } = scriptLimits;
  demand(text.length <= httpHeaderBytesMax, `headers has more than ${httpHeaderBytesMax} bytes`);
  return text;
}
