import { formatHostPort } from '../../base/network.ts';
import type { ApplicationConfig, Config, SipListenerConfig } from './config.ts';
import { defaultProbePath } from './sections/health.ts';
import { automatic } from './values.ts';
import { healthLimits } from '../../cluster/availability/limits.ts';
import { credentialNames, mask, withoutUrlSecrets } from '../../base/secret-text.ts';
import type { Server } from '../../base/server.ts';
import { isPostgresUrl } from '../../base/store-address.ts';
import { httpLimits } from '../../protocol/http/limits.ts';

/** Matches the names of keys whose values are masked. */
const secretKeys = /(?:secret|password|token)$/iu;
/** The properties that `processConfig` adds for a worker process, which are not keys of the configuration file. */
const processMembers: ReadonlySet<string> = new Set([
  'instance',
  'others',
  'furtherWorker',
  'isShared',
  'hasDefaultDataDir',
  'hasDerivedName',
  'memberSecret',
]);
/** Matches a value that begins with an authentication scheme (RFC 9110 section 11.4), whatever its header is called. */
const credentials = /^\s*(?:api-?key|basic|bearer|digest|negotiate|token) /iu;

/**
 * Converts a configuration back to the form of the file, with every default written out and every secret masked,
 * whether the secret came from the file itself, another file or the environment.
 */
export function shownConfig({
  name,
  cluster,
  gossip,
  link,
  stamps: { isRandom, ...stamps },
  sip,
  http,
  rules,
  application,
  instances,
  ...rest
}: Config): object {
  const shown = {
    name,
    cluster,
    gossip,
    link,
    stamps: isRandom === true ? { ...stamps, keys: [] } : stamps,
    sip: { ...sip, listeners: sip.listeners.map(shownListener) },
    http,
    rules,
    ...(application.kind === 'none' ? {} : { application: shownApplication(application) }),
    instances: { ...instances, list: instances.list.map(shownServer) },
    ...rest,
    health: {
      ...rest.health,
      path: rest.health.path ?? defaultProbePath,
      fall: rest.health.fall ?? healthLimits.httpProbeFailures,
    },
  };
  return withoutSecrets(shown) as object;
}

/**
 * Adds the switches that the file leaves to the peer. {@link shownConfig} lacks them, because the peers compare digests
 * of it, which must be the same in every release.
 */
export function effectiveConfig(config: Config): object {
  const shown = shownConfig(config) as Config;
  const { sip, health, media } = shown;
  const { budget = automatic, failFast = true } = sip.failover;
  const { probeUp = automatic, probeCalls = automatic } = health;
  return {
    ...shown,
    sip: { ...sip, failover: { ...sip.failover, budget, failFast } },
    health: { ...health, probeUp, probeCalls },
    ...(media && { media: { ...media, recover: media.recover ?? automatic } }),
  };
}

function shownApplication(application: ApplicationConfig): object {
  if (application.kind === 'embedded')
    return {
      ...application,
      ...(application.envFile && { envFile: application.envFile[0] }),
      ...(isPostgresUrl(application.store ?? '') && { store: mask }),
    };
  if (application.kind !== 'upstream' || application.http === undefined) return application;
  const { connectionsMax = httpLimits.upstreamConnectionsMax } = application.http;
  return { ...application, http: { ...application.http, connectionsMax } };
}

function shownListener({ advertise, advertisedTransport, ...listener }: SipListenerConfig): object {
  if (advertise === undefined) return listener;
  const scheme = advertisedTransport === undefined ? '' : `${advertisedTransport}:`;
  return { ...listener, advertise: `${scheme}${advertise}` };
}

function shownServer({ sip, http, ...server }: Server): object {
  return {
    ...server,
    ...(sip === undefined
      ? {}
      : { sip: formatHostPort(sip.host, sip.port), transport: sip.transport }),
    ...(http === undefined ? {} : { http: formatHostPort(http.host, http.port) }),
  };
}

/** Returns a copy of a configuration value with its secrets masked. */
function withoutSecrets(value: unknown, isInHeaders = false): unknown {
  if (value instanceof Uint8Array) return mask;
  if (typeof value === 'string')
    return isInHeaders && credentials.test(value) ? mask : withoutUrlSecrets(value);
  if (Array.isArray(value)) return value.map((one) => withoutSecrets(one));
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).filter(([name]) => !processMembers.has(name));
  return Object.fromEntries(
    entries.map(([name, inner]: [string, unknown]) => {
      // The value of a header is a string or a template.
      const isSecret = isInHeaders
        ? credentialNames.test(name)
        : typeof inner === 'string' && secretKeys.test(name);
      const isHeaders = isInHeaders || name === 'requestHeaders' || name === 'responseHeaders';
      return [withoutUrlSecrets(name), isSecret ? mask : withoutSecrets(inner, isHeaders)];
    }),
  );
}
