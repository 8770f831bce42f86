import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { checkServerIdentity, type ConnectionOptions } from 'node:tls';
import pg from 'pg';
import type { PostgresAddress } from '../../../base/store-address.ts';
import { storeDriverLimits } from './limits.ts';
import { postgresFault } from './postgres-faults.ts';
import { closedFault } from './store-connection.ts';

/** The connections of one process to PostgreSQL. They are opened when a query needs them. */
export class PostgresPool {
  readonly #address: PostgresAddress;
  readonly #sockets = new Set<Socket>();
  #pool: pg.Pool | undefined;
  #isClosed = false;

  constructor(address: PostgresAddress) {
    this.#address = address;
  }

  close(): Promise<void> {
    if (!this.#isClosed) void this.#pool?.end();
    this.#isClosed = true;
    // An orderly end would wait for a server that may be silent.
    for (const socket of this.#sockets) socket.destroy();
    return Promise.resolve();
  }

  /** Returns the first row. The pool closes a connection on which a query has failed. */
  async query<Row>(
    text: string,
    values: unknown[] = [],
    timeoutMs: number = storeDriverLimits.replyTimeoutMs,
  ): Promise<Row> {
    if (this.#isClosed) throw closedFault();
    const query = { text, values, query_timeout: timeoutMs };
    try {
      const results = await (this.#pool ??= this.#createPool()).query(query);
      // A text with several statements has a list of results.
      return [results].flat()[0]!.rows[0] as Row;
    } catch (error) {
      throw postgresFault(error);
    }
  }

  #createPool(): pg.Pool {
    const address = this.#address;
    const { host, port, user, password, database, options } = address;
    const pool = new pg.Pool({
      ...{ host, port: Number(port), user, password, database, options },
      application_name: address.application_name ?? 'sailring',
      // The pool copies its settings, so each connection would otherwise keep the certificates of the first.
      Client: class extends pg.Client {
        constructor(settings?: pg.ClientConfig) {
          super({ ...settings, password, ssl: tlsOf(address) });
          // The driver would otherwise take PGOPTIONS, which a module may have set for a database of its own.
          Object.assign(Reflect.get(this, 'connectionParameters') as object, { options });
        }
      },
      enableChannelBinding: address.channel_binding === 'require',
      max: storeDriverLimits.connectionsMax,
      connectionTimeoutMillis: storeDriverLimits.connectTimeoutMs,
      idleTimeoutMillis: storeDriverLimits.idleTimeoutMs,
      stream: () => {
        const socket = new Socket().on('close', () => this.#sockets.delete(socket));
        this.#sockets.add(socket);
        return socket;
      },
    });
    // The pool has dropped an idle connection that failed, and the next operation opens another.
    return pool.on('error', () => undefined);
  }
}

/** A connection that leaves this host uses TLS unless the URL disables it, and every mode with TLS verifies the server. */
function tlsOf(address: PostgresAddress): ConnectionOptions | false {
  const { host, sslrootcert = 'system', sslcert, sslkey } = address;
  const isLocal = /^(?:\/|localhost$|127(?:\.\d+){3}$|::1$)/u.test(host);
  const { sslmode = isLocal && !address.sslrootcert ? 'disable' : 'verify-full' } = address;
  if (sslmode === 'disable') return false;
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
