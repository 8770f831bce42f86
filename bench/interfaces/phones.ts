/** The SIP phones and servers around a subject. Like a sprayer, a phone on UDP sends each request to the next peer. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'node:tls';
import {
  inDialog,
  invite,
  register,
  sipLabel,
  sipOk,
  type Dialog,
} from '../instructions/messages.ts';
import { measure } from '../sip.ts';
import { messageLength } from '../soak/sip-text.ts';
import { PendingResponse, playClients, type Client, type Load } from './load.ts';
import type { Site } from './site.ts';

const host = '127.0.0.1';
const phoneCount = 32;
/** At a fixed rate, a call lasts for this time, and more phones are needed. */
const callMs = 100;
const phoneCountAtRate = 64;
const usersEach = 30;
const packetsPerCall = 5;
let dialogCount = 0;

/** Starts the SIP servers of a site, which accept each call. */
export function startCallees(site: Site): void {
  for (const port of site.ports.callees) {
    const socket = createSocket({ type: 'udp4', recvBufferSize: 1_048_576 }).bind(port, host);
    socket.on('message', (bytes, source) => {
      const request = bytes.toString('latin1');
      if (/^(INVITE|BYE|OPTIONS) /.test(request))
        socket.send(sipOk(request, port), source.port, host);
    });
    site.onStop(() => socket.close());
  }
}

interface Line {
  readonly localPort: number;
  send(message: string): void;
  close(): void;
}

type OpenLine = (site: Site, index: number, receive: (message: string) => void) => Promise<Line>;

const openUdp: OpenLine = async ({ ingress }, index, receive) => {
  const socket = createSocket('udp4').on('message', (bytes) => receive(bytes.toString('latin1')));
  await once(socket.bind(0, host), 'listening');
  let turn = index;
  return {
    localPort: socket.address().port,
    send: (message) => socket.send(message, ingress[turn++ % ingress.length], host),
    close: () => socket.close(),
  };
};

const openTls: OpenLine = async ({ tlsPort: port }, _index, receive) => {
  const socket = connect({ host, port, rejectUnauthorized: false })
    .setNoDelay()
    .setEncoding('latin1');
  await once(socket, 'secureConnect');
  let rest = '';
  socket.on('error', () => undefined);
  socket.on('data', (piece: string) => {
    rest += piece;
    for (let length; (length = messageLength(rest)) <= rest.length; rest = rest.slice(length))
      receive(rest.slice(0, length));
  });
  return {
    localPort: socket.localPort ?? 0,
    send: (message) => socket.write(message),
    close: () => socket.end(),
  };
};

interface Phone {
  readonly index: number;
  newDialog(): Dialog;
  send(request: string): void;
  /** Resolves with the final response. The phone does not retransmit. */
  transact(request: string): Promise<string>;
}

type Scenario = (phone: Phone, isAtRate: boolean) => Promise<boolean>;

const hasStatus = (response: string, status: number): boolean =>
  response.startsWith(`SIP/2.0 ${status} `);
const transactionOf = (message: string): string => sipLabel(message).replace(/^\w+/, '');

function phones(path: string, openLine: OpenLine, scenario: Scenario): Load {
  async function open(site: Site, index: number, isAtRate: boolean): Promise<Client> {
    let transaction = '';
    const line = await openLine(site, index, (message) => {
      if (/^SIP\/2\.0 [2-6]/.test(message) && transactionOf(message) === transaction)
        pending.settle(message);
    });
    const pending = new PendingResponse();
    const phone: Phone = {
      index,
      newDialog: () => {
        const id = (dialogCount++).toString(16).padStart(8, '0');
        return {
          callId: `${id}@${host}`,
          fromTag: id,
          callerPort: line.localPort,
          proxyPort: site.ports.subject,
          isTls: openLine === openTls,
        };
      },
      send: (request) => line.send(request),
      transact: (request) => {
        transaction = transactionOf(request);
        line.send(request);
        return pending.next();
      },
    };
    return {
      operate: () => scenario(phone, isAtRate),
      close: () => {
        pending.close();
        line.close();
      },
    };
  }
  return {
    path,
    isSip: true,
    play: (site, pace) => {
      const isAtRate = pace.rate !== undefined;
      return playClients(site.pids, pace, isAtRate ? phoneCountAtRate : phoneCount, (index) =>
        open(site, index, isAtRate),
      );
    },
  };
}

function call(options: Pick<Dialog, 'callee' | 'moreSdp'>): Scenario {
  return async (phone, isAtRate) => {
    const dialog = { ...phone.newDialog(), ...options };
    const answer = await phone.transact(invite(dialog));
    if (!hasStatus(answer, 200) || !answer.includes('\r\nm=audio ')) return false;
    phone.send(inDialog(dialog, 'ACK', answer));
    if (isAtRate) await delay(callMs);
    return hasStatus(await phone.transact(inDialog(dialog, 'BYE', answer)), 200);
  };
}

export const answeredCalls: Load = phones('call', openUdp, call({}));
export const bridgedCalls: Load = phones('bridge', openUdp, call({ callee: 'bridge' }));

/** @param candidates the number of ICE candidates, of 64 bytes each, that enlarge the SDP offer */
export function tlsCalls(candidates: number): Load {
  const moreSdp = 'a=candidate:1 1 UDP 2130706431 127.0.0.1 6000 typ host gen 0001\r\n'.repeat(
    candidates,
  );
  return phones('call', openTls, call({ moreSdp }));
}

let registrationCount = 0;

export const registrations: Load = phones('register', openUdp, async (phone) => {
  const user = `user${phone.index * usersEach + (registrationCount++ % usersEach)}`;
  const dialog = { ...phone.newDialog(), fromTag: user };
  const challenge = await phone.transact(register(dialog));
  return (
    hasStatus(challenge, 401) && hasStatus(await phone.transact(register(dialog, challenge)), 200)
  );
});

/** The calls of load/sip-load.c, which is fast enough to saturate Kamailio. */
export const proxiedCalls: Load = {
  path: 'call',
  isSip: true,
  play: async ({ caller, pids, fillMs }, { durationMs, isWarmUp }) => {
    const running = { ...caller!, subjects: pids.map((pid) => ({ pid })) };
    const figures = await measure(running, 0, isWarmUp === true ? 0 : fillMs, durationMs);
    return {
      ...figures,
      rate: figures.rate / packetsPerCall,
      cpuUs: figures.cpuUs * packetsPerCall,
    };
  },
};
