import type { Socket } from 'node:dgram';
import { isTestedNode } from './tested-versions.ts';

interface UdpHandle {
  readonly fd?: number;
  readonly recvStop?: () => void;
}

/** Returns the libuv handle of a bound socket. Node has no public API for it, so callers must also work without it. */
export function udpHandleOf(socket: Socket): UdpHandle | undefined {
  if (!isTestedNode) return undefined;
  const symbol = Object.getOwnPropertySymbols(socket).find(
    ({ description }) => description === 'state symbol',
  );
  return symbol && (socket as unknown as Record<symbol, { handle?: UdpHandle }>)[symbol]?.handle;
}
