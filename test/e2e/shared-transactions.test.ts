import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { freeSipPorts } from '../support/free-port.ts';
import { runKamailio } from '../support/kamailio.ts';
import { endPeerProcess, ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { request } from '../support/sip-text.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const host = '127.0.0.1';

/** A server that lets every call ring, and matches a CANCEL by branch and sent-by (RFC 3261 section 17.2.3). */
const ringing = (port: number): string => `#!KAMAILIO
debug=-1
children=1
tcp_children=1
auto_aliases=no
listen=udp:${host}:${port}
listen=tcp:${host}:${port}
${['tm', 'tmx', 'sl', 'pv', 'textops'].map((name) => `loadmodule "${name}.so"`).join('\n')}
request_route {
  if (is_method("CANCEL")) {
    if (t_check_trans()) t_relay();
    else sl_send_reply("481", "No Such Transaction");
    exit;
  }
  if (!is_method("INVITE")) {
    sl_send_reply("200", "OK");
    exit;
  }
  t_check_trans();
  t_newtran();
  t_reply("180", "Ringing");
  t_suspend();
}
`;

describe('Kamailio behind two peers with different internal ports', () => {
  for (const transport of ['udp', 'tcp']) {
    it(`matches a CANCEL through the other peer over ${transport}, also after a crash`, async (t) => {
      if (!requireTool('kamailio', t)) return;
      const [port = 0] = await freeSipPorts(1);
      await runKamailio(t, port, ringing(port));
      const start = (name: string, seeds: string[]): Promise<PeerProcess> =>
        startPeerProcess(t, name, {
          gossip: { listen: { address: host, port: 0 }, seeds },
          instances: { list: [{ name: 'server', sip: `${host}:${port}`, transport }] },
        });
      const first = await start('peer-1', []);
      const second = await start('peer-2', [first.gossip]);
      await ringOf([first.admin, second.admin], 1);
      for (const { admin } of [first, second]) {
        await asked(async () =>
          /"link": ?"up"/.test(await (await fetch(`http://${admin}/status`)).text()),
        );
      }

      const phone = createSocket('udp4').bind(0, host);
      t.after(() => phone[Symbol.asyncDispose]());
      await once(phone, 'listening');
      const statuses = new Map<string, string>();
      phone.on('message', (bytes) => {
        const text = bytes.toString();
        const name = `${/^CSeq: 1 (\w+)/m.exec(text)?.[1]} ${/^Call-ID: (\S+)/m.exec(text)?.[1]}`;
        if (!text.startsWith('SIP/2.0 100')) statuses.set(name, text.slice(8, 11));
      });
      const send = async (method: string, callId: string, { sip }: PeerProcess) => {
        const via = [`SIP/2.0/UDP ${host}:${phone.address().port};branch=z9hG4bK${callId}`];
        await asked(() => {
          if (statuses.has(`${method} ${callId}`)) return true;
          phone.send(request({ method, callId, via }), Number(sip.udp.split(':')[1]), host);
          return false;
        });
        return statuses.get(`${method} ${callId}`);
      };

      assert.equal(await send('INVITE', 'one', first), '180');
      assert.equal(await send('INVITE', 'two', first), '180');
      assert.equal(await send('CANCEL', 'one', second), '200');
      await endPeerProcess(first, 'SIGKILL');
      assert.equal(await send('CANCEL', 'two', second), '200');
    });
  }
});
