import { httpDefaults } from '../../protocol/http/limits.ts';
import { httpStickiness } from './limits.ts';
import type { ContextRoot } from './context-root.ts';
import type { SessionIdSetting } from './issuers/id-rules.ts';
import type { SessionCookieNames } from './session-cookies.ts';
import type { StampCookieNames, StampCookieSettings } from './stamp-cookies.ts';

/** The server that gets the requests when no instance is left. */
export interface UnavailableHost {
  /** The `host:port` of an HTTP server. */
  readonly host: string;
  readonly mode: 'redirect' | 'proxy';
}

/** The settings for routing HTTP requests and stamping their responses. */
export interface HttpRouting extends StampCookieNames, SessionCookieNames {
  readonly contextRoots: readonly ContextRoot[];
  /** The default of {@link ContextRoot.hashBalanceFactor}. */
  readonly hashBalanceFactor: number;
  /** The URL parameters whose value is a routing key. The first one that is present wins. */
  readonly affinityKeys: readonly string[];
  readonly sessionIds: readonly SessionIdSetting[];
  /** The addresses and networks of proxies, which are skipped when looking for the client's address. */
  readonly trustedProxies: readonly string[];
  /** The number of instances that may receive one request, including the first. */
  readonly attemptsMax: number;
  /** The statuses after which an idempotent request without affinity is retried. */
  readonly retryStatuses: readonly number[];
  /**
   * With `session`, stamps are set when a response starts a session; with `auto`, a session that has none gets a hint;
   * with `always`, on any response.
   */
  readonly stampMode: 'auto' | 'session' | 'always';
  /** With `reject`, a request with a forged stamp gets 403. */
  readonly onInvalidStamp: 'ignore' | 'reject';
  /** The pseudonym in the Via header that applications receive. If it is empty, no Via is added. */
  readonly viaName: string;
  readonly retryAfterSeconds: number;
  readonly unavailableHost?: UnavailableHost;
}

/** The default settings, under which every path is a plain web application. */
export const defaultHttpRouting: HttpRouting = {
  ...httpStickiness,
  stampCookies: { path: '/', secure: false },
  contextRoots: [],
  hashBalanceFactor: 0,
  affinityKeys: [],
  sessionIds: [],
  trustedProxies: [],
  viaName: '',
  attemptsMax: httpDefaults.attemptsMax,
  retryStatuses: [],
  stampMode: 'auto',
  sessionCookies: undefined,
  onInvalidStamp: 'ignore',
};

/** The part of the configuration's `http` section from which {@link HttpRouting} is built. */
export interface HttpRoutingSettings {
  readonly contextRoots: readonly ContextRoot[];
  readonly affinityKeys: readonly string[];
  readonly sessionIds: readonly SessionIdSetting[];
  readonly trustedProxies: readonly string[];
  readonly cookies: StampCookieSettings & {
    readonly bekey: string;
    readonly beroute: string;
    readonly issue: HttpRouting['stampMode'];
    readonly sessionCookies?: readonly string[];
  };
  readonly retries: { readonly attemptsMax: number; readonly statuses?: readonly number[] };
  readonly unavailableHost?: UnavailableHost;
  readonly via?: string;
  readonly hashBalanceFactor?: number;
}

/**
 * Builds the settings from the configuration.
 * @param onInvalidStamp the value of `stamps.onInvalid`
 */
export function httpRoutingOf(
  http: HttpRoutingSettings,
  onInvalidStamp: HttpRouting['onInvalidStamp'],
): HttpRouting {
  const { cookies, contextRoots, affinityKeys, trustedProxies, retries, unavailableHost } = http;
  return {
    ...defaultHttpRouting,
    bekeyCookie: cookies.bekey,
    berouteCookie: cookies.beroute,
    stampCookies: cookies,
    contextRoots,
    hashBalanceFactor: http.hashBalanceFactor ?? 0,
    affinityKeys,
    sessionIds: http.sessionIds,
    trustedProxies,
    attemptsMax: retries.attemptsMax,
    retryStatuses: retries.statuses ?? [],
    stampMode: cookies.issue,
    sessionCookies: cookies.sessionCookies,
    onInvalidStamp,
    viaName: http.via ?? '',
    ...(unavailableHost === undefined ? {} : { unavailableHost }),
  };
}
