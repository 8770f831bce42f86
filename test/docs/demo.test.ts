import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { on, once } from 'node:events';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { buildResponse, messageOf } from '../../src/protocol/sip/index.ts';
import { startCluster } from '../support/cluster.ts';
import { ManualPage } from '../support/manual-page.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const main = join(import.meta.dirname, '../../src/main.ts');
const page = new ManualPage('get-started/demo.md');

describe('The commands of docs/get-started/demo.md', () => {
  it('show three callers before and after the crash of their peer', async (t) => {
    if (!requireTool('sipp', t) || !requireTool('curl', t)) return;
    const cluster = await startCluster(t);
    const shell = async (commands: string, admin = ''): Promise<string> => {
      const here = commands
        .replaceAll('127.0.0.1:5060', cluster.sip.udp)
        .replaceAll('http://127.0.0.1:8080', cluster.http);
      const script = `sailring() { "${process.execPath}" "${main}" "$@"; }\n${here}`;
      const env = { ...process.env, SAILRING_ADMIN: admin };
      return (await promisify(execFile)('sh', ['-ec', script], { env })).stdout;
    };
    const [call = '', showPage = ''] = page.commands('sipp -sn uac').split('\n');
    const conference = async (): Promise<{ instance?: string; participants?: unknown[] }> =>
      JSON.parse(await shell(showPage)) as object;

    // With -bg, SIPp prints the ID of its background process and exits with 99.
    const sipp = Number(/PID=\[(\d+)\]/.exec(await shell(`${call} || true`))?.[1]);
    t.after(() => process.kill(sipp, 'SIGKILL'));
    await asked(async () => (await conference()).participants?.length === 3);

    const before = (await conference()).instance;
    const { admin, pid } = cluster.peers.find(({ name }) => name === before)!;
    // The page lists a caller before a replica has it.
    await asked(async () =>
      /^sailring_sessions_uncopied 0$/mu.test(await shell(`curl -s ${admin}/metrics`)),
    );
    process.kill(pid, 'SIGKILL');
    await asked(async () => {
      const { instance, participants } = await conference().catch(() => ({
        instance: before,
        participants: [],
      }));
      return instance !== before && participants?.length === 3;
    });

    const survivor = cluster.peers.find(({ name }) => name !== before)!;
    const shown = await shell(page.commands('sailring status'), survivor.admin);
    assert.match(shown, /INVITE/, 'sailring trace lists the calls');
  });

  // A retransmitted INVITE enters at another peer, and the 200 may overtake the 180 that it draws.
  it('keep a caller whose 180 arrives after the 200', async (t) => {
    if (!requireTool('sipp', t)) return;
    const server = createSocket('udp4').bind(0, '127.0.0.1');
    t.after(() => server.close());
    await once(server, 'listening');
    const address = `127.0.0.1:${server.address().port}`;
    const [call = ''] = page.commands('sipp -sn uac').split('\n');
    assert.ok(new ManualPage('../README.md').commands('sipp -sn uac').includes(call));
    const oneCall = call.replace('127.0.0.1:5060', address).replace('-m 3', '-m 1');
    const sipp = spawn('sipp', oneCall.replace('-bg', '-nostdin').split(' ').slice(1), {
      stdio: 'ignore',
    });
    t.after(() => sipp.kill('SIGKILL'));

    let invite;
    const datagrams = on(server, 'message') as AsyncIterable<[Buffer, { port: number }]>;
    for await (const [bytes, { port }] of datagrams) {
      const message = messageOf(bytes);
      const send = (datagram: Buffer | string): void => server.send(datagram, port, '127.0.0.1');
      if (invite === undefined) {
        invite = message;
        send(buildResponse(invite, { status: 200, toTag: 'callee' }));
      } else if (message.method === 'ACK') {
        send(buildResponse(invite, { status: 180, toTag: 'callee' }));
        send(String(bytes).replaceAll('ACK', 'INFO'));
      } else if (message.method !== 'INVITE') {
        return assert.equal(`${message.status} ${message.cseqMethod}`, '200 INFO');
      }
    }
  });
});
