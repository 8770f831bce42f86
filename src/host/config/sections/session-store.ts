import { join } from 'node:path';
import {
  defaultStoreName,
  isPostgresUrl,
  isSqlitePath,
  memoryStore,
  parsePostgresUrl,
  postgresFileParameters,
} from '../../../base/store-address.ts';
import { isLoopback } from '../address.ts';
import type { ConfigError } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { secret, type SecretSource } from '../values.ts';
import { hasSeeds, type GossipSettings } from './gossip.ts';

export const store = secret
  .exactOptional()
  .describe(
    "Where the module's values and alarms are stored: a PostgreSQL URL, the path of a SQLite file that ends in `.db`, `.sqlite` or `.sqlite3`, or `memory`. Write it as text, `{file: path}` or `{env: NAME}`. A peer that can join a cluster must set it. A single peer defaults to `sessions.db` in its data folder, and the demo to `memory`. A reload applies only a new password.",
  )
  .meta({ reloadable: true });

const path = ['application', 'store'];
const exampleUrl = 'postgres://USER:PASSWORD@HOST/DATABASE';

/** The part of any kind of application that decides its store. */
interface Application<Store> {
  readonly kind: string;
  readonly module?: string;
  readonly store?: Store;
}

/** Returns whether the application keeps its values in the peer's data folder, because it names no store. */
export function usesDefaultStore({ kind, module, store }: Application<unknown>): boolean {
  return kind === 'embedded' && module !== 'demo' && store === undefined;
}

/**
 * Returns a peer's store: `memory`, a PostgreSQL URL or the path of a SQLite file. It is undefined if the store belongs
 * in a data folder that the configuration does not name.
 */
export function storeOf(config: {
  readonly application: Application<string>;
  readonly dataDir?: string | undefined;
}): string | undefined {
  const { application, dataDir } = config;
  if (!usesDefaultStore(application)) return application.store ?? memoryStore;
  return dataDir === undefined ? undefined : join(dataDir, defaultStoreName);
}

/** With the default, each peer of a cluster would have a file of its own, and a session's values would depend on its peer. */
export function storeErrors(
  application: Application<unknown>,
  gossip: GossipSettings,
): ConfigError[] {
  const isAlone = !hasSeeds(gossip) && isLoopback(gossip.listen.address);
  if (isAlone || !usesDefaultStore(application)) return [];
  return [
    {
      path,
      at: 'key',
      message:
        "this peer can join a cluster, but application.store does not say where the module's values are stored",
      remedy: `on all peers, add store: ${exampleUrl} to keep them in a database, or store: memory if they may be lost when all peers stop`,
    },
  ];
}

/** Reads the store from its secret, and makes its paths absolute. No error quotes it, because it may have a password. */
export function resolveStore(source: SecretSource, resolver: Resolver): string {
  const text = resolver.secret(path, source)?.toString().trim() ?? memoryStore;
  if (isPostgresUrl(text)) return resolveUrl(text, resolver);
  if (isSqlitePath(text)) return resolver.absolute(text);
  if (text !== memoryStore)
    resolver.reject(
      path,
      'application.store is not a PostgreSQL URL, a SQLite file or memory',
      `write ${exampleUrl}, a path that ends in .db, .sqlite or .sqlite3, or memory`,
    );
  return text;
}

function resolveUrl(url: string, resolver: Resolver): string {
  const address = parsePostgresUrl(url);
  if (typeof address === 'string') {
    resolver.reject(path, `the URL in application.store ${address}`, `write ${exampleUrl}`);
    return url;
  }
  return postgresFileParameters.reduce((resolved, name) => {
    const file = address[name];
    if (file === undefined || file === 'system') return resolved;
    const absolute = encodeURIComponent(resolver.pemFiles(path, { [name]: file })[name]!);
    return resolved.replace(new RegExp(`(?<=[?&]${name}=)[^&]*`, 'gu'), absolute);
  }, url);
}
