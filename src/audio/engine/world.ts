import type { Addressed, Endpoint, Report, StreamOutcome } from './messages.ts';

export interface UdpSocket {
  /** Sends a packet. A failure is ignored, as a loss in the network would be. */
  send(bytes: Uint8Array, to: Endpoint): void;
  close(): void;
}

export interface ServiceSocket {
  send(text: string): void;
  close(code: number): void;
}

/** The events of a WebSocket, which are never reported from within a method of the world or the socket. */
export interface ServiceListener {
  opened(): void;
  message(text: string): void;
  closed(outcome: StreamOutcome): void;
}

/** All that the engine needs from outside. `worker.ts` supplies the real world, and `sailring/testing` a simulated one. */
export interface EngineWorld {
  /** Returns monotonic time in ms. */
  now(): number;
  schedule(atMs: number, callback: () => void): void;
  /** Returns an unpredictable integer from 0 to below `limit`. */
  random(limit: number): number;
  /** Binds a UDP port, or returns the code of the error, such as `EADDRINUSE`. */
  bind(port: number, received: (bytes: Uint8Array, from: Endpoint) => void): UdpSocket | string;
  connect(
    url: string,
    headers: Readonly<Record<string, string>>,
    listener: ServiceListener,
  ): ServiceSocket;
  report(report: Addressed<Report>): void;
}
