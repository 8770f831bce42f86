import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { hepLimits } from '../limits.ts';
import { plainAddress } from '../../../../base/network.ts';
import { numericLookup } from '../../../io/address.ts';
import type { SocketEnd } from '../../../io/sip-mirror.ts';

/** A placeholder port, because `connect` requires one. No datagram is sent to it. */
const anyPort = 9;

/** Finds the real local address of a socket that is bound to a wildcard address. */
export class OwnAddress {
  /** The local IP address that this host uses to reach each remote address, cached by remote address. */
  readonly #known = new Map<string, string>();
  #untilMs = 0;

  /**
   * Returns the local address and port of a socket (`end`). A wildcard address is replaced by the source address that
   * this host uses to reach the given remote address.
   */
  towards(end: SocketEnd, { address: far }: SocketEnd, nowMs: number): SocketEnd {
    const { address, port } = end;
    // A socket reports its address in the shortest form, so a wildcard address has only these two spellings.
    if (address !== '0.0.0.0' && address !== '::') return end;
    if (nowMs >= this.#untilMs || this.#known.size >= hepLimits.routesRemembered) {
      this.#known.clear();
      this.#untilMs = nowMs + hepLimits.routesRememberedMs;
    }
    let own = this.#known.get(far);
    if (own === undefined) {
      own = addressTowards(far);
      if (own === undefined) return end;
      this.#known.set(far, own);
    }
    return { address: own, port };
  }
}

/**
 * Looks up the kernel's source address for a destination by connecting a UDP socket, which sends no packet. Returns
 * undefined if no socket can be opened.
 */
function addressTowards(far: string): string | undefined {
  const socket = createSocket({ type: isIPv6(far) ? 'udp6' : 'udp4', lookup: numericLookup });
  // If there is no route, the socket keeps the wildcard address.
  socket.on('error', () => undefined);
  try {
    // The numeric lookup calls back synchronously, so the socket is connected when `connect` returns.
    socket.connect(anyPort, far);
    return plainAddress(socket.address().address);
  } catch {
    // The process is out of file descriptors. That must not fail the SIP message that is being copied.
    return undefined;
  } finally {
    socket.close();
  }
}
