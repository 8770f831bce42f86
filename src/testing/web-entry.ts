import type { Core } from '../host/core/core.ts';
import { MemoryListener, type Visit } from '../proxy/http-proxy/exchange/memory-listener.ts';
import type { ExchangeContext } from '../proxy/http-proxy/exchange/ports.ts';

export type { Page, Visit } from '../proxy/http-proxy/exchange/memory-listener.ts';

/** Returns the context of a listener without a socket. */
export function contextOf({ http }: Core): ExchangeContext {
  return http.memoryContext();
}

/** The HTTP listener of a simulated peer. */
export class WebEntry extends MemoryListener {
  constructor({ http, world }: Core) {
    super(http.memoryContext(), world.clock);
  }

  /** Starts a request, and returns a function that closes the client's connection. */
  enter(visit: Visit): () => void {
    const connection = this.open(visit);
    connection.begin();
    return () => connection.disconnect();
  }
}
