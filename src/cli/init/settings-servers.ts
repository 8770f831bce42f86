import { isDeepStrictEqual } from 'node:util';
import { isRecord } from '../../base/is-record.ts';
import { dnsNamesOf, instances, noInstances } from '../../host/config/sections/instances.ts';
import { type Protocol, type Servers, isFromSettings } from './set-up.ts';
import { contentOf } from './settings-ports.ts';
import type { Site } from './site.ts';
import { parseSettings } from './yaml-edits.ts';

const protocols: readonly Protocol[] = ['sip', 'http'];

/**
 * Returns the layout that `--settings` describes: remote servers, an embedded module, or both. A site whose servers were
 * named by an option keeps that layout, and `instances` only adds servers to it.
 *
 * @param known the layout of the previous run
 * @throws if the file is not valid YAML, or if it no longer names the servers of the site
 */
export function serversOfSettings(
  settings: string | undefined,
  known: Servers | undefined,
): Servers | undefined {
  if (settings === undefined || (known !== undefined && !isFromSettings(known))) return undefined;
  parseSettings(settings);
  const content = contentOf(settings);
  const servers = isRecord(content) ? layoutOf(content) : {};
  if (isFromSettings(servers)) return servers;
  if (known === undefined) return undefined;
  throw new Error(
    '--settings replaces the previous file, but names no servers; copy instances or application into it from authority/settings.yaml',
  );
}

/** A site without servers is not an error, because the admin API can register them later. */
export function missingServerWarnings({ hosts }: Site): string[] {
  const isEmpty = hosts.every(
    ({ config }) =>
      config.application.kind === 'none' &&
      config.instances.list.length === 0 &&
      dnsNamesOf(config.instances).length === 0 &&
      isDeepStrictEqual(config.instances.register, noInstances.register),
  );
  if (!isEmpty) return [];
  return [
    'instances names no server, so the peers will reject all requests until one is registered; set instances.list, instances.dns or instances.register.from in --settings, or run "sailring instance register"',
  ];
}

/** `--sip-server` and `--http-server` replace the saved servers as a pair, which is the only way to remove one. */
export function droppedServerWarnings(before: Site | undefined, { setUp }: Site): string[] {
  return protocols.flatMap((protocol) => {
    const old = before?.setUp.servers[protocol];
    if (old === undefined || setUp.servers[protocol] !== undefined) return [];
    return `the site no longer has the ${protocol.toUpperCase()} server ${old} and its listeners; to keep them, repeat the command with --${protocol}-server ${old}`;
  });
}

function layoutOf({ application, instances: section }: Record<string, unknown>): Servers {
  return {
    remote: section === undefined ? undefined : protocolsOf(section),
    isEmbedded: (isRecord(application) && application['kind'] === 'embedded') || undefined,
  };
}

/**
 * Servers that only register themselves may use either protocol. An invalid section is reported when the whole
 * configuration is validated.
 */
function protocolsOf(section: unknown): readonly Protocol[] {
  const { data } = instances.safeParse(section);
  const discovered = dnsNamesOf(data).map(({ name, type, port, httpPort }) => {
    if (type === 'address') return { sip: port, http: httpPort };
    return /^_https?\./iu.test(name)
      ? { sip: undefined, http: name }
      : { sip: name, http: httpPort };
  });
  const servers = [...(data?.list ?? []), ...discovered];
  const used = protocols.filter((each) => servers.some((server) => server[each] !== undefined));
  return used.length === 0 ? protocols : used;
}
