/**
 * Plays the clients and the application servers around a cluster, in batches. Each step queues a whole batch while the
 * peers are blocked, runs the peers, and checks that exactly the expected messages came out at the expected sockets.
 */
import { createSocket } from 'node:dgram';
import type { Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { dialogIdentities, users } from '../keys.ts';
import { httpPeer, portsOf, remoteSipPeer, sipPeer } from '../peers.ts';
import type { PeerFile } from '../peers.ts';
import { ports, sipPorts } from '../ports.ts';
import type { LockstepCluster } from './lockstep.ts';
import {
  httpLabel,
  httpMessageLength,
  httpOk,
  httpRequest,
  inDialog,
  invite,
  matchArrivals,
  sipLabel,
  sipOk,
} from './messages.ts';
import type { Dialog } from './messages.ts';

/** A second peer relays every message to the owner of its routing key, or shares the calls of the remote servers. */
type ProxyLayout = 'local' | 'relayed' | 'remote';

export interface Load {
  /** The peers to start, the ingress peer first. Without a module, all routing keys belong to the instance `owner`. */
  readonly peers: readonly PeerFile[];
  readonly warmupBatches: number;
  readonly countedBatches: number;
  /** The mean over the counted batches. */
  readonly messagesPerBatch: number;
  playBatch(): Promise<void>;
  close(): void;
}

/** Dialogs or requests in a batch; the other benchmarks keep as many open. */
export const batchSize = 48;
const callerCount = 16;
const host = '127.0.0.1';

/** When the peers are idle, their output is normally queued here already. The kernel may deliver it late, though. */
const deliveryWaitMs = 200;
const deliveryWaitsMax = 50;

export class Inbox<Arrival extends { readonly label: string }> {
  readonly #cluster: LockstepCluster;
  readonly #stepMs: number;
  #arrivals: Arrival[] = [];
  #onArrival: (() => void) | undefined;

  constructor(cluster: LockstepCluster, stepMs: number) {
    this.#cluster = cluster;
    this.#stepMs = stepMs;
  }

  add(arrival: Arrival): void {
    this.#arrivals.push(arrival);
    this.#onArrival?.();
  }

  /** Runs the peers and returns the messages with these labels, in this order. */
  async expect(labels: readonly string[]): Promise<Arrival[]> {
    await this.#cluster.run(this.#stepMs);
    for (let waits = 0; waits < deliveryWaitsMax && !(await this.#holds(labels.length)); waits++) {
      await this.#cluster.run(0);
    }
    return matchArrivals(labels, this.#arrivals.splice(0));
  }

  #holds(count: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, deliveryWaitMs, false);
      this.#onArrival = () => {
        if (this.#arrivals.length < count) return;
        clearTimeout(timer);
        resolve(true);
      };
      this.#onArrival();
    });
  }
}

/**
 * The SIP batches cycle through this many sizes around {@link batchSize}. A batch allocates about as much as the young
 * generation holds. With equal batches, all scavenges would fall into the same step, and that step would decide their cost.
 */
const sipBatchSizes = 33;

