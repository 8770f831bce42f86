import { Socket } from 'node:net';
import pg from 'pg';
import type { PostgresAddress } from '../../../base/store-address.ts';
import { outsideModule } from '../../../sessions/module/pending-timers.ts';
import { storeDriverLimits } from './limits.ts';
import { PostgresClient } from './postgres-client.ts';
import { postgresFault } from './postgres-faults.ts';
import { closedFault } from './store-connection.ts';

/** The connections of one process to PostgreSQL. They are opened when a query needs them. */
export class PostgresPool {
  #address: PostgresAddress;
  readonly #sockets = new Set<Socket>();
  #pool: pg.Pool | undefined;
  #isClosed = false;
  #isChannelBound = false;

  constructor(address: PostgresAddress) {
    this.#address = address;
  }

  setPassword(password: string): void {
    this.#address = { ...this.#address, password };
  }

  /** Returns the protections that the URL asks for, and that the latest connection lacks. */
  risks(): string[] {
    if (this.#address.channel_binding !== 'require' || this.#isChannelBound) return [];
    return [
      'the URL requires channel binding, but the connection has none; use TLS and a SCRAM password, or remove channel_binding from the URL',
    ];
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
      const results = await outsideModule(() => (this.#pool ??= this.#createPool()).query(query));
      // A text with several statements has a list of results.
      return [results].flat()[0]!.rows[0] as Row;
    } catch (error) {
      throw postgresFault(error);
    }
  }

  #createPool(): pg.Pool {
    const address = (): PostgresAddress => this.#address;
    const stream = (): Socket => {
      const socket = new Socket().on('close', () => this.#sockets.delete(socket));
      this.#sockets.add(socket);
      return socket;
    };
    const pool = new pg.Pool({
      Client: class extends PostgresClient {
        constructor() {
          super(address(), stream);
        }
      },
      max: storeDriverLimits.connectionsMax,
      connectionTimeoutMillis: storeDriverLimits.connectTimeoutMs,
      idleTimeoutMillis: storeDriverLimits.idleTimeoutMs,
    });
    pool.on('connect', (client) => {
      this.#isChannelBound = client instanceof PostgresClient && client.isChannelBound;
    });
    // The pool has dropped an idle connection that failed, and the next operation opens another.
    return pool.on('error', () => undefined);
  }
}
