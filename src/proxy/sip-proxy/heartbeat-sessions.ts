import { isRecord } from '../../base/is-record.ts';
import type { Server } from '../../base/server.ts';
import { serverLimits } from '../../cluster/state/limits.ts';
import { serverOf } from './heartbeat.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';

/** The response to an HTTP heartbeat message, and its effect on the list of servers. */
export interface HeartbeatResult {
  readonly answer: Readonly<Record<string, 'OK' | 'NOK'>>;
  /** The server to register or refresh. */
  readonly living?: Server;
  /** The server to remove. */
  readonly stopped?: Server;
}

/**
 * Implements Restcomm's HTTP heartbeat protocol. `start` registers a server's address under a `sessionId`, `heartbeat`
 * keeps it alive, `shutdown` drains it and `stop` removes it. A server whose heartbeat gets `NOK` sends `start` again,
 * so this table may safely lose entries.
 */
export class HeartbeatSessions {
  readonly #servers = new OldestFirstMap<string, Server>(serverLimits.serversMax);

  /**
   * @param message the parsed JSON, such as `{"start": {…}}`
   * @param address the source address of the message
   * @returns undefined if the message is not part of the protocol
   */
  take(message: unknown, address: string): HeartbeatResult | undefined {
    if (!isRecord(message)) return undefined;
    const [command = ''] = Object.keys(message);
    const fields = message[command];
    if (!isRecord(fields)) return undefined;
    const id = String(fields['sessionId']);
    if (command === 'start') return this.#start(id, fields, address);
    const server = this.#servers.get(id);
    switch (command) {
      case 'heartbeat':
        return server === undefined
          ? { answer: { heartbeat: 'NOK' } }
          : { answer: { heartbeat: 'OK' }, living: server };
      case 'shutdown':
        return { answer: { shutdown: 'OK' }, ...this.#leaving(id, server) };
      case 'stop':
        this.#servers.delete(id);
        return { answer: { stop: 'OK' }, ...(server === undefined ? {} : { stopped: server }) };
      default:
        return undefined;
    }
  }

  #start(id: string, fields: Readonly<Record<string, unknown>>, address: string): HeartbeatResult {
    const texts = Object.entries(fields).map(([name, value]) => [name, String(value)] as const);
    const server = serverOf(new Map(texts), address);
    if (server === undefined) return { answer: { start: 'NOK' } };
    this.#servers.set(id, server);
    return { answer: { start: 'OK' }, living: server };
  }

  #leaving(id: string, server: Server | undefined): Pick<HeartbeatResult, 'living'> {
    if (server === undefined) return {};
    const living: Server = { ...server, status: 'draining' };
    this.#servers.set(id, living);
    return { living };
  }
}
