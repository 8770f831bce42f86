/* Runs in a network namespace of its own, and drops the packets of one outgoing connection as a NAT would. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';
import { listener, listening, readText, tcpServer, unexpected } from '../host/io/sip/sip-rig.ts';
import { request } from './sip-text.ts';

execFileSync('ip', ['link', 'set', 'lo', 'up']);

it('sends a request again on a new connection', async (t) => {
  const limits = { unacknowledgedMs: 500 };
  const rig = await listening(t, [listener({ transport: 'tcp' })], { limits });
  const { port, accepted } = await tcpServer(t);
  const target = { transport: 'TCP', address: '127.0.0.1', port, serverName: '' } as const;
  const invite = request({});
  rig.listeners.send(target, invite, unexpected);
  const first = await accepted.take();
  await readText(first, invite.length);
  rig.nowMs += 60_000;

  const chain = `type filter hook input priority 0; tcp sport ${first.remotePort} drop;`;
  execFileSync('nft', [`table inet nat_box { chain input { ${chain} }; }`]);
  const bye = request({ method: 'BYE' });
  rig.listeners.send(target, bye, unexpected);
  assert.equal(await readText(await accepted.take(), bye.length), bye.toString('latin1'));
  assert.equal(rig.counters.get('sip_connections_lost', 'dead'), 1);
});
