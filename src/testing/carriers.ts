import {
  formatHostPort,
  ipv6Text,
  NetworkSet,
  parseAddress,
  parseNetwork,
  sourceNameOf,
} from '../base/network.ts';
import { parseHostPort } from '../host/config/address.ts';
import type { Config } from '../host/config/index.ts';
import type { World } from '../host/core/world.ts';
import type { SipTarget } from '../proxy/sip-proxy/sip-target.ts';
import { CarrierBorder } from './carrier-border.ts';
import { publicAddress } from './configs.ts';
import type { Phone } from './interface.ts';
import type { Host } from './network.ts';
import type { Environment, SimulatedPeer } from './peer.ts';
import { SimulatedPhone, type ProbeFilter } from './phone.ts';
import { UserAgent, type UserAgentOptions } from './user-agent.ts';
import type { VirtualTime } from './virtual-time.ts';

type Trunk = Config['trunks'][number];

/** Each carrier sends from a port of its own, because the accounts at one provider share an address. */
const firstPort = 6_000;

/** The other ends of the trunks of a simulated cluster, and the DNS records of their names. */
export class Carriers {
  readonly #trunks: readonly Trunk[];
  readonly #time: VirtualTime;
  readonly #isDefaultProbe: ProbeFilter;
  readonly #isErratic: boolean;
  /** The IP address of each name in `gateways` and `sources`. */
  readonly #dns = new Map<string, string>();
  /** The carriers by the name of the trunk, followed by a space and a gateway if a test has asked for that one. */
  readonly #carriers = new Map<string, { readonly phone: Phone; readonly host: Host }>();
  readonly #sources: NetworkSet;
  #environment: Environment | undefined;

  constructor(
    trunks: readonly Trunk[],
    time: VirtualTime,
    isDefaultProbe: ProbeFilter,
    isErratic: boolean,
  ) {
    this.#trunks = trunks;
    this.#time = time;
    this.#isDefaultProbe = isDefaultProbe;
    this.#isErratic = isErratic;
    this.#sources = new NetworkSet(trunks.flatMap(networksOf));
  }

  /** Whether the peers would attribute requests from this IP address to a trunk. */
  isSource(address: string): boolean {
    const isGateway = (trunk: Trunk): boolean =>
      gatewaysOf(trunk).some((gateway) => hostOf(gateway) === address);
    return this.#sources.has(parseAddress(address)!) || this.#trunks.some(isGateway);
  }

