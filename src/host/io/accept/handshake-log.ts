import type { Log } from '../../../base/log.ts';
import { formatHostPort } from '../../../base/network.ts';
import type { Source } from './handshake.ts';
import { handshakeLogLimits } from './limits.ts';

/**
 * Logs the failed TLS handshakes of one listener. A source gets one line for each reason in a period, so that a scanner
 * neither fills the log nor hides another client. The lines are no warnings, because anybody can cause them.
 */
export class HandshakeLog {
  readonly #log: Log<'info'>;
  readonly #listener: string;
  /** The addresses that have been logged in this period, by reason. */
  readonly #logged = new Map<string, Set<string | undefined>>();
  #periodEndMs = -Infinity;

  constructor(log: Log<'info'>, listen: Source) {
    this.#log = log;
    this.#listener = formatHostPort(listen.address, listen.port);
  }

  failed(reason: string, client: Source | undefined, nowMs: number): void {
    const { periodMs, sourcesMax } = handshakeLogLimits;
    if (nowMs >= this.#periodEndMs) {
      this.#periodEndMs = nowMs + periodMs;
      this.#logged.clear();
    }
    const addresses = this.#logged.get(reason) ?? new Set();
    if (addresses.size >= sourcesMax || addresses.has(client?.address)) return;
    this.#logged.set(reason, addresses.add(client?.address));
    const source = client && formatHostPort(client.address, client.port);
    this.#log.info({ source, reason, listener: this.#listener }, "a client's TLS handshake failed");
  }
}
