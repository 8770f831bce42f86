import assert from 'node:assert/strict';
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { describe, it, type TestContext } from 'node:test';
import { buildResponse, type SipMessage } from '../../src/protocol/sip/index.ts';
import { endPeerProcess, ringOf, startPeers } from '../support/peers.ts';
import { parsed } from '../support/pipeline-parts.ts';
import { request } from '../support/sip-text.ts';

const host = '127.0.0.1';

async function openSocket(t: TestContext): Promise<Socket> {
  const socket = createSocket('udp4');
  t.after(() => socket.close());
  socket.bind(0, host);
  await once(socket, 'listening');
  return socket;
}

/** A call that came to an application. */
interface Call {
  readonly invite: SipMessage;
  readonly application: Socket;
  /** `sip.internal` of its peer. */
  readonly outlet: RemoteInfo;
}

/** The phone names an address where nobody is, as from behind a router. */
function inviteOf(callId: string): Buffer {
  return request({
    callId,
    via: [`SIP/2.0/UDP 192.0.2.5:5060;branch=z9hG4bK${callId}`],
    extra: ['Contact: <sip:bob@192.0.2.5:5060>'],
  });
}

function byeOf({ invite, application }: Call): Buffer {
  return request({
    method: 'BYE',
    uri: 'sip:bob@192.0.2.5:5060',
    callId: invite.callId,
    fromTag: 'app',
    toTag: 'from1',
    via: [`SIP/2.0/UDP ${host}:${application.address().port};branch=z9hG4bKbye`],
    extra: invite.headers('record-route').map((value) => `Route: ${value}`),
  });
}

describe('A phone behind an address translator', () => {
  it('is answered and hung up, also when the peer that it called by has died', async (t) => {
    const applications = [await openSocket(t), await openSocket(t)];
    const cluster = await startPeers(
      t,
      applications.map((socket) => ({
        application: {
          kind: 'upstream',
          sip: { host, port: socket.address().port, transport: 'udp' },
          http: { host, port: 9 },
        },
      })),
    );
    const phone = await openSocket(t);
    const heard = async (): Promise<SipMessage> => {
      const [datagram] = (await once(phone, 'message')) as [Buffer];
      return parsed(datagram);
    };
    const publicPort = Number(cluster.public.sip.udp.split(':')[1]);

    /** Calls until a call came in at another peer than the one that serves it. */
    const call = async (number: number): Promise<Call & { ingress: string }> => {
      const came = Promise.race(
        applications.map(async (application) => {
          const [datagram, outlet] = (await once(application, 'message')) as [Buffer, RemoteInfo];
          return { invite: parsed(datagram), application, outlet };
        }),
      );
      const answered = heard();
      phone.send(inviteOf(`call-${number}`), publicPort, host);
      const { invite, application, outlet } = await came;
      const ok = buildResponse(invite, { status: 200, toTag: 'app' });
      application.send(ok, outlet.port, host);
      assert.equal((await answered).status, 200);
      const [route = ''] = invite.headers('record-route');
      const ingress = /fl~([^~]+)~/.exec(route)?.[1] ?? '';
      const isApart = !route.includes(`beroute=${ingress};`);
      return isApart ? { invite, application, outlet, ingress } : call(number + 1);
    };

    const { ingress, ...held } = await call(1);
    const hangUp = async (): Promise<void> => {
      const bye = heard();
      held.application.send(byeOf(held), held.outlet.port, host);
      assert.equal((await bye).method, 'BYE');
    };
    await hangUp();
    const [lost] = cluster.peers.filter(({ name }) => name === ingress);
    const left = cluster.peers.filter(({ name }) => name !== ingress);
    await endPeerProcess(lost!, 'SIGKILL');
    await ringOf(
      left.map(({ admin }) => admin),
      1,
    );
    await hangUp();
  });
});
