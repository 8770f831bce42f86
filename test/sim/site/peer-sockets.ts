import { viaTransports } from '../../../src/base/server.ts';
import type { Config } from '../../../src/host/config/index.ts';
import { maySendFromInternal } from '../../../src/host/config/sections/floating.ts';
import type { FloatingSockets, World } from '../../../src/host/core/world.ts';
import type { SipServer } from '../../../src/host/io/upstream-sip/server.ts';
import type { ListenerNames, SipTransport } from '../../../src/proxy/sip-proxy/arrival.ts';
import {
  applicationTcpFlow,
  applicationUdpFlow,
  flowLetters,
  flowTransports,
  isClientUdpFlow,
} from '../../../src/proxy/sip-proxy/flows/flow-id.ts';
import { publicAddress } from '../../../src/testing/configs.ts';
import type { SimulatedPeer, SipIo } from '../../../src/testing/peer.ts';
import type { ServerNetwork } from '../../../src/testing/server-sockets.ts';
import type { SimulatedEngine } from './simulated-engine.ts';
import {
  ChannelPool,
  hostOf,
  loopback,
  splitAddress,
  type Channel,
  type Endpoint,
  type Wire,
} from './wire.ts';

/** The port of each listener, on the public address and on each peer's own address. */
export const listenerPorts = { UDP: 5060, TCP: 5060, TLS: 5061, WS: 8080 } as const;
export type ClientTransport = keyof typeof listenerPorts;
export const clientTransports = Object.keys(listenerPorts) as ClientTransport[];

export function publicAddressOf(transport: ClientTransport): string {
  return `${splitAddress(publicAddress).address}:${listenerPorts[transport]}`;
}

export interface PeerSocketsOptions {
  readonly sendsFromOwnAddress?: boolean | undefined;
  readonly wire: Wire;
  /** The configured listeners, of which only the keys `name`, `media` and `trunksOnly` apply. */
  readonly listeners: Config['sip']['listeners'];
  readonly floating: Config['sip']['floating'];
  /** Whether the host has the addresses of `floating` at the moment. */
  readonly hasSharedAddresses: () => boolean;
  /** Whether those addresses belong to a sprayer, so that no host is their holder. */
  readonly isSprayed: boolean;
  readonly engines: readonly SimulatedEngine[];
  /** The `ip:port` of the server of each instance. */
  readonly servers: ReadonlyMap<string, string>;
  /** The IP addresses of each DNS name, in the order in which they are tried. */
  readonly dns: ReadonlyMap<string, readonly string[]>;
}

/** Connects one peer to the wire, as `io/sip/` and `io/upstream-sip/` connect a real peer to its sockets. */
export class PeerSockets {
  /** The endpoint that faces clients and carriers. */
  readonly outer: Endpoint;
  /** The endpoint that faces servers. */
  readonly inner: Endpoint;
  /** The peer's own IP address towards clients and carriers. */
  readonly host: string;
  readonly #peer: SimulatedPeer<unknown>;
  readonly #options: PeerSocketsOptions;
  readonly #listeners: readonly ListenerNames[];
  readonly #outerPool: ChannelPool;
  readonly #ownPool: ChannelPool;
  readonly #innerPool: ChannelPool;
  readonly #flows = new Map<Channel, string>();
  readonly #connections = new Map<string, Channel>();

