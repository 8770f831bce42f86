import assert from 'node:assert/strict';
import {
  HeaderBlock,
  type RequestHead,
  type ResponseReceiver,
} from '../../src/protocol/http/index.ts';
import type { Envelope } from '../../src/cluster/routing/envelope.ts';
import type { Hosted, SimulatedPeer } from '../../src/testing/peer.ts';
import { SimulatedCluster, type SimulationOptions } from '../../src/testing/simulated-cluster.ts';
import { WebEntry, type Page } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';

const ignore = (): void => undefined;

/** The time after which a server responds to a long poll. */
export const pollMs = 25_000;

/** One request as a server received it. */
interface Delivery {
  readonly peer: string;
  readonly request: RequestHead;
  readonly envelope: Envelope;
  readonly response: ResponseReceiver;
  /** The body chunks and the flow-control calls, in order. */
  readonly events: string[];
}

/** One request as its client sees it. */
export interface Fetch {
  /** The status is 0 if the connection broke, and undefined until the response has ended. */
  status?: number;
  instance?: string | undefined;
  /** The session ID that the response issued. */
  id?: string | undefined;
  cookies: string;
  tookMs?: number;
  disconnect: () => void;
}

/**
 * A cluster of web servers with sessions in memory. `/join` issues a session ID and `/poll` is a long poll; both reject
 * an unknown ID. `/open` leaves the response to the test. `/page` starts a cookie session unless the server has one.
 */
export class WebSite {
  readonly cluster: SimulatedCluster<WebEntry>;
  readonly deliveries: Delivery[] = [];
  /** The connection on which requests arrive. */
  remote = httpClient;
  readonly #stopped = new Set<string>();
  readonly #frozen = new Set<string>();
  readonly #issuers = new Map<string, string>();
  readonly #polls = new Map<() => void, string>();
  #issued = 0;

  constructor(options: Partial<SimulationOptions> = {}) {
    const config = () => ({ http: { affinityKeys: ['room', 'sid'] } });
    this.cluster = new SimulatedCluster(
      { seed: 1, sprayer: 'per-packet', peers: 3, config, ...options },
      (peer) => this.#host(peer),
    );
  }

  run(ms: number): void {
    this.cluster.clock.run(ms);
  }

  count(peer: string, counter: string, reason: string): number {
    return this.cluster.peer(peer).counters.entries().get(counter)?.get(reason) ?? 0;
  }

  /** Sends a request to a peer. A request with a body is a POST. */
  send(through: string, target: string, headers = '', body = '', done = ignore): Fetch {
    const { clock } = this.cluster;
    const peer = this.cluster.peer(through);
    const beganMs = clock.nowMs;
    const request =
      body === ''
        ? httpRequest(target, headers)
        : httpRequest(target, `${headers}Content-Length: ${body.length}\r\n`, 'POST');
    const fetch: Fetch = { cookies: '', disconnect: ignore };
    const answered = (page: Page | undefined): void => {
      const fields = HeaderBlock.of(page?.headers ?? []);
      const pairs = fields.all('set-cookie').map((cookie) => cookie.split(';')[0]!);
      fetch.status = page?.status ?? 0;
      fetch.instance = fields.get('x-instance');
      fetch.id = fields.get('x-id');
      fetch.cookies = pairs.length === 0 ? '' : `Cookie: ${pairs.join('; ')}\r\n`;
      fetch.tookMs = clock.nowMs - beganMs;
      done();
    };
    peer.run(() => {
      const visit = { request, remote: this.remote, body: Buffer.from(body), answered };
      fetch.disconnect = peer.application.enter(visit);
    });
    return fetch;
  }

  /** Sends a request and lets 100 ms pass. */
  fetch(...request: Parameters<WebSite['send']>): Fetch {
    const fetch = this.send(...request);
    this.run(100);
    return fetch;
  }

  /** Returns the Cookie header of a new session at an instance. */
  sessionAt(instance: string): string {
    const pages = Array.from({ length: 6 }, () => this.fetch('p1', '/page'));
    return (pages.find((page) => page.instance === instance) ?? assert.fail(instance)).cookies;
  }

