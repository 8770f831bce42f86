import type { HeaderVariable } from '../base/header-template.ts';
import { NetworkSet } from '../base/network.ts';
import {
  clientOrigin,
  HeaderBlock,
  type HeaderChangeList,
  HeaderChanges,
  linesOf,
  type ReceivedRequest,
} from '../http/index.ts';
import { AccessRule, type AccessSettings } from './access-rule.ts';
import { type HttpRemote, type ResponseRules, trustedClientAddress } from './forward.ts';
import { hostOf } from './redirect.ts';

/** The part of a listener's configuration from which its {@link ListenerRules} are built. */
export interface ListenerRulesSettings {
  readonly redirectToHttpsPort?: number;
  readonly requestHeaders?: HeaderChangeList;
  readonly responseHeaders?: HeaderChangeList;
  readonly locations?: Readonly<Record<string, string>>;
  readonly httpsResponses?: boolean;
  readonly access?: AccessSettings;
}

type Request = Pick<ReceivedRequest, 'headers' | 'host'>;

/**
 * Returns a client connection with the rules of its listener, as they apply to one request. The connection itself does
 * not hold them, so a reload also reaches the connections that are open.
 *
 * @param request omitted if the request could not be parsed
 */
export type ListenerRules = (connection: HttpRemote, request?: Request) => HttpRemote;

/** Compiles the rules of a listener, or returns undefined if it has none. */
export function listenerRulesOf(
  settings: ListenerRulesSettings,
  trustedProxies: readonly string[],
  newRequestId: () => string,
): ListenerRules | undefined {
  const { redirectToHttpsPort, requestHeaders, access } = settings;
  const rules = {
    redirectToHttpsPort,
    access: access && new AccessRule(access),
    stated: statedBy(requestHeaders),
    requestChanges: requestHeaders && HeaderChanges.of(requestHeaders),
    responseRules: responseRulesOf(settings),
  };
  if (Object.values(rules).every((rule) => rule === undefined)) return undefined;
  const hasVariables = [rules.requestChanges, rules.responseRules?.changes].some(
    (it) => it?.hasVariables,
  );
  const proxies = new NetworkSet(trustedProxies);
  const known = new WeakMap<HttpRemote, HttpRemote>();
  return (connection, request = { headers: HeaderBlock.empty, host: '' }) => {
    let remote = known.get(connection);
    if (remote === undefined) {
      const cachedHeaders = connection.cachedHeaders && { last: undefined };
      remote = { ...connection, ...rules, cachedHeaders, requestId: undefined };
      known.set(connection, remote);
    }
    return hasVariables ? expanded(remote, request, proxies, newRequestId) : remote;
  };
}

function expanded(
  remote: HttpRemote,
  request: Request,
  proxies: NetworkSet,
  newRequestId: () => string,
): HttpRemote {
  let requestId: string | undefined;
  const valueOf = (name: HeaderVariable): string => {
    if (name === 'request_id') return (requestId ??= newRequestId());
    if (name === 'remote_addr') return trustedClientAddress(request, remote, proxies);
    const { isTls, isTrusted, stated } = remote;
    const { scheme, authority } = clientOrigin(request.headers, {
      isTls,
      isTrusted,
      stated,
      host: request.host,
    });
    if (name === 'scheme') return scheme.replace('ws', 'http');
    // A host with a delimiter such as `;` or `,` is left out, because it could add a parameter to the header.
    const host = hostOf(authority);
    if (host === undefined) return '';
    return name === 'host' ? host.toLowerCase() : authority;
  };
  const requestChanges = remote.requestChanges?.expanded(valueOf);
  const rules = remote.responseRules;
  const responseRules = rules && { ...rules, changes: rules.changes?.expanded(valueOf) };
  return { ...remote, requestChanges, responseRules, requestId };
}

/** Returns literal headers such as X-Forwarded-Proto, which also determine the values in the other forwarding headers. */
function statedBy({ set = {} }: HeaderChangeList = {}): HeaderBlock | undefined {
  const stated = Object.entries(set).filter(
    (entry): entry is [string, string] =>
      /^(?:x-)?forwarded/i.test(entry[0]) && typeof entry[1] === 'string',
  );
  return stated.length === 0 ? undefined : HeaderBlock.checked(linesOf(Object.fromEntries(stated)));
}

function responseRulesOf(settings: ListenerRulesSettings): ResponseRules | undefined {
  const { responseHeaders, locations = {}, httpsResponses = false } = settings;
  const pairs = Object.entries(locations).sort(([a], [b]) => b.length - a.length);
  if (responseHeaders === undefined && pairs.length === 0 && !httpsResponses) return undefined;
  const changes = responseHeaders && HeaderChanges.of(responseHeaders);
  return { changes, locations: pairs, isForHttps: httpsResponses };
}
