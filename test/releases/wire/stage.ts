import assert from 'node:assert/strict';
import { Ejection } from '../../../src/cluster/availability/ejection.ts';
import { HttpHealth } from '../../../src/cluster/availability/http-health.ts';
import { remoteHttpSettings } from '../../../src/host/config/sections/remote-settings.ts';
import {
  discardBody,
  GatheredOutput,
  HeaderBlock,
  parseRequestHead,
  serializeRequestHead,
  type HeaderList,
  type ReceivedRequest,
  type RequestHead,
  type ResponseReceiver,
} from '../../../src/protocol/http/index.ts';
import { ResponseWriter } from '../../../src/host/io/http/response-writer.ts';
import { UpstreamHttpProbe } from '../../../src/host/io/upstream-http/probe.ts';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import type { Hosted } from '../../../src/testing/peer.ts';
import { WebEntry, type Page } from '../../../src/testing/web-entry.ts';
import { Site } from '../../sim/site/site.ts';
import type { StrictAgent } from '../../sim/site/strict-agent.ts';

export type Layout = 'sidecar' | 'remote';

/** Receives a message that has reached a server, a phone, the carrier or a browser. */
export type Observer = (kind: string, headers: HeaderList) => void;

const gatewayHost = '203.0.113.1';
export const ignore = (): void => undefined;

/** Returns the headers of a SIP or HTTP/1.1 message. */
export function headersOf(message: string): HeaderList {
  const [, ...lines] = message.split('\r\n\r\n')[0]!.split('\r\n');
  return lines.map((line) => [line.split(':')[0]!, line.slice(line.indexOf(':') + 1)]);
}

/** Returns the headers of a response after the writer for HTTP/1.1 clients has added its own. */
function writtenHeaders(request: ReceivedRequest, { status, headers }: Page): HeaderList {
  let text = '';
  const output = new GatheredOutput((written) => (text += String(written)), ignore);
  const framing = { kind: status === 101 ? 'tunnel' : 'chunked' } as const;
  const head = { status, reason: '', headers: HeaderBlock.of(headers), framing };
  new ResponseWriter(output, request).head(head, HeaderBlock.of([]), 'today');
  output.flush();
  return headersOf(text);
}

/** Returns a minimal file. The keys that are undefined remove the simulator's own values, so that the defaults apply. */
function configOf(layout: Layout, peer: string): ConfigKeys {
  const host = `10.0.1.${peer.slice(1)}`;
  const application = { kind: 'upstream', sip: { host, port: 5080 }, http: { host, port: 8081 } };
  const list = [1, 2, 3].map((number) => ({
    name: `s${number}`,
    sip: `10.0.2.${number}:5080`,
    http: `10.0.2.${number}:8081`,
  }));
  return {
    ...(layout === 'sidecar' ? { application } : { instances: { list } }),
    trunks: [{ name: 'carrier', sources: [gatewayHost], gateways: [gatewayHost] }],
    trace: undefined,
    sip: {
      listeners: [{ transport: 'udp' }, { transport: 'tcp' }],
      algorithm: undefined,
      protection: undefined,
      useIpLoadBalancerAddressInViaHeaders: undefined,
    },
  };
}

/** Three simulated peers with three servers for SIP and HTTP, a carrier, and a UDP and a TCP phone at each peer. */
export class Stage {
  readonly site: Site;
  readonly servers: readonly StrictAgent[];
  readonly phones: readonly StrictAgent[];
  readonly carrier: StrictAgent;
  readonly parties: readonly StrictAgent[];
  readonly #observe: Observer;
  readonly #httpHealth = new Map<string, HttpHealth>();

