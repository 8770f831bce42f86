import { HeaderId } from './header-names.ts';
import { endOfListValue, type SipMessage } from './message.ts';
import { readRouteUri, type RouteValue, type RouteWithUri } from './route-uri.ts';

/** Returns all values of a Route, Record-Route or Path header in order. */
export function routeValues(message: SipMessage, id: HeaderId): RouteValue[] {
  const values: RouteValue[] = [];
  for (let line = message.line(id); line >= 0; line = message.line(id, line + 1)) {
    const text = message.latin1(line);
    const offset = message.valueStart(line);
    for (let from = 0; from < text.length;) {
      const end = endOfListValue(text, from);
      const nextStart = end < text.length ? offset + end + 1 : undefined;
      values.push({
        text: text.slice(from, end).trim(),
        line,
        start: offset + from,
        end: offset + end,
        nextStart,
      });
      from = end + 1;
    }
  }
  return values;
}

/** Returns the values of the Route header in order, with their URIs. */
export function routesOf(message: SipMessage): readonly RouteWithUri[] {
  // Every member is named, so that V8 sees the same kind of object as from the scanner.
  return (
    message.scannedRoutes ??
    routeValues(message, HeaderId.route).map(({ text, line, start, end, nextStart }) => ({
      text,
      line,
      start,
      end,
      nextStart,
      uri: readRouteUri(text),
    }))
  );
}
