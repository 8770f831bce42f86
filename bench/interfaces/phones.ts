/** The SIP phones that load a subject. Like a sprayer, a phone on UDP sends each request to the next peer. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'node:tls';
import { inDialog, invite, register, sipLabel, type Dialog } from '../instructions/messages.ts';
import { playCalls } from '../sip.ts';
import { messageLength } from '../soak/sip-text.ts';
import {
  PendingResponse,
  playClients,
  responseTimeoutMs,
  type Client,
  type Load,
  type Pace,
} from './load.ts';
import type { Site } from './site.ts';

const host = '127.0.0.1';
const phoneCount = 32;
/** At a fixed rate, a call lasts so long that a peer reports its answer and its end separately. */
const callMs = 500;
const usersEach = 30;
/** T1 of RFC 3261 section 17.1.1.1. */
const firstRetransmissionMs = 500;
let dialogCount = 0;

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
  /** Resolves with the final response. */
  transact(request: string): Promise<string>;
}

type Scenario = (phone: Phone, pace: Pace, onAnswer?: () => void) => Promise<boolean>;

const hasStatus = (response: string, status: number): boolean =>
  response.startsWith(`SIP/2.0 ${status} `);
const transactionOf = (message: string): string => sipLabel(message).replace(/^\w+/, '');

/** @param hasFault makes the phones retransmit, which would otherwise hide a lost message */
function phones(path: string, openLine: OpenLine, scenario: Scenario, hasFault = false): Load {
  async function open(site: Site, index: number, pace: Pace): Promise<Client> {
    let transaction = '';
    let retransmission: NodeJS.Timeout | undefined;
    const line = await openLine(site, index, (message) => {
      if (!message.startsWith('SIP/2.0 ') || transactionOf(message) !== transaction) return;
      clearTimeout(retransmission);
      if (!message.startsWith('SIP/2.0 1')) pending.settle(message);
    });
    const pending = new PendingResponse();
    function send(request: string, againInMs: number): void {
      line.send(request);
      if (hasFault) retransmission = setTimeout(send, againInMs, request, 2 * againInMs);
    }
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
        send(request, firstRetransmissionMs);
        return pending.next().finally(() => clearTimeout(retransmission));
      },
    };
    return {
      isConnectionless: openLine === openUdp,
      operate: (onAnswer) => scenario(phone, pace, onAnswer),
      close: () => {
        pending.close();
        line.close();
      },
    };
  }
  // At a fixed rate, a phone must be free for each call. With a fault, the INVITE and the BYE may both time out.
  const busyMs = 2 * (hasFault ? responseTimeoutMs : callMs);
  return {
    path,
    isSip: true,
    hasFault,
    play: (site, pace) => {
      const count = pace.rate === undefined ? phoneCount : Math.ceil((pace.rate * busyMs) / 1_000);
      return playClients(site.pids, pace, count, (index) => open(site, index, pace));
    },
  };
}

function call(options: Pick<Dialog, 'callee'>): Scenario {
  return async (phone, { rate }, onAnswer) => {
    const dialog = { ...phone.newDialog(), ...options };
    const answer = await phone.transact(invite(dialog));
    if (!hasStatus(answer, 200) || !answer.includes('\r\nm=audio ')) return false;
    onAnswer?.();
    phone.send(inDialog(dialog, 'ACK', answer));
    if (rate !== undefined) await delay(callMs);
    return hasStatus(await phone.transact(inDialog(dialog, 'BYE', answer)), 200);
  };
}

export const answeredCalls: Load = phones('call', openUdp, call({}));
export const bridgedCalls: Load = phones('bridge', openUdp, call({ callee: 'bridge' }));

/** @param disturb causes the fault, and may return a function that repairs it */
function callsWithFault(
  durationMs: number,
  disturb: (site: Site) => (() => Promise<void>) | undefined,
): Load {
  // A call counts once it is answered, whatever becomes of its BYE.
  const answered: Scenario = async (phone, pace, onAnswer) => {
    let isAnswered = false;
    await call({})(phone, pace, () => {
      isAnswered = true;
      onAnswer?.();
    });
    return isAnswered;
  };
  const load = phones('call', openUdp, answered, true);
  return {
    ...load,
    play: async (site, pace) => {
      if (pace.isWarmUp === true) return answeredCalls.play(site, pace);
      const repair = disturb(site);
      return load.play(site, { ...pace, durationMs }).finally(repair);
    },
  };
}

/** The server stays away, so no other load can follow this one. */
export const callsAfterExit: Load = callsWithFault(5_000, ({ callees }) => {
  callees[0]!.close();
  return undefined;
});

/** Kamailio probes a failed server every 5 s. */
const recoveryMs = 6_000;

export function callsToSlowServers(callsPerSecondEach: number): Load {
  return callsWithFault(20_000, ({ callees }) => {
    for (const callee of callees) callee.limit(callsPerSecondEach);
    return () => {
      for (const callee of callees) callee.removeLimit();
      return delay(recoveryMs);
    };
  });
}

export const tlsCalls: Load = phones('call', openTls, call({}));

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
  play: ({ caller, pids, fillMs }, { durationMs, isWarmUp }) =>
    playCalls(caller!, pids, isWarmUp === true ? 0 : fillMs, durationMs),
};
