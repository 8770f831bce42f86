/**
 * Checks that a peer's gossip tags, the key-value pairs that it announces about itself, fit their size limit. The tags
 * grow while the peer runs, for example when the peer drains or its server fails. The check therefore measures the
 * largest announcement that the configuration can lead to.
 */
import { formatHostPort } from '../base/network.ts';
import { memoryStore } from '../base/store-address.ts';
import { gossipLimits } from '../protocol/gossip/limits.ts';
import { serverLimits } from '../cluster/state/limits.ts';
import type { Config, ConfigError, KeyPath } from '../host/config/index.ts';
import {
  applicationAddresses,
  formatPath,
  sessionKeeperOf,
  storeOf,
  valueError,
} from '../host/config/index.ts';
import { listenerNames } from '../host/io/sip/listener-names.ts';
import { announcementTags, fitTags, traitsOf } from '../cluster/view/announcement.ts';
import { ownLevel } from '../cluster/features.ts';
import { webServerOf } from '../host/core/handover.ts';

/** Assume five digits for every port, because port 0 and worker processes bind other ports than the configured ones. */
const longestPort = 65_535;
const longestDigest = 'x'.repeat(8);
/**
 * The instance weight with the longest text form. An operator may set any weight up to 100 at run time, so the size
 * check assumes this one.
 */
const longestWeight = 0.000_001_234_567_890_123_456_7;

interface Address {
  readonly path: KeyPath;
  readonly text: string;
}

/**
 * Returns an error if the required gossip tags can exceed the size limit, and a warning if the peer may have to omit
 * optional tags to stay within the limit.
 */
export function checkGossipTags(config: Config): {
  errors: ConfigError[];
  warnings: ConfigError[];
} {
  const { application, http, pool, group, heir } = config;
  const server = application.kind === 'upstream' ? application.sip : undefined;
  const applications = server === undefined ? [] : applicationAddresses(server);
  const link = {
    path: ['link', 'advertise'],
    text: config.link.advertise ?? formatHostPort(config.link.listen.address, longestPort),
  };
  const sip = longest(sipAddresses(config, server !== undefined));
  const tags = announcementTags({
    level: ownLevel,
    epoch: 9_999_999_999,
    status: 'draining',
    weight: longestWeight,
    share: 0.0001,
    link: link.text,
    sipInternal: sip.text,
    sipTransport: 'UDP',
    applications,
    sessions: sessionKeeperOf(application),
    webServer: webServerOf(config),
    ...traitsOf({
      jvmRoute: http.jvmRoute,
      health: 'gone',
      priority: serverLimits.priorityMax,
      pool,
      group,
      heir,
      hasDerivedName: config.hasDerivedName,
    }),
    ...(config.pools === undefined ? {} : { fallbacksDigest: longestDigest }),
    stateDigest: longestDigest,
    rulesDigest: longestDigest,
    stampKey: longestDigest,
    storeToken: storeOf(config) === memoryStore ? undefined : longestDigest,
  });
  const { wantedBytes, fits, omitted } = fitTags(tags);
  if (fits && omitted.length === 0) return { errors: [], warnings: [] };
  const servers = { path: ['application', 'sip', 'host'], text: applications.join() };
  const { path } = longest([link, sip, servers]);
  const message = `the gossip tags of this peer can grow to ${wantedBytes} bytes, but only ${gossipLimits.metaBytesMax} fit`;
  const remedy = `use IP addresses or shorter names, first in ${formatPath(path)}; http.jvmRoute, pool, group and heir count too`;
  if (!fits) return { errors: [valueError(path, message, remedy)], warnings: [] };
  const warning = `${message}, so the peer may have to omit: ${omitted.join(', ')}`;
  return { errors: [], warnings: [valueError(path, warning, remedy)] };
}

/** A peer announces its internal SIP socket, or its first listener when it has no such socket. */
function sipAddresses({ sip }: Config, hasServer: boolean): Address[] {
  const internal = {
    path: ['sip', 'internal', 'advertise'],
    text: sip.internal.advertise ?? formatHostPort(sip.internal.address, longestPort),
  };
  const [listener] = sip.listeners;
  if (hasServer || listener === undefined) return [internal];
  const { own } = listenerNames(listener, longestPort, sip.publicAddress);
  const path =
    listener.advertise === undefined
      ? ['sip', 'publicAddress']
      : ['sip', 'listeners', 0, 'advertise'];
  return [internal, { path, text: own }];
}

function longest(addresses: readonly Address[]): Address {
  return addresses.reduce((best, next) => (next.text.length > best.text.length ? next : best));
}