  /** Returns a room that the ring maps to an instance. */
  roomAt(instance: string): number {
    for (let room = 0; ; room++) {
      const { keySelector, view } = this.cluster.running[0]!.core;
      const key = keySelector.keys.affinity(String(room));
      if (key.kind !== 'pending' && view().ring.owner(key.digest) === instance) return room;
    }
  }

  /** Ends a server with its sessions. It refuses connections until it is started. */
  stop(instance: string): void {
    this.#stopped.add(instance);
    for (const [id, at] of this.#issuers) if (at === instance) this.#issuers.delete(id);
    for (const [broken, at] of this.#polls) if (at === instance) broken();
  }

  start(instance: string): void {
    this.#stopped.delete(instance);
  }

  /** Makes a server respond to nothing, while its connections stay open. */
  freeze(instance: string): void {
    this.#frozen.add(instance);
  }

  /** Lets the peers that deliver to a server eject it. They turn requests away from one that is down. */
  eject(instance: string, isDown: boolean): void {
    if (isDown) this.#stopped.add(instance);
    for (const peer of this.cluster.running) {
      const { core } = peer;
      if (core.instance !== instance && core.view().instances.get(instance)?.isServer !== true)
        continue;
      peer.httpHealth.set(instance, { health: 'avoided', isDown });
      peer.run(() => core.healthChanged(instance));
    }
  }

  #host(peer: SimulatedPeer<WebEntry>): Hosted<WebEntry> {
    const application = new WebEntry(peer.core);
    const http: Hosted<WebEntry>['http'] = (request, envelope, response) => {
      const events: string[] = [];
      this.deliveries.push({ peer: peer.name, request, envelope, response, events });
      let isOver = false;
      const after = (delayMs: number, action: () => void): void => {
        const once = (): void => {
          if (!isOver) action();
          isOver = true;
        };
        peer.environment.clock.after(delayMs, () => peer.run(once));
      };
      this.#serve(request, envelope.instance, response, after);
      return {
        data: (chunk) => void events.push(Buffer.from(chunk).toString()),
        end: () => void events.push('end'),
        pause: () => void events.push('pause'),
        resume: () => void events.push('resume'),
        reset: () => void (isOver = true),
      };
    };
    return {
      application,
      take: () => true,
      probe: () => 200,
      stop: () => application.close(),
      http,
    };
  }

  #serve(
    { target, headers }: RequestHead,
    instance: string,
    response: ResponseReceiver,
    after: (delayMs: number, action: () => void) => void,
  ): void {
    const respond = (delayMs: number, status: number, lines = ''): void =>
      after(delayMs, () => {
        if (this.#frozen.has(instance)) return;
        const fields = HeaderBlock.empty.followedBy(`X-Instance: ${instance}\r\n${lines}`);
        response.head({ status, reason: '', headers: fields, framing: { kind: 'chunked' } });
        response.end([]);
      });
    const { pathname, searchParams } = new URL(target, 'http://site');
    const id = searchParams.get('sid') ?? headers.get('x-id');
    if (this.#stopped.has(instance)) return after(1, () => response.reset('refused'));
    if (id !== undefined && this.#issuers.get(id) !== instance) return respond(1, 400);
    if (pathname === '/open' || this.#frozen.has(instance)) return;
    if (pathname === '/forbidden') return respond(1, 403);
    if (pathname === '/poll') {
      this.#polls.set(() => after(0, () => response.reset('broken')), instance);
      return respond(pollMs, 200);
    }
    if (pathname === '/join') {
      const issued = `id${++this.#issued}`;
      this.#issuers.set(issued, instance);
      return respond(1, 200, `X-Id: ${issued}\r\nLocation: /poll?sid=${issued}\r\n`);
    }
    const isKnown = id !== undefined || headers.get('cookie')?.includes(`session=${instance}`);
    respond(10, 200, isKnown === true ? '' : `Set-Cookie: session=${instance}\r\n`);
  }
}
