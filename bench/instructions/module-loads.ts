/** Plays the clients of peers that run a module. The requests of each batch are spread over all peers. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { ingressPorts, interfacesPeers, sitePeers } from '../three-peers.ts';
import { users } from '../keys.ts';
import { sipPorts } from '../ports.ts';
import { batchSize, Inbox, receiveHttp, type HttpArrival, type Load } from './loads.ts';
import type { LockstepCluster } from './lockstep.ts';
import {
  httpPost,
  httpRequest,
  inDialog,
  invite,
  register,
  sipLabel,
  sipOk,
  type Dialog,
} from './messages.ts';

const host = '127.0.0.1';
const ports = sipPorts(1);
const ingress = ingressPorts(ports);
const userCount = 1_000;
const shape = {
  peers: sitePeers('embedded', ports),
  warmupBatches: 100,
  countedBatches: 30,
  messagesPerBatch: batchSize,
};

const onePeer = interfacesPeers(1, ports, 'memory');

const userOf = (number: number): string => `user${number % userCount}`;
const ingressPort = (turn: number, peerCount: number): number => ingress[turn % peerCount]!;

interface SipArrival {
  readonly label: string;
  readonly text: string;
}

/** A phone, and the callee that the module bridges calls to. */
class Phones {
  readonly #inbox: Inbox<SipArrival>;
  readonly #peerCount: number;
  readonly #caller = createSocket({ type: 'udp4', recvBufferSize: 1_048_576 });
  readonly #callee = createSocket({ type: 'udp4', recvBufferSize: 1_048_576 });
  #steps = 0;
  #dialogs = 0;
  #calleeArrivals = 0;
  #peerPort = 0;

