import { isDeepStrictEqual } from 'node:util';
import { parseDocument } from 'yaml';
import { isRecord } from '../../base/is-record.ts';
import { isLoopback } from '../../host/config/address.ts';
import { YamlSource } from '../../host/config/index.ts';
import { type Host, type SetUp, isRemote } from './set-up.ts';
import {
  isRestricted,
  listenerKeys,
  mergedListeners,
  namesHost,
  socketOf,
  withRestrictions,
  type Listener,
} from './settings-listeners.ts';

/*
 * Decides which generated lists `--settings` changes, and changes them. A site may run with settings whose lists are
 * ignored, and applying them could lock its clients out. A list therefore applies from the run in which the operator adds
 * or edits it, and the site remembers that.
 */

const stampKeys = 'stamps.keys';
export const applicableKeys: readonly string[] = [...listenerKeys, stampKeys];

/** Returns the value of a key such as `sip.listeners`, without resolving `env` and `file`. */
export function valueIn(yaml: string | undefined, key: string): unknown {
  const source = new YamlSource(yaml ?? '', '');
  const read = source.yamlProblems().length === 0 ? source.content() : undefined;
  let value: unknown = read?.ok ? read.value : undefined;
  for (const name of key.split('.')) value = isRecord(value) ? value[name] : undefined;
  return value ?? undefined;
}

/** Returns the value of {@link SetUp.appliedSettings} for this run. */
export function appliedKeys(
  known: SetUp | undefined,
  hosts: readonly Host[],
  savedSettings: string | undefined,
  settings: string | undefined,
): readonly string[] | undefined {
  const changed = applicableKeys.filter((key) => {
    const value = valueIn(settings, key);
    return value !== undefined && !isDeepStrictEqual(value, valueIn(savedSettings, key));
  });
  // A file that arrives with its own stamp keys is the configuration of another peer, as from `sailring import`.
  const isOfOtherPeer = changed.includes(stampKeys) && (known === undefined || changed.length > 1);
  const wanted = changed.filter((key) => !hosts.some(isRemote) || !isTrial(valueIn(settings, key)));
  const applied = isOfOtherPeer ? [] : wanted;
  // A new site has no clients to lock out, so it takes the restrictions even of a list that it ignores.
  const restricting = (known === undefined ? listenerKeys : [])
    .filter((key) => !applied.includes(key) && listenersIn(settings, key).some(isRestricted))
    .map(restrictionsOf);
  const all = new Set([...(known?.appliedSettings ?? []), ...applied, ...restricting]);
  return all.size === 0 ? undefined : [...all];
}

const restrictionsOf = (key: string): string => `${key}.restrictions`;

function listenersIn(yaml: string | undefined, key: string): Listener[] {
  return [valueIn(yaml, key)].flat().filter(isRecord);
}

/** Says which generated listeners of a host have taken on restrictions of the settings, and which stay open beside them. */
export function restrictionNotes(
  configuration: string,
  settings: string | undefined,
  { appliedSettings = [] }: SetUp,
): string[] {
  return listenerKeys.flatMap((key) => {
    const wanted = listenersIn(settings, key);
    const listed = appliedSettings.includes(key) ? wanted.map(socketOf) : [];
    const added = listenersIn(configuration, key).filter((it) => !listed.includes(socketOf(it)));
    const closed = added.filter(isRestricted).map(socketOf).join(', ');
    const open = added
      .filter((it) => !isRestricted(it))
      .map(socketOf)
      .join(', ');
    const [opening, closing] =
      key === 'sip.listeners'
        ? ['with trunksOnly: false', 'trunksOnly: true']
        : ['without access', 'access'];
    const isIgnored = ![key, restrictionsOf(key)].some((it) => appliedSettings.includes(it));
    const remedy = isIgnored
      ? `to restrict those on the same ports, add "${restrictionsOf(key)}" to "appliedSettings" in authority/cluster.json, and pass --overwrite`
      : `to close one, list it there with ${closing}`;
    return [
      closed !== '' &&
        `the restrictions in ${key} also apply to the generated listeners on ${closed}; to open one, list it there ${opening}`,
      open !== '' &&
        wanted.length > 0 &&
        wanted.every(isRestricted) &&
        `all your ${key} are restricted, but the generated ones on ${open} serve everybody; ${remedy}`,
    ].filter((note) => note !== false);
  });
}

/**
 * The address of a host stands for that of each host only while it belongs to the site.
 *
 * @throws if an applied listener names an address that leaves the site in this run
 */
export function rejectDepartingAddresses(
  known: SetUp | undefined,
  { hosts, appliedSettings = [] }: SetUp,
  settings: string | undefined,
): void {
  const departing = known?.hosts.filter((old) => !hosts.some((it) => it.address === old.address));
  for (const key of listenerKeys.filter((each) => appliedSettings.includes(each))) {
    const listeners = listenersIn(settings, key);
    const named = departing?.find((host) => listeners.some((it) => namesHost(it, host)));
    if (named !== undefined)
      throw new Error(
        `${key} in the settings has the address ${named.address}, which would no longer belong to a host; replace it with ${hosts[0]!.address}, and add --settings FILE --overwrite`,
      );
  }
}

/** Returns whether a list has no listener that another machine could reach. */
function isTrial(list: unknown): boolean {
  const isLocal = (entry: unknown): boolean =>
    isRecord(entry) && typeof entry['address'] === 'string' && isLoopback(entry['address']);
  return Array.isArray(list) && list.every(isLocal);
}

/** Changes the lists that the generated configuration has. A list that it lacks is added like any other setting. */
export function withAppliedSettings(
  configuration: string,
  settings: string,
  host: Host,
  setUp: SetUp,
): string {
  const document = parseDocument(configuration);
  const wantedOf = (key: string): unknown =>
    setUp.appliedSettings?.includes(key) ? valueIn(settings, key) : undefined;
  const allListeners = listenerKeys.flatMap(wantedOf);
  for (const key of applicableKeys) {
    const [generated, wanted] = [valueIn(configuration, key), wantedOf(key)];
    if (!Array.isArray(generated)) continue;
    const set = (value: unknown): void =>
      document.setIn(key.split('.'), document.createNode(value, { aliasDuplicateObjects: false }));
    if (wanted === undefined) {
      if (setUp.appliedSettings?.includes(restrictionsOf(key)))
        set(withRestrictions(generated.filter(isRecord), listenersIn(settings, key)));
      continue;
    }
    // An invalid value is written as it is, and reported when the whole configuration is validated.
    const isMergeable = key !== stampKeys && Array.isArray(wanted) && wanted.every(isRecord);
    const value = isMergeable
      ? mergedListeners(generated.filter(isRecord), wanted, { host, setUp, allListeners })
      : wanted;
    set(value);
  }
  return document.toString({ lineWidth: 0 });
}
