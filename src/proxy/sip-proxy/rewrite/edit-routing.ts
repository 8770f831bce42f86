import {
  HeaderId,
  type Edits,
  type RouteValue,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Recognised } from '../recognise.ts';

/** Removes our Routes from a request, and changes its Request-URI next to a strict router (RFC 3261 section 16.4). */
export function editRouting(edits: Edits, message: SipMessage, recognised: Recognised): void {
  if (recognised.requestUri !== undefined) {
    edits.replace(message.uriStart, message.uriEnd, recognised.requestUri);
  }
  removeRoutes(edits, message, recognised);
  if (recognised.appendedRoute !== undefined) {
    const last = lastRouteLine(message);
    edits.insert(message.lineEnd(last), `Route: <${recognised.appendedRoute}>\r\n`);
  }
}

function lastRouteLine(message: SipMessage): number {
  let last = message.line(HeaderId.route);
  for (let next = last; next >= 0; next = message.line(HeaderId.route, next + 1)) last = next;
  return last;
}

/** Removes Route values with their commas, or the whole header line if none of its values remains. */
function removeRoutes(edits: Edits, message: SipMessage, { removed }: Recognised): void {
  // The Route values to remove are out of message order only after a strict router, where the last Route is listed
  // first.
  const inOrder = isAscending(removed) ? removed : removed.toSorted((a, b) => a.start - b.start);
  for (let from = 0; from < inOrder.length;) {
    const { line } = inOrder[from]!;
    const gone = [inOrder[from++]!];
    while (from < inOrder.length && inOrder[from]!.line === line) gone.push(inOrder[from++]!);
    removeFromLine(edits, message, line, gone);
  }
}

function isAscending(values: readonly RouteValue[]): boolean {
  return values.every(({ start }, index) => index === 0 || values[index - 1]!.start < start);
}

function removeFromLine(
  edits: Edits,
  message: SipMessage,
  line: number,
  gone: readonly RouteValue[],
): void {
  const isWhole =
    gone[0]!.start === message.valueStart(line) &&
    gone.at(-1)!.nextStart === undefined &&
    isContiguous(gone);
  if (isWhole) return edits.remove(message.lineStart(line), message.lineEnd(line));
  for (const value of gone) {
    // Remove the comma after the value or, at the end of the line, the comma before it.
    if (value.nextStart !== undefined) edits.remove(value.start, value.nextStart);
    else edits.remove(value.start - 1, value.end);
  }
}

function isContiguous(values: readonly RouteValue[]): boolean {
  return values.every(
    (value, index) => index === 0 || values[index - 1]!.nextStart === value.start,
  );
}