  private constructor(cluster: LockstepCluster, peerCount: number) {
    this.#inbox = new Inbox(cluster, 2);
    this.#peerCount = peerCount;
    this.#caller.on('message', (bytes) => {
      const text = bytes.toString('latin1');
      if (!text.startsWith('SIP/2.0 100 ')) this.#inbox.add({ label: sipLabel(text), text });
    });
    // The module chooses the Call-IDs of the callee's side, so those requests are identified by their order.
    this.#callee.on('message', (bytes, source) => {
      const text = bytes.toString('latin1');
      this.#peerPort = source.port;
      this.#inbox.add({
        label: `${text.split(' ', 1).join()} ${this.#calleeArrivals++} at the callee`,
        text,
      });
    });
  }

  static async open(cluster: LockstepCluster, peerCount: number): Promise<Phones> {
    const phones = new Phones(cluster, peerCount);
    await once(phones.#caller.bind(ports.caller, host), 'listening');
    await once(phones.#callee.bind(ports.callees[1], host), 'listening');
    return phones;
  }

  nextDialogs(): Dialog[] {
    return Array.from({ length: batchSize }, () => {
      const id = (this.#dialogs++).toString(16).padStart(8, '0');
      return {
        callId: `${id}@${host}`,
        fromTag: id,
        callerPort: ports.caller,
        proxyPort: ports.subject,
      };
    });
  }

  /** Sends the caller's requests. Each step shifts them to the next peer. */
  async send(requests: readonly string[]): Promise<void> {
    this.#steps++;
    for (const [index, text] of requests.entries()) {
      const port = ingressPort(this.#steps + index, this.#peerCount);
      await new Promise((resolve) => this.#caller.send(text, port, host, resolve));
    }
  }

  /** Sends the callee's 200 to each request. */
  async accept(requests: readonly string[]): Promise<void> {
    for (const request of requests) {
      const response = sipOk(request, ports.callees[1]);
      await new Promise((resolve) => this.#callee.send(response, this.#peerPort, host, resolve));
    }
  }

  /**
   * Runs the peers, and returns the responses to the caller's requests, followed by the callee's requests.
   * @param calleeMethod the method of the batch that the callee receives, if it receives one
   */
  async expect(
    requests: readonly string[],
    status: number,
    calleeMethod?: string,
  ): Promise<string[]> {
    this.#calleeArrivals = 0;
    const responses = requests.map((text) => sipLabel(text).replace(/^\w+/, String(status)));
    const length = calleeMethod === undefined ? 0 : batchSize;
    const atCallee = Array.from(
      { length },
      (_, index) => `${calleeMethod!} ${index} at the callee`,
    );
    return (await this.#inbox.expect([...responses, ...atCallee])).map(({ text }) => text);
  }

  async transact(requests: readonly string[], status: number): Promise<string[]> {
    await this.send(requests);
    return this.expect(requests, status);
  }

  close(): void {
    this.#caller.close();
    this.#callee.close();
  }
}

function inDialogs(
  dialogs: readonly Dialog[],
  method: 'ACK' | 'BYE',
  answers: readonly string[],
): string[] {
  return dialogs.map((dialog, index) => inDialog(dialog, method, answers[index]!));
}

/** The INVITE, the ACK and the BYE of a call each enter at another peer. */
export async function moduleCallLoad(cluster: LockstepCluster): Promise<Load> {
  const phones = await Phones.open(cluster, shape.peers.length);
  return {
    ...shape,
    playBatch: async () => {
      const dialogs = phones.nextDialogs();
      const answers = await phones.transact(dialogs.map(invite), 200);
      await phones.send(inDialogs(dialogs, 'ACK', answers));
      await phones.expect([], 200);
      await phones.transact(inDialogs(dialogs, 'BYE', answers), 200);
    },
    close: () => phones.close(),
  };
}

/** One peer bridges each call to the callee. */
export async function bridgeLoad(cluster: LockstepCluster): Promise<Load> {
  const phones = await Phones.open(cluster, 1);
  return {
    ...shape,
    peers: onePeer,
    playBatch: async () => {
      const dialogs = phones.nextDialogs().map((dialog) => ({ ...dialog, callee: 'bridge' }));
      const invites = dialogs.map(invite);
      await phones.send(invites);
      await phones.accept(await phones.expect([], 200, 'INVITE'));
      const answers = await phones.expect(invites, 200, 'ACK');
      await phones.send(inDialogs(dialogs, 'ACK', answers));
      await phones.expect([], 200);
      const byes = inDialogs(dialogs, 'BYE', answers);
      await phones.send(byes);
      await phones.accept((await phones.expect(byes, 200, 'BYE')).slice(batchSize));
      await phones.expect([], 200);
    },
    close: () => phones.close(),
  };
}

/** One peer challenges each REGISTER, and then stores the binding. */
export async function registerLoad(cluster: LockstepCluster): Promise<Load> {
  const phones = await Phones.open(cluster, 1);
  let sent = 0;
  return {
    ...shape,
    peers: onePeer,
    playBatch: async () => {
      const dialogs = phones
        .nextDialogs()
        .map((dialog) => ({ ...dialog, fromTag: userOf(sent++) }));
      const challenges = await phones.transact(
        dialogs.map((dialog) => register(dialog)),
        401,
      );
      await phones.transact(
        dialogs.map((dialog, index) => register(dialog, challenges[index])),
        200,
      );
    },
    close: () => phones.close(),
  };
}

interface Requests {
  readonly clientCount: number;
  /** The number of peers that the clients connect to. */
  readonly peerCount: number;
  /** The further milliseconds that pass in a batch, one at a time, for the timers that its requests wait for. */
  readonly waitMs?: number;
  /** Returns the request with this number, and what its response must contain. */
  readonly exchange: (number: number) => readonly [request: string, result: string | number];
}

/** Each of the keep-alive connections carries one request in a batch. */
function webClients(
  cluster: LockstepCluster,
  { clientCount, peerCount, waitMs = 0, exchange }: Requests,
): Pick<Load, 'playBatch' | 'close'> {
  const inbox = new Inbox<HttpArrival>(cluster, 2);
  const clients: Socket[] = [];
  let sent = 0;
  return {
    playBatch: async () => {
      for (let index = clients.length; index < clientCount; index++)
        clients.push(
          receiveHttp(connect(ingressPort(index, peerCount), host), `client ${index}`, inbox),
        );
      const exchanges = clients.map(() => exchange(sent++));
      for (const [index, [request]] of exchanges.entries())
        await new Promise((resolve) => clients[index]!.write(request, resolve));
      for (let ms = 0; ms < waitMs; ms++) await cluster.run(1);
      await inbox.expect(exchanges.map(([, result], index) => `200 ${result} at client ${index}`));
    },
    close: () => {
      for (const client of clients) client.destroy();
    },
  };
}

/** Each request writes one value to the session of its user. */
export function moduleWriteLoad(cluster: LockstepCluster): Load {
  return {
    ...shape,
    ...webClients(cluster, {
      clientCount: batchSize,
      peerCount: shape.peers.length,
      exchange: (number) => [httpRequest(userOf(number)), userOf(number)],
    }),
  };
}

/** The same through Hono, at one peer. */
export function honoWriteLoad(cluster: LockstepCluster): Load {
  return {
    ...shape,
    peers: onePeer,
    ...webClients(cluster, {
      clientCount: batchSize,
      peerCount: 1,
      exchange: (number) => [
        httpPost(`/count?user=${userOf(number)}`, '1'),
        1 + Math.floor(number / userCount),
      ],
    }),
  };
}

/** Each request makes its session send ten requests in turn to another session of the same peer. */
export function fetchLoad(cluster: LockstepCluster): Load {
  const [clientCount, times] = [8, 10];
  return {
    ...shape,
    peers: onePeer,
    messagesPerBatch: clientCount * times,
    ...webClients(cluster, {
      clientCount,
      peerCount: 1,
      waitMs: 2 * times,
      exchange: (number) => [httpPost(`/fetch?user=${userOf(number)}`, String(times)), times],
    }),
  };
}

/** The peer `entry` relays each upload to the peer `owner`. A larger one would not fit the socket's buffer while the peers are blocked. */
export function uploadLoad(cluster: LockstepCluster): Load {
  const clientCount = 4;
  const body = 'x'.repeat(262_144);
  const owned = users().trimEnd().split('\n');
  const three = interfacesPeers(3, ports, 'memory');
  return {
    ...shape,
    peers: ['entry', 'owner'].map((name, index) => ({
      ...three[index]!,
      name,
      settings: { ...three[index]!.settings, name },
    })),
    messagesPerBatch: clientCount,
    ...webClients(cluster, {
      clientCount,
      peerCount: 1,
      exchange: (number) => [
        httpPost(`/upload?user=${owned[number % owned.length]!}`, body),
        body.length,
      ],
    }),
  };
}
