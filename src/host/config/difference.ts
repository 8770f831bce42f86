import { isDeepStrictEqual } from 'node:util';
import { isRecord } from '../../base/is-record.ts';
import { defaultPool } from '../../base/pool.ts';
import { isSameLogin } from '../../base/store-address.ts';
import type { Config } from './config.ts';
import { poolHealth } from './sections/pools.ts';
import { mergeLayers } from './sections/server-settings.ts';
import { storeOf } from './sections/session-store.ts';
import { isReloadable } from './schema.ts';

/** A configuration whose sections can be replaced. */
export type ReplaceableConfig = { -readonly [Section in keyof Config]: Config[Section] };

type Section = Readonly<Record<string, unknown>>;

/** The members of a configuration that are no keys of its file. */
const derivedMembers = [
  'hasDerivedName',
  'hasDefaultDataDir',
  'memberSecret',
  'furtherWorker.dataDir',
];

const sidecarLimit = /^application\.http\.(?:timeouts\.|connectionsMax|queueMax)/u;

/**
 * Returns the keys, such as `sip.listeners`, whose values differ between two configurations. A list counts as one
 * value.
 */
export function differentKeys(one: Config, other: Config): readonly string[] {
  const [before, after] = [valuesOf(one), valuesOf(other)];
  const keys = [...new Set([...before.keys(), ...after.keys()])];
  // A sidecar server is added or removed only by a restart, so a reload must not copy its limits alone.
  const hasServer = [before, after].every((values) => values.has('application.http.host'));
  return keys
    .filter((key) => !derivedMembers.includes(key))
    .filter((key) => hasServer || !sidecarLimit.test(key))
    .filter((key) => !isDeepStrictEqual(before.get(key), after.get(key)))
    .sort();
}

/**
 * Returns whether a reload applies the change of a key. It replaces a secret, but neither switches encryption on or off,
 * nor changes the account or the database that a password belongs to.
 */
export function isLiveChange(key: string, running: Config, next: Config): boolean {
  const both = [running, next];
  switch (key) {
    case 'stamps.keys':
      return both.every(({ stamps }) => stamps.isRandom !== true);
    case 'gossip.keys':
      return both.every(({ gossip }) => gossip.keys.length > 0);
    case 'gossip.discovery.etcd.password':
      return running.gossip.discovery.etcd?.username === next.gossip.discovery.etcd?.username;
    case 'application.store':
      return isSameLogin(storeOf(running) ?? '', storeOf(next) ?? '');
    default:
      return isReloadable(key);
  }
}

/**
 * Copies the value of one key into another configuration. Sections are replaced and never mutated, so code that holds a
 * section keeps a consistent snapshot.
 */
export function copyKey(key: string, from: Config, to: ReplaceableConfig): void {
  const path = key.split('.');
  const [section = ''] = path;
  // An absent group is deleted as a whole, but these groups also hold keys that need a restart, such as `tls`.
  const kept = key.startsWith('instances.defaults.http.')
    ? { instances: { defaults: { http: {} } } }
    : {};
  // An absent section is deleted, because an absent key differs from a key whose value is undefined.
  if (!(section in from)) Reflect.deleteProperty(to, section);
  else Object.assign(to, withKey(path, mergeLayers(kept, from), to as unknown as Section));
}

/**
 * Gives each running HTTP listener the reloadable keys of the listener with the same address and port in another
 * configuration. Returns whether any of them changed.
 */
export function copyListenerKeys(from: Config, to: ReplaceableConfig): boolean {
  const unmatched = [...from.http.listeners];
  const membersOf = (listener: object, isLive: boolean): [string, unknown][] =>
    Object.entries(listener).filter(([name]) => isReloadable(`http.listeners.${name}`) === isLive);
  const listeners = to.http.listeners.map((running) => {
    const at = unmatched.findIndex(
      (it) => it.address === running.address && it.port === running.port,
    );
    const [next = running] = at < 0 ? [] : unmatched.splice(at, 1);
    return Object.fromEntries([
      ...membersOf(running, false),
      ...membersOf(next, true),
    ]) as unknown as typeof running;
  });
  if (isDeepStrictEqual(listeners, to.http.listeners)) return false;
  to.http = { ...to.http, listeners };
  return true;
}

/** Returns whether a peer opens the socket for SIP servers when it starts. Otherwise `instances.list` needs a restart. */
export function hasSipServers({ application, instances }: Config): boolean {
  if (application.kind === 'upstream' && application.sip !== undefined) return true;
  return application.kind === 'none' || instances.list.length > 0 || instances.dns !== undefined;
}

/**
 * A sidecar's health checks are set up once, so a change to those of its pool needs a restart. Returns the changed key.
 *
 * @param atStart the health settings of that pool when the peer started
 */
export function changedOwnHealth(atStart: Config['health'], config: Config): string[] {
  const isSame = isDeepStrictEqual(poolHealth(config, config.pool), atStart);
  if (isSame || config.application.kind !== 'upstream') return [];
  return [`pools.${config.pool ?? defaultPool}.health`];
}

function withKey([name = '', ...rest]: readonly string[], from: Section, to: Section): Section {
  const { [name]: before, ...others } = to;
  if (!(name in from)) return others;
  const value = from[name];
  // A group may have been replaced by `false`.
  if (rest.length === 0 || !isRecord(value)) return { ...others, [name]: value };
  return { ...others, [name]: withKey(rest, value, isRecord(before) ? before : {}) };
}

function valuesOf({ stamps: { isRandom, ...stamps }, ...config }: Config): Map<string, unknown> {
  // If the file has no stamp signing key, a new random one is generated each time that the file is read. That random
  // key must not count as a configuration change.
  return new Map(
    leaves({ ...config, stamps: isRandom === true ? { ...stamps, keys: [] } : stamps }),
  );
}

function leaves(value: object, path = ''): [key: string, value: unknown][] {
  return Object.entries(value).flatMap(([name, inner]: [string, unknown]) => {
    const key = `${path}${name}`;
    // The pools count as one value, because the name of a pool may contain dots.
    return isRecord(inner) && key !== 'pools' ? leaves(inner, `${key}.`) : [[key, inner]];
  });
}
