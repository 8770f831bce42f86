import assert from 'node:assert/strict';
import type { Socket } from 'node:dgram';
import { setTimeout as pause } from 'node:timers/promises';
import { parseSipMessage } from '../../src/protocol/sip/index.ts';
import { udpLine } from './phone-lines.ts';
import { Phone } from './phone.ts';

const callIntervalMs = 150;
const retransmitMs = 500;

/** A phone of the Asterisk example on UDP. It sends no audio. */
export class OfficePhone extends Phone {
  readonly number: string;
  /** The Call-IDs of the calls that this phone has answered. */
  readonly answered = new Set<string>();

  constructor(socket: Socket, user: string, number: string) {
    const { address } = socket.address();
    const sdp = `v=0\r\no=- 1 1 IN IP4 ${address}\r\ns=-\r\nc=IN IP4 ${address}\r\nt=0 0\r\nm=audio 30000 RTP/AVP 0\r\n`;
    const line = udpLine(socket, '192.0.2.10');
    super({ user, domain: 'sip.example.com', password: `own-secret-of-${user}`, line, sdp });
    this.number = number;
    socket.on('message', (bytes) => {
      const parsed = parseSipMessage(bytes);
      if (!parsed.ok || !parsed.message.isRequest || parsed.message.method !== 'INVITE') return;
      const invite = parsed.message;
      if (this.answered.has(invite.callId)) return;
      this.answered.add(invite.callId);
      // A 200 can be lost while the floating address moves, so it is repeated until the ACK (RFC 3261 section 13.3.1.4).
      const timer = setInterval(() => this.answer(invite), retransmitMs).unref();
      const stop = (): void => clearInterval(timer);
      socket.once('close', stop);
      this.hear('ACK', invite.callId)
        .then(stop, stop)
        .finally(() => socket.off('close', stop));
    });
  }
}

/** Calls a phone by its number, and fails if voicemail answers. Returns a function that hangs up and fails if the call had ended. */
export async function connect(
  caller: OfficePhone,
  callee: OfficePhone,
): Promise<() => Promise<void>> {
  const name = `the call from ${caller.user} to ${callee.user}`;
  const before = callee.answered.size;
  const outgoing = await caller.call(callee.number);
  const incoming = [...callee.answered][before];
  assert.ok(incoming !== undefined, `${name} went to voicemail`);
  return async () => {
    assert.equal(await caller.hangUp(outgoing), 200, `${name} was cut`);
    await callee.hear('BYE', incoming);
  };
}

/** Lets each phone register, call the next phone and hang up. Fails if a registration or a call is lost. */
export async function callRound(phones: readonly OfficePhone[]): Promise<void> {
  for (const [at, phone] of phones.entries()) {
    assert.equal(await phone.register(), 200, `the REGISTER of ${phone.user} was rejected`);
    const hangUp = await connect(phone, phones[(at + 1) % phones.length]!);
    await pause(callIntervalMs);
    await hangUp();
  }
}
