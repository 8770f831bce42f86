import assert from 'node:assert/strict';
import { it } from 'node:test';
import { freeSipPorts } from '../support/free-port.ts';
import { linesOf, startPeerProcess } from '../support/peers.ts';
import { openUdpCaller } from '../support/sip-caller.ts';

it('the worker processes of a peer write the access log and call records to its standard output', async (t) => {
  const [gossip, link, admin, internal, udp, web] = (await freeSipPorts(6, 2)).map((port) => ({
    address: '127.0.0.1',
    port,
  }));
  const peer = await startPeerProcess(t, 'peer-1', {
    processes: 2,
    gossip: { listen: gossip },
    link: { listen: link },
    admin: { listen: admin },
    sip: { listeners: [{ transport: 'udp', ...udp }], internal },
    http: { listeners: [web] },
    application: { kind: 'embedded', module: 'demo' },
    log: { level: 'error', access: 'stdout', calls: 'stdout' },
  });
  const lines = linesOf(peer);
  const page = await fetch(`http://${peer.http}/?password=hunter2`, {
    headers: { cookie: 'id=hunter2', authorization: 'Bearer hunter2', 'user-agent': 'a\u009bb' },
  });
  const { byteLength } = await page.arrayBuffer();
  const caller = await openUdpCaller(t);
  const call = await caller.call('room', peer.sip.udp);
  await caller.within(call, 'BYE', peer.sip.udp);

  const records = new Map<unknown, Record<string, unknown>>();
  while (records.size < 4) {
    const { value } = (await lines.next()) as { value: string };
    assert.doesNotMatch(value, /hunter2|\u009b/u);
    const record = JSON.parse(value) as Record<string, unknown>;
    records.set(record['method'] ?? record['type'], record);
  }
  const expected = {
    GET: { type: 'http', path: '/', status: 200, responseBytes: byteLength, userAgent: 'a\u009bb' },
    INVITE: { type: 'sip', status: 200, callId: call.callId },
    BYE: { type: 'sip', status: 200, reason: 'stamp' },
    call: { status: 200, end: 'bye', endedBy: 'caller', callId: call.callId },
  };
  assert.partialDeepStrictEqual(Object.fromEntries(records), expected);
});