  /** @param observe receives the HTTP messages; the SIP messages are in the cluster's trace */
  constructor(layout: Layout, seed: number, observe: Observer) {
    this.#observe = observe;
    const site = (this.site = new Site({
      ...{ seed, peers: 3, remoteServers: layout === 'remote' ? 3 : 0, hasSdp: true },
      ...{ serverTransport: 'UDP', publicSpread: 'by-source', serverSpread: 'fixed' },
      config: (peer) => configOf(layout, peer),
      host: (peer): Hosted<unknown> => ({
        ...{ application: undefined, take: () => false, stop: ignore },
        http: (request, { instance }, response) => {
          const serve = (): void => this.#serve(instance, 'a browser', request, response);
          peer.core.world.clock.after(1, serve);
          return discardBody;
        },
      }),
    }));
    this.servers = [...site.servers.values()];
    this.phones = (['UDP', 'TCP'] as const).flatMap((transport) =>
      [1, 2, 3].map((number) => site.client(`${transport}-phone${number}`, transport)),
    );
    this.carrier = site.carrier('carrier.example', 'UDP', ['carrier'], [gatewayHost])[0]!;
    this.parties = [...this.servers, ...this.phones, this.carrier];
    // A real peer starts these in `src/host/peer/`, and the simulator leaves them off.
    for (const { core } of site.cluster.running) {
      core.membership.start();
      core.features.trunks.startProbes(core.sip.options!);
    }
    for (const instance of site.servers.keys()) this.#startHttpHealthCheck(instance);
  }

  run(durationMs: number): void {
    this.site.cluster.clock.run(durationMs);
  }

  /** Sends a browser's request, updates its cookies, and returns the instance that has responded. */
  fetch(cookies: Map<string, string>, request: string, ...headers: string[]): string | undefined {
    const jar = cookies.size === 0 ? [] : [`Cookie: ${[...cookies.values()].join('; ')}`];
    const lines = [`${request} HTTP/1.1`, 'Host: example.com', ...jar, ...headers, '', ''];
    const parsed = parseRequestHead(Buffer.from(lines.join('\r\n')));
    assert.equal(parsed.kind, 'head');
    const remote = { address: '198.51.100.200', port: 40_000, isTls: false, isTrusted: false };
    let page: Page | undefined;
    const answered = (response?: Page): void => void (page = response);
    const { core } = this.site.cluster.running.at(-1)!;
    new WebEntry(core).enter({ request: parsed.head, body: Buffer.alloc(0), remote, answered });
    this.run(200);
    assert.ok(page, `${request} got no response`);
    this.#observe(`browser gets ${page.status} to ${request}`, writtenHeaders(parsed.head, page));
    const fields = HeaderBlock.of(page.headers);
    for (const line of fields.all('set-cookie'))
      cookies.set(line.split('=')[0]!, line.split(';')[0]!);
    return fields.get('server');
  }

  #serve(instance: string, sender: string, request: RequestHead, response: ResponseReceiver): void {
    const { method, target, framing } = request;
    if (!this.site.servers.get(instance)!.isRunning) {
      if (sender === 'a browser')
        this.#httpHealth.get(instance)!.failed('normal', 'refused', this.site.cluster.clock.nowMs);
      return response.reset('refused');
    }
    this.#observe(
      `server gets ${method} ${target} from ${sender}`,
      headersOf(serializeRequestHead(request)),
    );
    const isTunnel = framing.kind === 'tunnel';
    const fields: [string, string][] = [['Server', instance]];
    if (target === '/login') fields.push(['Set-Cookie', `JSESSIONID=${instance}; Path=/`]);
    if (isTunnel) fields.push(['Upgrade', 'websocket']);
    response.head({
      ...{ status: isTunnel ? 101 : 200, reason: '', headers: HeaderBlock.of(fields) },
      framing: { kind: isTunnel ? 'tunnel' : 'chunked' },
    });
    response.end([]);
  }

  /** Runs the real HTTP health check of a server, because the simulator has no connection pool that would. */
  #startHttpHealthCheck(instance: string): void {
    const { clock, running } = this.site.cluster;
    const { config: peer, world } = running[0]!.core;
    const config = remoteHttpSettings(peer, instance, { host: instance, port: 8081 });
    const watcher = { ejected: ignore, trial: ignore, returned: ignore };
    const ejection = new Ejection(config.ejection, watcher, clock.nowMs);
    const health = new HttpHealth(peer.health, ejection);
    const probe = new UpstreamHttpProbe({
      ...{ config, health, ejection, log: world.log, count: ignore },
      dispatch: ({ request, response }) => this.#serve(instance, 'a peer', request, response),
    });
    const sweep = (): void => {
      probe.sweep(clock.nowMs);
      clock.after(1_000, sweep);
    };
    this.#httpHealth.set(instance, health);
    sweep();
  }
}
