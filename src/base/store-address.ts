import { formatHostPort } from './network.ts';

/*
 * Reads the value of `application.store`: `memory`, the path of a SQLite file, or a PostgreSQL URL. A URL may contain a
 * password, and so may a text that was meant to be one, so no message here quotes its input.
 */

export const memoryStore = 'memory';

/** The name of a single peer's SQLite file in its data folder. */
export const defaultStoreName = 'sessions.db';

/** The parameters of a URL that name files. */
export const postgresFileParameters = ['sslrootcert', 'sslcert', 'sslkey'] as const;

/** An unknown parameter is an error, because it may be a misspelt one that was meant to protect the connection. */
const parameterNames = [
  ...(['host', 'port', 'user', 'password', 'options', 'application_name'] as const),
  ...(['sslmode', 'channel_binding', ...postgresFileParameters] as const),
];

const sslModes = ['disable', 'require', 'verify-ca', 'verify-full'];
const channelBindings = ['disable', 'prefer', 'require'];

/** A comma in the hosts of a URL. One before an `@` belongs to the password. */
const severalHosts = /^[^/]*\/\/(?:[^/?]*@)?[^/?@,]*,[^@]*$/u;
const oneHost = 'must name exactly one host';

export interface PostgresAddress extends Partial<Record<(typeof parameterNames)[number], string>> {
  /** A host name, an IP address, or the folder of a Unix socket. */
  readonly host: string;
  readonly port: string;
  readonly database: string;
}

export function isPostgresUrl(store: string): boolean {
  return /^postgres(?:ql)?:\/\//u.test(store);
}

/** A file needs one of the usual extensions, so that a mistyped URL or keyword does not become an empty database. */
export function isSqlitePath(store: string): boolean {
  return /\.(?:db|sqlite3?)$/u.test(store) && !/:\/\/|password=|^(?:sqlite|file):/u.test(store);
}

/** Returns the path that a message proposes for a new store, in the folder of a SQLite file. */
export function newStoreBeside(path: string): string {
  return path.replace(/\.\w+$/u, '-new$&');
}

/** Returns the parts of a PostgreSQL URL, or the reason why it is invalid. */
export function parsePostgresUrl(text: string): PostgresAddress | string {
  if (severalHosts.test(text)) return oneHost;
  const parts = partsOf(text);
  if (parts === undefined)
    return 'is malformed, or has a character such as / ? # % in its password that is not percent-encoded';
  const { query, ...address } = parts;
  if (Object.keys(query).some((name) => !parameterNames.some((known) => known === name)))
    return `has a parameter other than ${parameterNames.join(', ')}`;
  const whole: PostgresAddress = { ...address, ...query };
  if (whole.host === '' || whole.host.includes(',')) return oneHost;
  if (!/^[1-9]\d*$/u.test(whole.port) || Number(whole.port) > 65_535) return 'has an invalid port';
  if (!sslModes.includes(whole.sslmode ?? 'disable'))
    return `has an sslmode other than ${sslModes.join(', ')}`;
  if (!channelBindings.includes(whole.channel_binding ?? 'disable'))
    return `has a channel_binding other than ${channelBindings.join(', ')}`;
  return whole;
}

function partsOf(text: string): (PostgresAddress & { query: Record<string, string> }) | undefined {
  // libpq allows a user without a host, which the URL standard does not.
  const url = URL.parse(text.replace('@/', '@no.host.invalid/'));
  // These characters show that a part of the password was taken for something else.
  if (url?.hash !== '' || /[@/]/u.test(url.pathname.slice(1))) return undefined;
  try {
    return {
      host: decodeURIComponent(url.hostname).replaceAll(/^no\.host\.invalid$|^\[|\]$/gu, ''),
      port: url.port || '5432',
      user: decodeURIComponent(url.username),
      password: decodeURIComponent(url.password),
      database: decodeURIComponent(url.pathname.slice(1)),
      query: Object.fromEntries(new URLSearchParams(url.search.replaceAll('+', '%2B'))),
    };
  } catch {
    // A percent sign begins no valid escape.
    return undefined;
  }
}

/** Whether two stores are PostgreSQL URLs that differ at most in their passwords. */
export function isSameLogin(one: string, other: string): boolean {
  const [first, second] = [one, other].map((store) => {
    const address = isPostgresUrl(store) ? parsePostgresUrl(store) : '';
    return typeof address === 'string' ? undefined : JSON.stringify({ ...address, password: '' });
  });
  return first !== undefined && first === second;
}

/** Names a store for operators, without the user, the password or the parameters of a URL. */
export function describeStore(store: string): string {
  if (store === memoryStore) return store;
  if (!isPostgresUrl(store)) return `SQLite file ${store}`;
  const address = parsePostgresUrl(store);
  if (typeof address === 'string') return 'PostgreSQL';
  const { host, port, database } = address;
  return `PostgreSQL at ${formatHostPort(host, Number(port))}/${database}`;
}
