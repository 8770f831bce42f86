import type { RequestItem } from './rules.ts';
import type { HttpSubject } from './subject.ts';

/* Tells the parts of a request that name a routing key from those that any request of its client has. */

/** Matches the headers that browsers and proxies add to all requests, whatever a request is about. */
const ambientHeader =
  /^header (?::method|host|cookie|authorization|origin|referer|user-agent|accept-language|forwarded|(?:sec|cf|x-forwarded|x-auth-request)-.*|x-real-ip|true-client-ip|x-request-id|remote-user)$/;

/** Whether a client names a routing key by an item. A rule on any other item is a fallback for all its requests. */
export function namesKey(item: RequestItem): boolean {
  return !item.startsWith('cookie ') && !ambientHeader.test(item);
}

/** A path that no rule names. If a rule has the same value for it, the rule does not depend on the path. */
export const unnamedPath = '/~-/-~';

/** Returns a request with another target. Its `parameter` stays that of the original one. */
export function withTarget(subject: HttpSubject, target: string): HttpSubject {
  return {
    target,
    method: subject.method,
    clientHost: subject.clientHost,
    listener: subject.listener,
    header: (name) => subject.header(name),
    headers: (name) => subject.headers(name),
    parameter: (name) => subject.parameter(name),
    cookie: (name) => subject.cookie(name),
  };
}
