/** Plays the clients of three peers that run a module. The requests of each batch are spread over all peers. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { ingressPorts, sitePeers } from '../three-peers.ts';
import { sipPorts } from '../ports.ts';
import { batchSize, Inbox, receiveHttp, type HttpArrival, type Load } from './loads.ts';
import type { LockstepCluster } from './lockstep.ts';
import { httpRequest, inDialog, invite, sipLabel, type Dialog } from './messages.ts';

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

const ingressPort = (turn: number): number => ingress[turn % ingress.length]!;

/** The INVITE, the ACK and the BYE of a call each enter at another peer. */
export async function moduleCallLoad(cluster: LockstepCluster): Promise<Load> {
  const inbox = new Inbox<{ label: string; text: string }>(cluster, 2);
  const phone = createSocket({ type: 'udp4', recvBufferSize: 1_048_576 });
  phone.on('message', (bytes) => {
    const text = bytes.toString('latin1');
    inbox.add({ label: sipLabel(text), text });
  });
  await once(phone.bind(ports.caller, host), 'listening');
  let steps = 0;
  let calls = 0;

  async function send(requests: readonly string[]): Promise<string[]> {
    steps++;
    for (const [index, text] of requests.entries())
      await new Promise((resolve) => phone.send(text, ingressPort(steps + index), host, resolve));
    const labels = requests
      .filter((text) => !text.startsWith('ACK '))
      .map((text) => sipLabel(text).replace(/^\w+/, '200'));
    return (await inbox.expect(labels)).map(({ text }) => text);
  }

  function nextDialog(): Dialog {
    const id = (calls++).toString(16).padStart(8, '0');
    const { caller: callerPort, subject: proxyPort } = ports;
    return { callId: `${id}@${host}`, fromTag: id, callerPort, proxyPort };
  }

  return {
    ...shape,
    playBatch: async () => {
      const dialogs = Array.from({ length: batchSize }, nextDialog);
      const answers = await send(dialogs.map(invite));
      for (const method of ['ACK', 'BYE'] as const)
        await send(dialogs.map((dialog, index) => inDialog(dialog, method, answers[index]!)));
    },
    close: () => phone.close(),
  };
}

/** Each request writes one value to the session of its user. */
export function moduleWriteLoad(cluster: LockstepCluster): Load {
  const inbox = new Inbox<HttpArrival>(cluster, 2);
  const clients: Socket[] = [];
  let sent = 0;
  return {
    ...shape,
    playBatch: async () => {
      for (let index = clients.length; index < batchSize; index++)
        clients.push(receiveHttp(connect(ingressPort(index), host), `client ${index}`, inbox));
      const users = clients.map(() => `user${sent++ % userCount}`);
      for (const [index, user] of users.entries())
        await new Promise((resolve) => clients[index]!.write(httpRequest(user), resolve));
      await inbox.expect(users.map((user, index) => `200 ${user} at client ${index}`));
    },
    close: () => {
      for (const client of clients) client.destroy();
    },
  };
}