/** Each dialog is INVITE, 200, ACK, BYE, 200 over UDP. */
export async function sipLoad(
  cluster: LockstepCluster,
  layout: ProxyLayout | 'script',
): Promise<Load> {
  const [warmupBatches, countedBatches] = [3 * sipBatchSizes, sipBatchSizes];
  const own = sipPorts(1);
  const calleePort = own.callees[1];
  const ownerPort = portsOf(own.peers, layout === 'relayed' ? 1 : 0).internal;
  const identities = dialogIdentities((warmupBatches + countedBatches) * batchSize).split('\n');
  // Four steps of 2 ms for 240 packets make 30,000 packets a virtual second.
  const inbox = new Inbox<{ label: string; text: string }>(cluster, 2);
  const route = (label: string, from: number, to: number): string =>
    `${label} from port ${from} to ${to}`;
  const sockets = new Map<number, UdpSocket>();
  const callerPorts = Array.from({ length: callerCount }, (_, index) => own.caller + index);
  for (const port of [...own.callees, ...callerPorts]) {
    const socket = createSocket({ type: 'udp4', recvBufferSize: 1_048_576 });
    socket.on('message', (bytes, source) => {
      const text = bytes.toString('latin1');
      // A health check or a keep-alive is not part of a batch.
      if (text.startsWith('OPTIONS ')) socket.send(sipOk(text, port), source.port, host);
      else if (text.trim() !== '')
        inbox.add({ label: route(sipLabel(text), source.port, port), text });
    });
    await once(socket.bind(port, host), 'listening');
    sockets.set(port, socket);
  }

  /** Sends the packets and returns them as the cluster forwarded them. The ports prove the path that each one took. */
  async function forward(packets: readonly (readonly [Dialog, string])[]): Promise<string[]> {
    const labels: string[] = [];
    for (const [{ callerPort }, text] of packets) {
      const isResponse = text.startsWith('SIP/2.0 ');
      const [from, to] = isResponse ? [calleePort, ownerPort] : [callerPort, own.subject];
      await new Promise((resolve) => sockets.get(from)!.send(text, to, host, resolve));
      const label = sipLabel(text);
      labels.push(
        isResponse ? route(label, own.subject, callerPort) : route(label, ownerPort, calleePort),
      );
    }
    return (await inbox.expect(labels)).map(({ text }) => text);
  }

  const remote = ['first', 'second'].map((name, at) =>
    remoteSipPeer(name, at, own, ['entry', 'owner']),
  );
  const rules = { script: join(import.meta.dirname, '..', 'peers', 'script.mjs') };
  let played = 0;
  return {
    peers: {
      local: [sipPeer('owner', 0, own, 1)],
      relayed: [sipPeer('entry', 0, own, 0), sipPeer('owner', 1, own, 1)],
      remote,
      script: remote.map((file) => ({ ...file, settings: { ...file.settings, rules } })),
    }[layout],
    warmupBatches,
    countedBatches,
    messagesPerBatch: 5 * batchSize,
    playBatch: async () => {
      const size = batchSize - (sipBatchSizes - 1) / 2 + (played++ % sipBatchSizes);
      const dialogs = identities.splice(0, size).map((line, index): Dialog => {
        const [callId = '', fromTag = ''] = line.split(' ');
        return {
          callId,
          fromTag,
          callerPort: callerPorts[index % callerCount]!,
          proxyPort: own.subject,
        };
      });
      const respond = (requests: readonly string[]): Promise<string[]> =>
        forward(requests.map((request, index) => [dialogs[index]!, sipOk(request, calleePort)]));
      const responses = await respond(
        await forward(dialogs.map((dialog) => [dialog, invite(dialog)])),
      );
      const requests = await forward(
        dialogs.flatMap((dialog, index) =>
          (['ACK', 'BYE'] as const).map(
            (method) => [dialog, inDialog(dialog, method, responses[index]!)] as const,
          ),
        ),
      );
      await respond(requests.filter((request) => request.startsWith('BYE ')));
    },
    close: () => {
      for (const socket of sockets.values()) socket.close();
    },
  };
}

export interface HttpArrival {
  readonly label: string;
  readonly socket: Socket;
}

/** Adds the HTTP messages of a socket to the inbox, and returns the socket. */
export function receiveHttp(socket: Socket, place: string, inbox: Inbox<HttpArrival>): Socket {
  let text = '';
  socket.setNoDelay().setEncoding('latin1');
  socket.on('data', (piece: string) => {
    text += piece;
    for (let length; (length = httpMessageLength(text)) !== undefined; text = text.slice(length)) {
      inbox.add({ label: `${httpLabel(text.slice(0, length))} at ${place}`, socket });
    }
  });
  // A broken connection is reported as a missing message.
  return socket.on('error', () => undefined);
}

/** Each of the keep-alive connections carries one GET in a batch. */
export async function httpLoad(cluster: LockstepCluster, layout: ProxyLayout): Promise<Load> {
  const names = users().trimEnd().split('\n');
  // Two steps of 1 ms for 48 requests make 24,000 requests a virtual second.
  const inbox = new Inbox<HttpArrival>(cluster, 1);
  const write = (socket: Socket, text: string): Promise<unknown> =>
    new Promise((resolve) => socket.write(text, resolve));
  // Only the owner is configured with the second origin, so a request that arrives there has passed the owner.
  const origins = ports.origins.map((port, index) =>
    createServer((socket) => receiveHttp(socket, `origin ${index}`, inbox)).listen(port, host),
  );
  await Promise.all(origins.map((origin) => once(origin, 'listening')));
  const clients: Socket[] = [];
  let sent = 0;
  return {
    peers:
      layout === 'relayed'
        ? [httpPeer('entry', 0, 0), httpPeer('owner', 1, 1)]
        : [httpPeer('owner', 0, 1)],
    warmupBatches: 200,
    countedBatches: 100,
    messagesPerBatch: batchSize,
    playBatch: async () => {
      while (clients.length < batchSize) {
        clients.push(
          receiveHttp(connect(ports.subjectHttp, host), `client ${clients.length}`, inbox),
        );
      }
      const batch = clients.map(() => names[sent++ % names.length]!);
      for (const [index, user] of batch.entries()) await write(clients[index]!, httpRequest(user));
      const requests = await inbox.expect(batch.map((user) => `GET ${user} at origin 1`));
      for (const [index, user] of batch.entries())
        await write(requests[index]!.socket, httpOk(user));
      await inbox.expect(batch.map((user, index) => `200 ${user} at client ${index}`));
    },
    close: () => {
      for (const client of clients) client.destroy();
      for (const origin of origins) origin.close();
    },
  };
}
