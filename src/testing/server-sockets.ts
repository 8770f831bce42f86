import type { SipMonitor, SipServerTransport } from '../cluster/availability/sip-monitor.ts';
import type { Core } from '../host/core/core.ts';
import type { SipServerSockets } from '../host/core/sip-servers.ts';
import type { ServerNode, SipServer } from '../host/io/upstream-sip/server.ts';
import { hasStatusLine } from '../protocol/sip/index.ts';
import type { Arrival, ListenerNames } from '../proxy/sip-proxy/arrival.ts';
import type { ResponseTarget } from '../proxy/sip-proxy/sip-target.ts';

/** Carries the messages of one simulated peer to its SIP servers. */
export interface ServerNetwork {
  /**
   * Sends a request or a response. Returns false if it fails at once.
   * @param refused called later if the message has caused a transport error
   * @param isShared whether it is to leave from the address that the peers share, if that is possible
   */
  send(server: SipServer, message: Buffer, refused: () => void, isShared?: boolean): boolean;
  /** Sends an OPTIONS probe. */
  probe(server: SipServer, probe: Buffer, refused: () => void, isShared?: boolean): void;
  hasSharedAddress?(server: SipServer): boolean;
  /** Whether the server's port is closed, which a keep-alive reveals. */
  isRefusing(server: SipServer): boolean;
  connectionCount?(server: SipServer): number;
  answer(flow: string, target: ResponseTarget): void;
}

/** A simulated peer, as its server sockets see it. */
interface SocketOwner {
  readonly core: Pick<Core, 'sip' | 'world'>;
  readonly internal: ListenerNames;
  run(action: () => void): void;
}

const reason = 'ECONNREFUSED';

/** Replaces `io/upstream-sip/` in a simulation. Like those sockets, it reports traffic and errors to the monitors. */
export class SimulatedServerSockets implements SipServerSockets {
  readonly localAddress: string;
  readonly listeners: readonly ListenerNames[];
  readonly #peer: SocketOwner;
  readonly #network: ServerNetwork;
  #monitors: ReadonlyMap<string, SipMonitor> = new Map();

  constructor(peer: SocketOwner, network: ServerNetwork) {
    const { internal } = peer;
    this.#peer = peer;
    this.#network = network;
    this.localAddress = internal.own;
    this.listeners = [internal, { ...internal, transport: 'TCP' }];
  }

  open(server: SipServer, monitor: SipMonitor): SipServerTransport {
    const peer = this.#peer;
    const network = this.#network;
    const { clock } = peer.core.world;
    const deliver = (message: Buffer, isShared?: boolean): boolean => {
      if (monitor.isRefusing) return false;
      const refused = (): void => peer.run(() => this.refused(message, server.instance));
      if (network.send(server, message, refused, isShared)) return true;
      // Real sockets report an error after the pipeline has returned.
      clock.schedule(clock.now(), () => monitor.refused(reason));
      return false;
    };
    clock.schedule(clock.now(), () => monitor.tick(clock.now()));
    return {
      deliver,
      deliverResponse: deliver,
      connectionCount: () => network.connectionCount?.(server) ?? 0,
      // The keep-alive also stands in for the DNS refresh of real sockets, which has the same interval.
      keepAlive: () => (network.isRefusing(server) ? monitor.refused(reason) : monitor.resolved()),
      hasSharedAddress: () => network.hasSharedAddress?.(server) === true,
      probe: (probe, isShared) =>
        network.probe(server, probe, () => peer.run(() => monitor.refused(reason)), isShared),
      stop: () => undefined,
    };
  }

  sendToNode(server: SipServer, node: ServerNode, message: Buffer): void {
    this.#network.send({ ...server, ...node }, message, () => undefined);
  }

  resolve(): void {
    // A simulated server has no host name.
  }

  serversChanged(monitors: ReadonlyMap<string, SipMonitor>): void {
    this.#monitors = monitors;
  }

  start(bound: () => void): Promise<void> {
    bound();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    return Promise.resolve();
  }

  answer(flow: string, target: ResponseTarget): void {
    this.#network.answer(flow, target);
  }

  receiveRequest(message: Buffer, arrival: Arrival, instance: string | undefined): void {
    this.#monitors.get(instance ?? '')?.heard(arrival.transport);
    this.#peer.core.sip.serverRequest(message, arrival, instance);
  }

  /** @param transport by default, the one that is configured for the server */
  receiveResponse(message: Buffer, instance: string | undefined, transport?: string): void {
    const monitor = this.#monitors.get(instance ?? '');
    if (monitor?.responded(message, transport ?? monitor.transport) === true) return;
    this.#peer.core.sip.serverResponse(message, instance);
  }

  /** Reports the transport error that a message to a server has caused. */
  refused(message: Buffer, instance: string): void {
    this.#monitors.get(instance)?.refused(reason);
    if (!hasStatusLine(message)) this.#peer.core.sip.serverUnreachable(message, instance);
  }
}
