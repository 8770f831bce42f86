import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { userInfo } from 'node:os';
import { checkServerIdentity, type ConnectionOptions } from 'node:tls';
import { callbackify } from 'node:util';
import pg from 'pg';
import type { PostgresAddress } from '../../../base/store-address.ts';
import { loginFault } from './postgres-faults.ts';

type LoginCallback = Parameters<pg.Client['connect']>[0];

const { BOOL, INT2, INT4, FLOAT8, JSON: JSON_TEXT, JSONB } = pg.types.builtins;
const jsonTypes = new Set<number>([INT2, INT4, FLOAT8, JSON_TEXT, JSONB]);

/** Reads booleans, numbers and JSON. Any other type stays text, so a query returns a list as JSON. */
function parserOf(type: typeof BOOL): (text: string) => unknown {
  if (jsonTypes.has(type)) return JSON.parse;
  return type === BOOL ? (text) => text === 't' : String;
}

/**
 * One connection to PostgreSQL. A module may use `pg` for a database of its own, so the settings that `pg` takes from its
 * global state or from the environment are fixed here.
 */
export class PostgresClient extends pg.Client {
  /** Whether the login has proved that the server itself is the other end of the TLS connection. */
  isChannelBound = false;
  readonly #address: PostgresAddress;
  readonly #tls: ConnectionOptions | false;

  constructor(address: PostgresAddress, stream: () => Socket) {
    const { host, port, password, database, options, channel_binding = 'disable' } = address;
    const tls = sslModeOf(address) !== 'disable' && {};
    const enableChannelBinding = tls !== false && channel_binding !== 'disable';
    super({
      ...{ host, port: Number(port), password, database, stream, enableChannelBinding },
      user: address.user === '' ? defaultUser() : address.user,
      application_name: address.application_name ?? 'sailring',
      client_encoding: 'utf8',
      ssl: tls,
      sslnegotiation: 'postgres',
      types: { getTypeParser: parserOf },
    });
    // `pg` replaces an empty value of these settings with its default.
    Object.assign(this, { binary: false });
    Object.assign(Reflect.get(this, 'connectionParameters') as object, { options });
    this.#address = address;
    this.#tls = tls;
    this.connection.on('authenticationSASL', ({ mechanisms }: { mechanisms: string[] }) => {
      this.isChannelBound = enableChannelBinding && mechanisms.includes('SCRAM-SHA-256-PLUS');
    });
  }

  override connect(): Promise<pg.Client>;
  override connect(done: LoginCallback): void;
  override connect(done?: LoginCallback): Promise<pg.Client> | void {
    if (done === undefined) return this.#logIn();
    callbackify(() => this.#logIn())(done as (error: Error | null) => void);
  }

  /** The TLS files are read here, because the pool does not catch an error of the constructor. */
  async #logIn(): Promise<pg.Client> {
    try {
      if (this.#tls !== false) Object.assign(this.#tls, tlsOf(this.#address));
      return await super.connect();
    } catch (error) {
      throw loginFault(error);
    }
  }
}

/** A container may run with a user ID that has no name. The server then asks for one. */
function defaultUser(): string | undefined {
  try {
    return process.env['PGUSER'] ?? process.env['USER'] ?? userInfo().username;
  } catch {
    return undefined;
  }
}

/** A connection that leaves this host uses TLS unless the URL disables it. */
function sslModeOf({ host, sslmode, sslrootcert }: PostgresAddress): string {
  const isLocal = /^(?:\/|localhost$|127(?:\.\d+){3}$|::1$)/u.test(host);
  return sslmode ?? (isLocal && !sslrootcert ? 'disable' : 'verify-full');
}

/** Every mode with TLS verifies the server. */
function tlsOf(address: PostgresAddress): ConnectionOptions {
  const { host, sslmode, sslrootcert = 'system', sslcert, sslkey } = address;
  // A public CA signs anybody's certificate, so only a private one may stand in for the check of the name.
  const checksName = sslmode !== 'verify-ca' || sslrootcert === 'system';
  return {
    ...(sslrootcert !== 'system' && { ca: readFileSync(sslrootcert) }),
    ...(sslcert !== undefined && { cert: readFileSync(sslcert) }),
    ...(sslkey !== undefined && { key: readFileSync(sslkey) }),
    checkServerIdentity: (_, certificate) =>
      checksName ? checkServerIdentity(host, certificate) : undefined,
  };
}
