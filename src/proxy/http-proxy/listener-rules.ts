import type { HeaderVariable } from '../../base/header-template.ts';
import { NetworkSet } from '../../base/network.ts';
import {
  clientOrigin,
  HeaderBlock,
  type HeaderChangeList,
  HeaderChanges,
  type ReceivedRequest,
} from '../../protocol/http/index.ts';
import { AccessRule, type AccessSettings } from './access-rule.ts';
import { type ContextRoot, ContextRoots, type ResolvedRoot } from './context-root.ts';
import { type HttpRemote, type ResponseRules, trustedClientAddress } from './forward.ts';
import { hostOf } from './redirect.ts';

/** The part of a listener's configuration from which its {@link ListenerRules} are built. */
export interface ListenerRulesSettings {
  readonly name?: string;
  readonly redirectToHttpsPort?: number;
  readonly requestHeaders?: HeaderChangeList;
  readonly responseHeaders?: HeaderChangeList;
  readonly locations?: Readonly<Record<string, string>>;
  readonly httpsResponses?: boolean;
  readonly access?: AccessSettings;
}

type Request = Pick<ReceivedRequest, 'headers' | 'host' | 'target'>;

/**
 * Returns a client connection with the rules of its listener, and the header rules of a request's context root. The connection itself does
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
  contextRoots: readonly ContextRoot[] = [],
): ListenerRules | undefined {
  const access = settings.access && new AccessRule(settings.access);
  const general = compiled(settings, access, []);
  const isPlain = Object.values(general.rules).every((rule) => rule === undefined);
  if (isPlain && !contextRoots.some(hasHeaderRules)) return undefined;
  const roots = new ContextRoots(contextRoots);
  const withHeaders = roots.all.filter(({ chain }) => chain.some(hasHeaderRules));
  const ofRoots = new Map(
    withHeaders.map((root) => [root, compiled(settings, access, root.chain)]),
  );
  const proxies = new NetworkSet(trustedProxies);
  return (connection, request = { headers: HeaderBlock.empty, host: '', target: '*' }) => {
    const root = roots.of(request);
    const { rules, known, hasVariables } = ofRoots.get(root) ?? general;
    let remote = known.get(connection);
    if (remote === undefined) {
      const cachedHeaders = connection.cachedHeaders && { last: undefined };
      remote = { ...connection, ...rules, cachedHeaders, requestId: undefined };
      known.set(connection, remote);
    }
    return hasVariables ? expanded(remote, request, root, proxies, newRequestId) : remote;
  };
}

function hasHeaderRules({ requestHeaders, responseHeaders }: ContextRoot): boolean {
  return (requestHeaders ?? responseHeaders) !== undefined;
}

interface CompiledRules {
  readonly rules: Pick<
    HttpRemote,
    'listener' | 'redirectToHttpsPort' | 'access' | 'stated' | 'requestChanges' | 'responseRules'
  >;
  readonly hasVariables: boolean;
  /** The result for each open connection. */
  readonly known: WeakMap<HttpRemote, HttpRemote>;
}

/** The listener's header changes apply first, and those of the innermost context root last. */
function compiled(
  settings: ListenerRulesSettings,
  access: AccessRule | undefined,
  chain: readonly ContextRoot[],
): CompiledRules {
  const layers = [settings, ...chain.toReversed()];
  const ofRequests = layers.flatMap((it) => it.requestHeaders ?? []);
  const ofResponses = layers.flatMap((it) => it.responseHeaders ?? []);
  const [requestChanges, responseChanges] = [ofRequests, ofResponses].map((lists) =>
    lists.length === 0 ? undefined : HeaderChanges.of(...lists),
  );
  return {
    rules: {
      listener: settings.name,
      redirectToHttpsPort: settings.redirectToHttpsPort,
      access,
      stated: statedBy(ofRequests),
      requestChanges,
      responseRules: responseRulesOf(settings, responseChanges),
    },
    hasVariables: [requestChanges, responseChanges].some((it) => it?.hasVariables),
    known: new WeakMap(),
  };
}

function expanded(
  remote: HttpRemote,
  request: Request,
  { prefix }: ResolvedRoot,
  proxies: NetworkSet,
  newRequestId: () => string,
): HttpRemote {
  let requestId: string | undefined;
  const valueOf = (name: HeaderVariable): string => {
    if (name === 'prefix') return prefix?.path ?? '';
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
function statedBy(lists: readonly HeaderChangeList[]): HeaderBlock | undefined {
  const stated = HeaderChanges.of(...lists.map((list) => ({ ...list, add: {} })))
    .applyTo(HeaderBlock.empty)
    .filtered((lower) => /^(?:x-)?forwarded/.test(lower));
  return stated.text === '' ? undefined : stated;
}

function responseRulesOf(
  settings: ListenerRulesSettings,
  changes: HeaderChanges | undefined,
): ResponseRules | undefined {
  const { locations = {}, httpsResponses = false } = settings;
  const pairs = Object.entries(locations).sort(([a], [b]) => b.length - a.length);
  if (changes === undefined && pairs.length === 0 && !httpsResponses) return undefined;
  return { changes, locations: pairs, isForHttps: httpsResponses };
}
