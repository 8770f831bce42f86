import type { DnsAnswer, DnsType } from './dns-message.ts';
import { parseDnsServer, sendQuery, type DnsServer, type DnsTransport } from './dns-query.ts';

interface Path {
  readonly server: DnsServer;
  readonly transport: DnsTransport;
}

/** The records of a name, or the reason why no name server returned them. */
export type DnsResult<Type extends DnsType> =
  | { readonly ok: true; readonly value: DnsAnswer<Type>; readonly server: string }
  | { readonly ok: false; readonly fault: string };

/**
 * Sends a series of queries to a list of name servers. Each query starts with the server and transport that responded
 * last, so that an unreachable server or a blocked TCP port delays only the first query.
 */
export class NameServers {
  readonly #timeoutMs: number;
  readonly #tries: number;
  #paths: readonly Path[];

  /**
   * @param timeoutMs the timeout of one query to one server over one transport
   * @param tries the number of times that each server is tried
   */
  constructor(servers: readonly string[], timeoutMs: number, tries: number) {
    this.#timeoutMs = timeoutMs;
    this.#tries = tries;
    this.#paths = servers.map(parseDnsServer).flatMap((server): Path[] => [
      { server, transport: 'tcp' },
      { server, transport: 'udp' },
    ]);
  }

  /** @param prefers with `tcp`, UDP is the fallback; with `udp`, TCP is used only after a truncated response */
  async query<Type extends DnsType>(
    name: string,
    type: Type,
    prefers: DnsTransport,
    signal: AbortSignal,
  ): Promise<DnsResult<Type>> {
    const paths = this.#paths.filter(({ transport }) => prefers === 'tcp' || transport === 'udp');
    let cause = 'no name server is configured';
    for (const path of Array.from({ length: this.#tries }, () => paths).flat()) {
      if (signal.aborted) return { ok: false, fault: `the lookup of ${name} timed out` };
      const result = await this.#attempt(name, type, path, signal);
      if (result.ok) {
        const rank = (it: Path): number => Number(it !== path) + Number(it.server !== path.server);
        if (prefers === 'tcp') this.#paths = this.#paths.toSorted((a, b) => rank(a) - rank(b));
        return result;
      }
      cause = result.fault;
    }
    return { ok: false, fault: `the ${type} query for ${name} failed: ${cause}` };
  }

  async #attempt<Type extends DnsType>(
    name: string,
    type: Type,
    { server, transport }: Path,
    signal: AbortSignal,
  ): Promise<DnsResult<Type>> {
    const address = `${server.host} port ${server.port}`;
    const stop = new AbortController();
    const abort = (): void => stop.abort();
    const timer = setTimeout(abort, this.#timeoutMs);
    signal.addEventListener('abort', abort);
    try {
      const value = await sendQuery(name, type, server, stop.signal, transport);
      return { ok: true, value, server: address };
    } catch (error) {
      const cause = stop.signal.aborted ? 'no response' : (error as Error).message;
      return { ok: false, fault: `${address}: ${cause}` };
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', abort);
    }
  }
}
