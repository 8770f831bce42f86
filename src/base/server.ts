/** A remote server: an application server without a peer of its own, to which every peer can send requests directly. */
export interface Server {
  /** The instance name, which is unique among peers and servers. */
  readonly name: string;
  /** Set if the name shows an address or a host name, so that stamps must conceal it. Each peer sets it for itself. */
  readonly hasDerivedName?: true;
  readonly sip?: ServerAddress & { readonly transport: 'udp' | 'tcp' | 'tls' };
  readonly http?: ServerAddress;
  /** The suffix that the server appends to its HTTP session IDs, after the last dot, to identify itself. */
  readonly jvmRoute?: string;
  /** The server's relative share of the routing keys. The normal weight is 1. */
  readonly weight: number;
  /** The server's pool; omitted for the default pool. */
  readonly pool?: string;
  /** The server's machine, for `hashBy: machine`. The default is the host of its address. */
  readonly machine?: string;
  /** New sessions go to the servers with the lowest priority number. The default is 1; a standby has 2. */
  readonly priority?: number;
  /** When the server fails, instances of the same group are the first choice for its sessions. */
  readonly group?: string;
  /** The number of concurrent calls at which the server gets no new sessions. */
  readonly callsMax?: number;
  /** The instance that takes over this server's sessions when it fails. */
  readonly heir?: string;
  /** A `draining` server keeps its sessions but gets no new ones. The sessions of a `disabled` server fail over. */
  readonly status?: 'draining' | 'disabled';
}

/** The transports towards a SIP server, as a Via header spells them. */
export const viaTransports = { udp: 'UDP', tcp: 'TCP', tls: 'TLS' } as const;

export interface ServerAddress {
  /** An IP address or host name. An IPv6 address has no brackets. */
  readonly host: string;
  readonly port: number;
}
