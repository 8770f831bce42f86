import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { UnconfirmedRequests } from '../../../../src/host/io/sip/unconfirmed-requests.ts';
import { sipSocketLimits } from '../../../../src/protocol/sip/limits.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { closing, listener, listening, readText, tcpServer, unexpected } from './sip-rig.ts';

useIdleClock();

function message(startLine: string, method: string, branch: string): string {
  const via = `Via: SIP/2.0/TCP 127.0.0.1;branch=z9hG4bK${branch}`;
  return `${startLine}\r\n${via}\r\nCSeq: 1 ${method}\r\nContent-Length: 0\r\n\r\n`;
}

const request = (method: string, branch: string): string =>
  message(`${method} sip:gw@127.0.0.1 SIP/2.0`, method, branch);

async function connected(t: TestContext) {
  const limits = { sweepIntervalMs: 5 };
  const rig = await listening(t, [listener({ transport: 'tcp' })], { limits });
  const { port, accepted } = await tcpServer(t);
  const target = { transport: 'TCP', address: '127.0.0.1', port, serverName: '' } as const;
  const send = (text: string, failed: () => void = unexpected): void =>
    rig.listeners.send(target, Buffer.from(text), failed);
  return { rig, accepted, send };
}

describe('Outgoing SIP connections', () => {
  it('resend only the unconfirmed requests after a reset, and report a second loss', async (t) => {
    const { rig, accepted, send } = await connected(t);
    const [ack, invite, cancel] = [
      request('ACK', '0'),
      request('INVITE', '1'),
      request('CANCEL', '1'),
    ];
    send(ack);
    send(invite);
    const failed = new Promise<void>((resolve) => send(cancel, resolve));
    const first = await accepted.take();
    await readText(first, (ack + invite + cancel).length);
    first.write(message('SIP/2.0 100 Trying', 'INVITE', '1'));
    first.write(message('SIP/2.0 180 Ringing', 'INVITE', '1'));
    await rig.counted('sip_received', 'tcp', 2);
    first.resetAndDestroy();
    const second = await accepted.take();
    assert.equal(await readText(second, cancel.length), cancel);
    second.resetAndDestroy();
    await failed;
    assert.equal(rig.counters.get('sip_resends', 'resent'), 1);
  });

  it('are pinged and outlast the idle timeout while a call may be up', async (t) => {
    const { rig, accepted, send } = await connected(t);
    const ack = request('ACK', '1');
    send(ack);
    const socket = await accepted.take();
    await readText(socket, ack.length);
    rig.nowMs = 3_600_000;
    assert.equal(await readText(socket, 4), '\r\n\r\n');
    rig.nowMs = sipSocketLimits.callIdleMs + 1;
    await closing(socket);
    assert.equal(rig.counters.get('sip_connections_lost', 'idle'), 1);
  });

  it('keep a bounded number of requests for a bounded time', () => {
    let nowMs = 0;
    const counters = new Counters();
    const limits = { ...sipSocketLimits, unconfirmedRequestsMax: 2 };
    const requests = new UnconfirmedRequests({ limits, counters, now: () => nowMs });
    for (const text of ['a', 'b', 'c']) {
      nowMs += 1_000;
      requests.add({ message: Buffer.from(text), failed: unexpected });
    }
    assert.equal(counters.get('sip_resends', 'limit'), 1);
    assert.deepEqual(
      requests.take(500).map((kept) => String(kept.message)),
      ['c'],
    );
  });
});