  /** Returns a peer's sockets with routes to the carriers. The first call creates them, before a peer can register. */
  connect(environment: Environment, sockets: World['sip']): World['sip'] {
    if (this.#environment === undefined) {
      this.#environment = environment;
      for (const trunk of this.#trunks) this.#attach(trunk);
    }
    const routed = (target: SipTarget): SipTarget => {
      const address = `${target.trunk}@${target.address}`;
      const isGateway = environment.network.knows(`${address}:${target.port}`);
      return isGateway ? { ...target, address } : target;
    };
    return {
      ...sockets,
      send: (target, ...rest) => sockets.send(routed(target), ...rest),
      sendOnFlow: (flow, target, message) =>
        sockets.sendOnFlow(flow, target && routed(target), message),
      resolve: (destination, seed, found) => {
        const { host, port = 5060 } = destination;
        const address = this.#dns.get(host.toLowerCase());
        if (address === undefined) sockets.resolve(destination, seed, found);
        else found([{ transport: 'UDP', address, port, serverName: host }]);
      },
    };
  }

  /** Starts the lookups of source names and the gateway probes of a peer, as `peer/sip-io.ts` does. */
  start({ core: { features, sip } }: SimulatedPeer<unknown>): void {
    if (this.#trunks.length === 0) return;
    features.trunks.sources.start(
      (name, found) => found({ addresses: [this.#resolve(name)] }),
      () => undefined,
    );
    features.trunks.startProbes(sip.options!);
  }

  phoneOf(name: string, gateway?: string): Phone {
    const trunk = this.#trunks.find((it) => it.name === name);
    if (trunk === undefined) {
      const known = this.#trunks.map((it) => it.name).join(', ') || 'none';
      throw new Error(`The option settings has no trunk "${name}"; its trunks: ${known}`);
    }
    const gateways = gatewaysOf(trunk);
    if (gateway !== undefined && !gateways.includes(gateway)) {
      const known = gateways.join(', ') || 'none';
      throw new Error(`The trunk ${name} has no gateway "${gateway}"; its gateways: ${known}`);
    }
    const key = gateway === undefined ? name : `${name} ${gateway}`;
    if (!this.#carriers.has(key))
      this.#create(key, trunk, gateway === undefined ? gateways : [gateway]);
    return this.#carriers.get(key)!.phone;
  }

  #attach(trunk: Trunk): void {
    const { network } = this.#environment!;
    const { name } = trunk;
    this.phoneOf(name);
    for (const gateway of gatewaysOf(trunk)) {
      const address = `${this.#resolve(hostOf(gateway))}:${parseHostPort(gateway)?.port ?? 5060}`;
      const choose = (): Host =>
        (this.#carriers.get(`${name} ${gateway}`) ?? this.#carriers.get(name)!).host;
      network.attachDistributor(`${name}@${address}`, choose);
      if (!network.knows(address)) network.attachDistributor(address, choose);
    }
  }

  #create(key: string, trunk: Trunk, gateways: readonly string[]): void {
    const { clock, network, audio, random } = this.#environment!;
    const port = firstPort + this.#carriers.size;
    const source = this.#sourceOf(trunk, gateways);
    const address = `${source}:${port}`;
    // Any other destination is a name that the trunk's `advertise` gives to the cluster.
    const send = (bytes: Buffer, to: string): void =>
      network.send(address, network.knows(to) ? to : publicAddress, bytes, key);
    let host: Host | undefined;
    const create = (options: Partial<UserAgentOptions>): UserAgent => {
      const agent = new UserAgent({
        ...options,
        // The peers challenge a request whose Contact has the user of `accept`.
        name: trunk.accept?.user ?? `${trunk.name}-${port}`,
        address: formatHostPort(source, port),
        behaviour: (request) =>
          request.method === 'REGISTER' ? 'answer' : options.behaviour!(request),
        isErratic: this.#isErratic,
        clock,
        random,
        proxy: publicAddress,
        sendRequest: send,
        sendResponse: send,
      });
      host = new CarrierBorder(agent, asText(trunk.credentials));
      network.attach(address, host);
      return agent;
    };
    const domain = trunk.domain ?? gateways[0] ?? formatHostPort(source, port);
    const uri = `sip:${trunk.name}@${domain}`;
    const phone = new SimulatedPhone(uri, this.#time, create, this.#isDefaultProbe, audio);
    phone.credentials = asText(trunk.accept);
    this.#carriers.set(key, { phone, host: host! });
  }

  /** Returns the IP address from which a carrier sends: that of a gateway, unless `sources` would not recognise it. */
  #sourceOf(trunk: Trunk, gateways: readonly string[]): string {
    const names = trunk.sources.flatMap((source) => sourceNameOf(source) ?? []);
    const networks = [...networksOf(trunk), ...names.map((name) => this.#resolve(name))];
    const addresses = gateways.map((gateway) => this.#resolve(hostOf(gateway)));
    if (networks.length === 0) return addresses[0] ?? this.#resolve(`${trunk.name}.invalid`);
    const sources = new NetworkSet(networks);
    return addresses.find((it) => sources.has(parseAddress(it)!)) ?? addressIn(networks[0]!);
  }

  /** Gives each name an address in the range for benchmarks (RFC 2544), which no settings are likely to use. */
  #resolve(host: string): string {
    const name = sourceNameOf(host);
    if (name === undefined) return host;
    const number = this.#dns.size + 1;
    return this.#dns.getOrInsert(name, `198.18.${number >> 8}.${number & 255}`);
  }
}

function gatewaysOf({ gateways }: Trunk): string[] {
  return gateways.map((gateway) => (typeof gateway === 'string' ? gateway : gateway.address));
}

function networksOf({ sources }: Trunk): string[] {
  return sources.filter((source) => sourceNameOf(source) === undefined);
}

function hostOf(gateway: string): string {
  return parseHostPort(gateway)?.host ?? gateway.replace(/^\[|\]$/g, '');
}

function addressIn(network: string): string {
  const { groups, bits } = parseNetwork(network);
  const own = groups.with(-1, groups.at(-1)! | (bits < groups.length * 16 ? 1 : 0));
  return own.length > 2 ? ipv6Text(own) : own.flatMap((it) => [it >> 8, it & 255]).join('.');
}

function asText(credentials: Trunk['credentials']): Phone['credentials'] {
  return credentials && { user: credentials.user, password: credentials.password.toString() };
}