  constructor(peer: SimulatedPeer<unknown>, options: PeerSocketsOptions) {
    const { wire } = options;
    this.#peer = peer;
    this.#options = options;
    this.outer = this.#endpoint((bytes, channel) => this.#fromOutside(bytes, channel));
    this.inner = this.#endpoint((bytes, channel) => this.#fromServer(bytes, channel));
    this.host = splitAddress(peer.address).address;
    // By default, messages to the outside leave from the public address, as with a floating address or source NAT.
    this.#outerPool = new ChannelPool(wire, this.outer, publicAddress);
    this.#ownPool = new ChannelPool(wire, this.outer, `${this.host}:${listenerPorts.UDP}`);
    this.#innerPool = new ChannelPool(wire, this.inner, peer.internal.own);
    const keysOf = (
      transport: string,
    ): Pick<ListenerNames, 'name' | 'media' | 'mediaOptions' | 'trunksOnly'> => {
      const { name, media, mediaOptions, trunksOnly } =
        options.listeners.find((it) => it.transport === transport.toLowerCase()) ?? {};
      return {
        ...(name !== undefined && { name }),
        ...(media && { media }),
        ...(mediaOptions && { mediaOptions }),
        ...(trunksOnly === true && { trunksOnly }),
      };
    };
    this.#listeners = clientTransports.map((transport, index) => ({
      type: 'default',
      transport,
      advertised: publicAddressOf(transport),
      own: `${splitAddress(peer.address).address}:${listenerPorts[transport]}`,
      isV6: false,
      ...keysOf(transport),
      flow: `${flowLetters[transport]}${index}`,
    }));
    for (const { transport, own } of this.#listeners) wire.listen(transport, own, () => this.outer);
    wire.listen('UDP', peer.internal.own, () => this.inner);
    wire.listen('TCP', peer.internal.own, () => this.inner);
  }

  /** Reports each WebSocket of this peer that has closed since the last call as a closed page. */
  reportClosedPages(): void {
    for (const [flow, { transport, isOpen }] of this.#connections) {
      if (transport !== 'WS' || isOpen) continue;
      this.#connections.delete(flow);
      this.#peer.run(() => this.#peer.core.features.pages.closed(flow));
    }
  }

  io(defaults: World): SipIo {
    const send: ServerNetwork['send'] = (server, message, refused, isShared) => {
      const { host, port, transport } = server;
      if (isShared === true && this.#hasSharedAddress(server))
        this.#sendFromShared(`${host}:${port}`, message, refused);
      else this.#innerPool.to(viaTransports[transport], `${host}:${port}`).send(message, refused);
      return true;
    };
    const servers: ServerNetwork = {
      send,
      probe: send,
      hasSharedAddress: (server) => this.#hasSharedAddress(server),
      connectionCount: ({ host, port, transport }) =>
        this.#innerPool.openedCount(viaTransports[transport], `${host}:${port}`),
      isRefusing: ({ host, port, transport }) =>
        this.#options.wire.refuses(this.inner, viaTransports[transport], `${host}:${port}`),
      answer: (flow, { message, address, port }) => {
        const transport = flow === applicationUdpFlow ? 'UDP' : 'TCP';
        (this.#connection(flow) ?? this.#innerPool.to(transport, `${address}:${port}`)).send(
          message,
        );
      },
    };
    return { listeners: this.#listeners, sip: this.#sip(defaults), servers };
  }

  /** The adopted server of an absent peer never gets requests from the shared address. */
  #hasSharedAddress({ transport, isUnproven }: SipServer): boolean {
    const { floating, hasSharedAddresses } = this.#options;
    const isSuitable = transport === 'udp' && isUnproven !== true;
    return isSuitable && maySendFromInternal(floating) && hasSharedAddresses();
  }

  #sendFromShared(server: string, message: Buffer, refused: () => void): void {
    const { wire, floating } = this.#options;
    const shared = floating!.internal!;
    wire.open(this.inner, 'UDP', shared, server).send(message, () => {
      // An ICMP error goes to the source address too, so a sprayer may give it to another host.
      if (wire.receiverAt(shared, server, this.inner) === this.inner) refused();
    });
  }

  get #canSendFromPublic(): boolean {
    const { sendsFromOwnAddress, floating, hasSharedAddresses } = this.#options;
    return floating?.public.length ? hasSharedAddresses() : sendsFromOwnAddress !== true;
  }

  #floatingSockets(): FloatingSockets | undefined {
    const { wire, floating, hasSharedAddresses, isSprayed } = this.#options;
    if (floating === undefined) return undefined;
    const inner = floating.internal === undefined ? [] : [splitAddress(floating.internal).address];
    return {
      check: () => !isSprayed && hasSharedAddresses(),
      presence: () =>
        [...floating.public, ...inner].map((address) => ({
          address,
          isHeld: hasSharedAddresses(),
          ...(isSprayed && { isSprayed }),
        })),
      flowFor: (flow) => (floating.public.length > 0 && isClientUdpFlow(flow) ? flow : undefined),
      closeConnections: () => {
        if (floating.public.length > 0) wire.disconnect(this.outer);
      },
    };
  }

  #sip(defaults: World): World['sip'] {
    const to = (transport: SipTransport, target: { address: string; port: number }): Channel =>
      (this.#canSendFromPublic ? this.#outerPool : this.#ownPool).to(
        transport,
        `${target.address}:${target.port}`,
      );
    return {
      ...defaults.sip,
      floating: this.#floatingSockets(),
      answer: (flow, target) => {
        const transport = flowTransports[flow.charAt(0)]!;
        // A WebSocket client accepts no connections (RFC 7118 section 5.2.4).
        const channel =
          this.#connection(flow) ?? (transport === 'WS' ? undefined : to(transport, target));
        channel?.send(target.message);
      },
      sendToEngine: (address, datagram) => {
        const peer = this.#peer;
        const { engines } = peer.core.features.media;
        this.#options.engines
          .find((it) => it.address === address)
          ?.receive(
            datagram,
            (reply) => peer.run(() => engines.receive(address, reply)),
            () => peer.run(() => engines.refused(address)),
          );
      },
      isClosed: (flow) => this.#connection(flow) === undefined,
      sendOnFlow: (flow, target, message) => {
        const channel = isClientUdpFlow(flow)
          ? target && to('UDP', target)
          : this.#connection(flow);
        channel?.send(message);
        return channel !== undefined;
      },
      send: (target, message, failed) =>
        to(target.transport, target).send(message, () => this.#peer.run(failed)),
      resolve: (
        { host, transport = 'UDP', port = transport === 'TLS' ? 5061 : 5060 },
        _seed,
        found,
      ) => {
        const addresses = /^[\d.]+$/.test(host) ? [host] : (this.#options.dns.get(host) ?? []);
        found(addresses.map((address) => ({ transport, address, port, serverName: host })));
      },
    };
  }

  #endpoint(receive: Endpoint['receive']): Endpoint {
    const peer = this.#peer;
    return {
      name: peer.name,
      get isRunning() {
        return peer.isRunning;
      },
      receive: (bytes, channel) => peer.run(() => receive(bytes, channel)),
    };
  }

  #connection(flow: string): Channel | undefined {
    const channel = this.#connections.get(flow);
    return channel?.isOpen === true ? channel : undefined;
  }

  #flowOf(connection: Channel, nameOf: (number: number) => string): string {
    // As at a real peer, a flow from before a restart must match no new connection.
    const number = 100_000 * this.#peer.core.world.epoch + this.#flows.size;
    const flow = this.#flows.get(connection) ?? nameOf(number);
    this.#flows.set(connection, flow);
    this.#connections.set(flow, connection);
    return flow;
  }

  #fromOutside(bytes: Buffer, channel: Channel): void {
    const { transport, remote } = channel;
    const listener = this.#listeners.find((each) => each.transport === transport)!;
    const prefix = listener.flow!;
    const flow = transport === 'UDP' ? prefix : this.#flowOf(channel, (n) => `${prefix}-${n}`);
    this.#peer.core.sip.receive(bytes, { transport, ...splitAddress(remote), flow, listener });
  }

  #fromServer(bytes: Buffer, channel: Channel): void {
    const { serverSockets, internal } = this.#peer;
    const { transport } = channel;
    const source = splitAddress(channel.remote);
    const servers = [...this.#options.servers];
    const [instance] =
      source.address === loopback
        ? [hostOf(this.#peer.name)]
        : (servers.find(([, at]) => at === channel.remote) ??
          servers.find(([, at]) => at.startsWith(`${source.address}:`)) ??
          []);
    if (bytes.toString('latin1', 0, 4) === 'SIP/')
      return serverSockets.receiveResponse(bytes, instance, transport);
    const flow =
      transport === 'UDP' ? applicationUdpFlow : this.#flowOf(channel, applicationTcpFlow);
    const listener = { ...internal, transport };
    serverSockets.receiveRequest(bytes, { transport, ...source, flow, listener }, instance);
  }
}
