import type {
  MonitoredServer,
  SipMonitor,
  SipServerTransport,
} from '../../../cluster/availability/sip-monitor.ts';
import type { UpstreamTlsConfig } from '../../config/sections/server-settings.ts';
import type { HealthConfig } from '../../config/config.ts';
import { UpstreamAddresses, type UpstreamAddressesOptions } from './addresses.ts';

/**
 * The SIP server of one instance. It listens at its host and port, and sends from there over UDP. Its transport applies
 * to messages to the server; the server itself may send over any transport.
 */
export interface SipServer extends MonitoredServer {
  /** The certificates for the transport `tls`. */
  readonly tls?: UpstreamTlsConfig;
  /** Further sources from which the server sends, as `ip` or `ip:port`. The port defaults to `port`. */
  readonly extraServerNodes: readonly string[];
  /** The pool of the server's instance; omitted for the default pool. */
  readonly pool?: string | undefined;
  /** The health settings of that pool, which take precedence over those for all servers. */
  readonly health?: HealthConfig;
}

/** An entry of `extraServerNodes`. */
export type ServerNode = Pick<SipServer, 'host' | 'port'>;

interface SocketTransport extends SipServerTransport {
  /** Connects the UDP socket to the server's current address, which may have changed. */
  connectSocket?(): Promise<void>;
  followSharedAddress?(): Promise<void>;
}

/** The addresses of one upstream SIP server, and the socket that follows them. */
export class UpstreamSipServer {
  readonly server: SipServer;
  readonly monitor: SipMonitor;
  readonly addresses: UpstreamAddresses;
  readonly sender: SocketTransport;
  /** The TCP or TLS transports to the `extraServerNodes` that have had messages, by `host:port`. */
  readonly nodeSenders = new Map<string, SipServerTransport>();
  /** Whether a DNS lookup is running. A missing address during the lookup does not count against the server. */
  isResolving = false;

  constructor(
    server: SipServer,
    monitor: SipMonitor,
    options: Pick<UpstreamAddressesOptions, 'local' | 'lookup'>,
    senderFor: (server: UpstreamSipServer) => SocketTransport,
  ) {
    this.server = server;
    this.monitor = monitor;
    this.addresses = new UpstreamAddresses({ ...options, ...server });
    this.sender = senderFor(this);
  }

  /** Returns whether this is the server's own address and port. */
  isAt(address: string, port: number): boolean {
    return port === this.server.port && this.addresses.isOwn(address);
  }

  /**
   * Resolves the host name again. Only one lookup runs at a time, because each may block a thread while DNS is down.
   */
  async resolve(): Promise<void> {
    if (this.isResolving) return;
    this.isResolving = true;
    try {
      await this.addresses.resolve();
      await this.connect();
    } finally {
      this.isResolving = false;
    }
  }

  /** Connects the UDP socket to the server's current address. */
  async connect(): Promise<void> {
    await this.sender.connectSocket?.();
    this.monitor.resolved();
  }
}
