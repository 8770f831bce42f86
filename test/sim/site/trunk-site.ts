import type { ConfigKeys } from '../../../src/testing/configs.ts';
import { account, AccountCarrier } from './account-carrier.ts';
import { peerOf, Site, type SiteOptions } from './site.ts';
import type { Call, Dialog, StrictAgent } from './strict-agent.ts';
import type { TextMessage } from './text-message.ts';

export interface TrunkSiteOptions extends Partial<Omit<SiteOptions, 'config'>> {
  readonly transport?: 'UDP' | 'TCP';
  /** The keys of the trunk `acme` besides its addresses. */
  readonly trunk?: object;
  /** Further trunks, and further keys of the file. */
  readonly others?: readonly object[];
  readonly keys?: ConfigKeys;
}

export const registering = { credentials: account, register: true };

/** Three peers with a trunk to a carrier that has two gateways. */
export class TrunkSite {
  readonly site: Site;
  readonly gateways: StrictAgent[];
  readonly carrier: AccountCarrier;
  readonly servers: StrictAgent[];
  /** The messages that the servers and the gateways have received, except probes. */
  readonly atServers: TextMessage[] = [];
  readonly atCarrier: TextMessage[] = [];
  #trunk: object | undefined;

  constructor({
    transport = 'UDP',
    trunk = registering,
    others = [],
    keys,
    ...options
  }: TrunkSiteOptions = {}) {
    const hosts = ['203.0.113.1', '203.0.113.2'];
    const addresses = { sources: ['203.0.113.0/24'], gateways: hosts, domain: 'acme.example' };
    const common = { name: 'acme', ...addresses, transport: transport.toLowerCase() };
    const listeners = ['udp', 'tcp'].map((each) => ({ transport: each, address: '0.0.0.0' }));
    this.site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 3, serverTransport: 'UDP' },
      ...{ publicSpread: 'random', serverSpread: 'random', sendsFromOwnAddress: true, ...options },
      config: (): ConfigKeys => ({
        ...(this.#trunk && keys),
        // A reload cannot turn the trace on.
        ...(keys?.trace === true && { trace: true }),
        sip: { listeners, ...keys?.sip },
        trunks: this.#trunk === undefined ? [] : [{ ...common, ...this.#trunk }, ...others],
      }),
    });
    this.gateways = this.site.carrier('acme.example', transport, ['gw1', 'gw2'], hosts);
    this.carrier = new AccountCarrier(this.gateways, this.site.cluster.clock);
    this.servers = [...this.site.servers.values()];
    for (const agent of [...this.gateways, ...this.servers]) {
      const seen = this.servers.includes(agent) ? this.atServers : this.atCarrier;
      agent.behaviour = () => ({ ringMs: 500 });
      agent.admits = (message) =>
        message.method === 'OPTIONS' || message.cseq === 0 || seen.push(message) > 0;
    }
    this.configure(trunk);
    this.run(5_000);
  }

  /** Reloads the peers with other keys of the trunk, or without the trunk. */
  configure(trunk: object | undefined, peers = ['p1', 'p2', 'p3']): void {
    this.#trunk = trunk;
    for (const peer of peers) this.site.cluster.reload(peer);
  }

  run(ms: number): void {
    this.site.cluster.clock.run(ms);
  }

  /** The peer from whose address the first live registration has come. */
  get registrant(): string {
    const source = this.carrier.live[0]?.source;
    return peerOf([...this.site.sockets].find(([, { host }]) => host === source)?.[0] ?? '');
  }

  callOut(server = 0, user = '+442079460123', headers: string[] = []): Call {
    return this.servers[server]!.call(`sip:${user}@acme.trunk.invalid`, undefined, { headers });
  }

  /** Makes a call, and returns its dialog at the caller and at the callee. */
  establish(call: Call): [caller: Dialog, callee: Dialog] {
    this.run(9_000);
    const received = [...this.gateways, ...this.servers].flatMap((agent) => agent.received);
    const callee = received.findLast(({ callId }) => callId === call.callId);
    const [caller] = call.dialogs.values();
    if (caller === undefined || callee?.state !== 'established')
      throw new Error(`the call ended with ${call.status}, and the callee is ${callee?.state}`);
    return [caller, callee];
  }

  /** Sends an in-dialog request, and returns its final response. */
  send(dialog: Dialog, method: string, headers: string[] = []): TextMessage | undefined {
    let final: TextMessage | undefined;
    dialog.send(method, headers, (status, response) => {
      if (status >= 200) final = response;
    });
    this.run(9_000);
    return final;
  }
}
