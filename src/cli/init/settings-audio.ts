import { isIP } from 'node:net';
import { parseDocument } from 'yaml';
import { isRecord } from '../../base/is-record.ts';
import { canonicalHost } from '../../host/config/address.ts';
import { valueIn } from './applied-settings.ts';
import { type Host, isRemote } from './set-up.ts';

/*
 * The settings are written once for all hosts, but each host needs its own address for audio. In the settings,
 * `application.audio.address` may therefore be a map from the names of the hosts to their addresses.
 */

export const audioAddressKey = 'application.audio.address';

/**
 * Replaces the map with the host's own address. A host that the map does not name keeps the default.
 *
 * @throws if several machines would have the same address
 */
export function withAudioAddress(
  configuration: string,
  settings: string,
  host: Host,
  hosts: readonly Host[],
): string {
  const value = valueIn(settings, audioAddressKey);
  const byHost = addressesByHost(value);
  const addressOf = ({ name }: Host): unknown => (byHost ? byHost.get(name) : value);
  rejectSharedAddress(hosts.filter(isRemote), addressOf);
  if (byHost === undefined) return configuration;
  const [document, path] = [parseDocument(configuration), audioAddressKey.split('.')];
  document.deleteIn(path);
  if (byHost.has(host.name)) document.setIn(path, addressOf(host));
  return document.toString({ lineWidth: 0 });
}

/** Returns whether the settings list the addresses of hosts, but not of this one, as after a typing error or a new host. */
export function lacksAudioAddress(settings: string | undefined, { name }: Host): boolean {
  return addressesByHost(valueIn(settings, audioAddressKey))?.has(name) === false;
}

/** `{ env: NAME }` is a single value, unless a host has the name `env`. */
function addressesByHost(value: unknown): ReadonlyMap<string, unknown> | undefined {
  if (!isRecord(value)) return undefined;
  const isVariable = typeof value['env'] === 'string' && isIP(value['env']) === 0;
  return isVariable ? undefined : new Map(Object.entries(value));
}

function rejectSharedAddress(hosts: readonly Host[], addressOf: (host: Host) => unknown): void {
  const groups = Map.groupBy(hosts, (host) => {
    const address = addressOf(host);
    return typeof address === 'string' ? canonicalHost(address) : undefined;
  });
  for (const [address, { length }] of groups) {
    if (address === undefined || length === 1) continue;
    const names = groups.get(address)!.map(({ name }) => name);
    throw new Error(
      `${audioAddressKey} in the settings gives ${address} to ${names.join(', ')}, but audio must reach one host; write address: { ${names.map((name) => `${name}: ADDRESS`).join(', ')} }, and pass --settings FILE --overwrite`,
    );
  }
}
