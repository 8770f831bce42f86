import { isRecord } from '../../base/is-record.ts';

/*
 * A local or simulated cluster takes the settings of a real site, such as its trunks. It cannot take the keys that
 * describe the site's hosts, and must not use the site's servers, secrets, database or certificate account.
 */

/** In these paths, a list stands for each of its entries, and `pools.*` for each pool. */
const hostKeys: readonly string[] = [
  'name',
  'processes',
  'processPorts',
  'heir',
  'gossip',
  'link',
  'stamps',
  'admin',
  'dataDir',
  'acme',
  'hep',
  'shutdown',
  'drainTimeoutMs',
  'drainQuietMs',
  'drainStreamsMs',
  'log.format',
  'log.access',
  'log.calls',
  'sip.publicAddress',
  'sip.useIpLoadBalancerAddressInViaHeaders',
  'sip.listeners',
  'sip.internal',
  'sip.floating',
  'http.listeners',
  'trunks.listener',
  'trunks.tls',
  'instances',
  'application.store',
  'application.audio.address',
];

/** The keys that need the site's media engines. */
export const mediaKeys: readonly string[] = [
  'media',
  'pools.*.media',
  'trunks.media',
  'trunks.mediaOptions',
];

export interface SiteSettings {
  /** The settings without the keys of the site's hosts. They have not been validated. */
  readonly usable: unknown;
  /** The keys that were left out, in the order of the settings. */
  readonly ignoredKeys: readonly string[];
}

/**
 * @param content the settings as the YAML parser returns them
 * @param furtherKeys other keys that the caller cannot use
 */
export function siteSettings(content: unknown, furtherKeys: readonly string[] = []): SiteSettings {
  const unusable = new Set([...hostKeys, ...furtherKeys]);
  const ignored = new Set<string>();
  const usable = (value: unknown, prefix: string): unknown => {
    if (Array.isArray(value)) return value.map((entry) => usable(entry, prefix));
    if (!isRecord(value)) return value;
    const kept: [string, unknown][] = [];
    for (const [name, inner] of Object.entries(value)) {
      const key = prefix === 'pools.' ? 'pools.*' : prefix + name;
      if (unusable.has(key)) ignored.add(key);
      else kept.push([name, usable(inner, `${key}.`)]);
    }
    return Object.fromEntries(kept);
  };
  return { usable: usable(content, ''), ignoredKeys: [...ignored] };
}

/** Makes the settings of a trunk use nothing but UDP. */
export function overUdp(trunk: unknown): unknown {
  if (!isRecord(trunk)) return trunk;
  const isStream = trunk['transport'] === 'tcp' || trunk['transport'] === 'tls';
  return { ...trunk, ...(isStream && { transport: 'udp' }), largeRequestsOverTcp: false };
}
