import assert from 'node:assert/strict';
import { script as scriptFeature } from '../../../../src/host/features/script/index.ts';
import type { RoutingScript, SipScriptRequest } from '../../../../src/index.ts';
import { VirtualTime } from '../../../../src/testing/virtual-time.ts';
import { publicAddressOf, type ClientTransport } from '../../../sim/site/peer-sockets.ts';
import { Site, type SiteOptions } from '../../../sim/site/site.ts';
import { TextMessage } from '../../../sim/site/text-message.ts';
import { request, type RequestOptions } from '../../../support/sip-text.ts';

/** A client that sends exactly what a test writes, and never retransmits. */
export interface RawClient {
  send(options: RequestOptions & { readonly branch?: string }): void;
  readonly responses: TextMessage[];
  /** The final responses, each as its status and the method of its CSeq. */
  finals(): string[];
}

/** Three simulated peers with a routing script. Each datagram enters at a random peer. */
export class ScriptedSite {
  readonly site: Site;
  /** The requests that the script has seen, and those that the servers have received, apart from probes. */
  readonly runs: SipScriptRequest[] = [];
  readonly served: { readonly instance: string; readonly message: TextMessage }[] = [];
  readonly logs: string[] = [];
  readonly #time: VirtualTime;
  #clientCount = 0;

  constructor(sip: NonNullable<RoutingScript['sip']>, options: Partial<SiteOptions> = {}) {
    this.site = new Site({
      ...{ seed: Number(process.env['SAILRING_SEED'] ?? 1), peers: 3, remoteServers: 2 },
      ...{ serverTransport: 'UDP', publicSpread: 'random', serverSpread: 'fixed' },
      ...options,
    });
    this.#time = new VirtualTime(this.site.cluster.clock);
    for (const { core } of this.site.cluster.running)
      Object.assign(core.world.log, {
        warn: (...line: unknown[]) => void this.logs.push(JSON.stringify(line)),
      });
    for (const [instance, server] of this.site.servers) {
      server.behaviour = () => ({ repeatsRinging: true });
      server.admits = (message) => {
        if (message.status === 0 && message.method !== 'OPTIONS')
          this.served.push({ instance, message });
        return true;
      };
    }
    this.use({ sip: (shown) => (this.runs.push(shown), sip(shown)) });
  }

  use(script: RoutingScript | undefined): void {
    for (const { core } of this.site.cluster.running) core.features.of(scriptFeature).use(script);
  }

  /** Lets virtual time pass, and fails if a peer has thrown. */
  async run(durationMs = 200): Promise<void> {
    await this.#time.run(durationMs);
    assert.deepEqual(
      this.site.cluster.running.flatMap(({ defects }) => defects),
      [],
    );
  }

  /** Resolves on virtual time. */
  after<Value>(delayMs: number, value?: Value): Promise<Value | undefined> {
    return new Promise((resolve) => this.site.cluster.clock.after(delayMs, () => resolve(value)));
  }

  count(counter: string, reason: string): number {
    const counts = this.site.cluster.running.map((it) => it.counters.get(counter, reason));
    return counts.reduce((sum, count) => sum + count);
  }

  client(transport: ClientTransport = 'UDP', host = '203.0.113.50'): RawClient {
    const { wire } = this.site;
    const address = `${host}:${7_000 + this.#clientCount++}`;
    const responses: TextMessage[] = [];
    const receive = (bytes: Buffer): void => void responses.push(new TextMessage(bytes));
    const endpoint = { name: `raw${this.#clientCount}`, isRunning: true, receive };
    wire.listen(transport, address, () => endpoint);
    const channel = wire.open(endpoint, transport, address, publicAddressOf(transport));
    return {
      responses,
      send: ({ callId = 'one', branch = callId, extra = [], ...options }) =>
        channel.send(
          request({
            callId,
            via: [`SIP/2.0/${transport} ${address};branch=z9hG4bK${branch};rport`],
            extra: [`Contact: <sip:bob@${address}>`, ...extra],
            ...options,
          }),
        ),
      finals: () =>
        responses.flatMap(({ status, method }) => (status >= 200 ? `${status} ${method}` : [])),
    };
  }
}
