import { z } from 'zod';
import { httpAlgorithms } from '../../../base/algorithm.ts';
import { repeats, valueError, type ConfigError } from '../problem.ts';
import { dayMs, absolutePath, milliseconds, pattern, poolName, type Parsed } from '../values.ts';
import { access } from './http-access.ts';
import { headerChanges, headerErrors } from './http-headers.ts';

/* The settings of one web application, which a context root or a pool selects. */

const pathPrefix = z
  .string()
  .max(1_024)
  .regex(
    /^\/(?!\/)[\w.~%!&'+,=:@/-]*$/u,
    'is not a path prefix; write for example / or /app, without patterns or a query, and percent-encode other characters',
  );

export const hashBalanceFactor = (description: string) =>
  z
    .exactOptional(
      z
        .number()
        .refine(
          (factor) => factor === 0 || (factor >= 1 && factor <= 99),
          "is not a factor from 1 to 99; write 1.25 for HAProxy's 125, or 0 to turn it off",
        ),
    )
    .describe(description);

const rootTimeout = (description: string) =>
  z.exactOptional(milliseconds(0, 7 * dayMs)).describe(`${description} 0 means no limit.`);

const rootTimeouts = z.strictObject({
  responseMs: rootTimeout('Time allowed from the end of the request to the response headers.'),
  bodyMs: rootTimeout('Time allowed between two chunks of the request body or the response body.'),
  tunnelIdleMs: rootTimeout('Idle timeout of a tunnel, such as a WebSocket.'),
  requestMs: rootTimeout('Total time allowed for a request and its response.'),
});

export const contextRoots = z
  .array(
    z.strictObject({
      host: pattern(
        /^(?=.{1,254}$)(?:(?:\*\.)?[\w-]+(?:\.[\w-]+)*\.?|\[[\dA-Fa-f:.]+\])$/u,
        "is not a host name; write for example app.example.com or '*.example.com', in Punycode and without a scheme or port",
      )
        .exactOptional()
        .describe(
          'Name in the Host header, or `*.example.com` for all subdomains. Defaults to all hosts.',
        ),
      path: absolutePath
        .meta({ holds: 'path-prefix' })
        .describe('Prefix of the request path. The longest match wins.'),
      kind: z
        .enum(['web', 'converged'])
        .default('web')
        .describe(
          '`web` uses round robin with sticky sessions. `converged` applies the routing rules, so that HTTP and SIP with the same routing key reach the same instance.',
        ),
      pool: poolName
        .exactOptional()
        .describe('Pool that serves these requests. It takes precedence over the rules.'),
      redirect: pattern(
        /^(?:https?:\/\/[\w.:[\]-]+(?=\/|$)|(?=\/(?!\/)))[\w.~%!&'+,=:@/-]*$/u,
        'is not a URL or a path; write for example https://example.com or /new, without variables or a query, because the rest of the request is appended',
      )
        .exactOptional()
        .describe(
          'URL or path to which these requests are redirected permanently. It replaces `path`, and the rest of the URL is kept.',
        ),
      redirectToSlash: z
        .boolean()
        .exactOptional()
        .describe('Redirects `/app` to `/app/`, so that relative links work.')
        .meta({ default: false }),
      prefer: z
        .enum(['key', 'cookie'])
        .exactOptional()
        .describe(
          'Selects which takes precedence when a request has a routing key and a cookie that was issued for another key. Defaults to `key`.',
        ),
      balance: z
        .exactOptional(z.enum(['round-robin', 'least-connections', 'client-address']))
        .describe(
          'Algorithm for requests without a session or routing key. `least-connections` selects the instance with the fewest open requests, WebSockets and event streams for its weight. `client-address` hashes the IPv4 address or IPv6 /64. Defaults to round robin; under `converged` with rules, to a hash of client address and port.',
        ),
      timeouts: z
        .exactOptional(rootTimeouts)
        .describe(
          'Timeouts for this path, which take precedence over `http.timeouts` and the timeouts of the server. Set the same values on all peers.',
        ),
      hashBalanceFactor: hashBalanceFactor(
        'Replaces `http.hashBalanceFactor` and that of the pool. 0 turns it off.',
      ),
      jsonKey: z
        .exactOptional(
          z
            .string()
            .max(256)
            .regex(
              /^(?!.*\.\d+(?:\.|$))(?:[^$.[\]][^.[\]]*(?:\.[^.[\]]+)*)?$/u,
              'is not a member name; write for example session_hash or messages.content, without "$." and array indexes',
            ),
        )
        .describe(
          'Member of a JSON request body whose value is the routing key. Write `user.id` for a nested member.',
        ),
      replacePrefix: z
        .exactOptional(pathPrefix)
        .describe(
          'Prefix that the backend receives instead of `path`. `/` strips it. `Location` and cookie paths are changed back.',
        ),
      requestHeaders: z
        .exactOptional(headerChanges)
        .describe("Changes to the request headers, after the listener's."),
      responseHeaders: z
        .exactOptional(headerChanges)
        .describe("Changes to the response headers, after the listener's."),
      access: z
        .exactOptional(access)
        .describe("Access control for this path, in addition to the listener's."),
    }),
  )
  .max(256)
  .default([{ path: '/', kind: 'converged' }])
  .describe(
    'Routes by host and path prefix. A context root inherits `pool`, `hashBalanceFactor`, `jsonKey`, `replacePrefix`, `access` and the header changes from the enclosing one.',
  )
  .meta({ reloadable: true });

type ContextRoots = Parsed<typeof contextRoots>;

export function contextRootErrors(roots: ContextRoots): ConfigError[] {
  // Only the first of `/a` and `/a/` applies. Released versions accept both, but these settings must not be ignored.
  const isStrict = roots.some(
    (it) => (it.access ?? it.host ?? it.pool ?? it.redirect) !== undefined,
  );
  const repeated = repeats(
    roots.map(({ host = '', path }) => host.toLowerCase() + (isStrict ? asFolder(path) : path)),
  );
  return roots.flatMap((root, at) => {
    const { host = '', path, redirect, pool, replacePrefix } = root;
    const place = ['http', 'contextRoots', at];
    const errors = headerErrors(root, place);
    const add = (key: string, problem: string, remedy: string): number =>
      errors.push(
        valueError([...place, key], `the context root ${host}${path} ${problem}`, remedy),
      );
    if (repeated.includes(at)) add('path', 'is listed twice', 'remove the duplicate');
    if (redirect !== undefined && (pool ?? replacePrefix) !== undefined)
      add(
        'redirect',
        'both redirects and forwards its requests',
        'remove redirect, or else pool and replacePrefix',
      );
    if (redirectsToItself(root, roots))
      add(
        'redirect',
        'would redirect to itself for ever',
        "add a context root for the target, or use redirectToSlash or the listener's redirectToHttpsPort",
      );
    return errors;
  });
}

function redirectsToItself(
  { host, path, redirect }: ContextRoots[number],
  roots: ContextRoots,
): boolean {
  const own = host?.toLowerCase() ?? 'any.invalid';
  const url = redirect === undefined ? null : URL.parse(redirect, `http://${own}`);
  if (url === null) return false;
  const isOwnHost = own.startsWith('*') ? url.host.endsWith(own.slice(1)) : url.host === own;
  const covers = (prefix: string): boolean => asFolder(url.pathname).startsWith(asFolder(prefix));
  const isMoreSpecific = (it: ContextRoots[number]): boolean =>
    it.host === host
      ? it.path.length > path.length
      : it.host?.toLowerCase() === url.host &&
        (it.pool !== undefined || it.path.length >= path.length);
  return isOwnHost && covers(path) && !roots.some((it) => isMoreSpecific(it) && covers(it.path));
}

function asFolder(path: string): string {
  return path.replace(/\/*$/u, '/');
}

export const poolHttp = z
  .strictObject({
    algorithm: z
      .enum([...httpAlgorithms, 'client-address'])
      .exactOptional()
      .describe('Algorithm for requests without a session or routing key.'),
    hashBalanceFactor: hashBalanceFactor('Replaces `http.hashBalanceFactor`. 0 turns it off.'),
    replacePrefixes: z
      .exactOptional(z.record(pathPrefix, pathPrefix))
      .describe(
        "Maps a path prefix to the one that the servers of the pool and its fallbacks receive, as in `{ /api: / }`. It takes precedence over a context root's `replacePrefix`.",
      ),
  })
  .exactOptional()
  .describe('HTTP settings of the pool.');
