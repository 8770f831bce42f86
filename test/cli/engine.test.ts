import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { shapes } from '../../src/host/admin/openapi/shapes.ts';
import { runProgram } from '../../src/cli/program.ts';
import { legOf, Party } from '../proxy/media/rig/party.ts';
import { bind } from '../proxy/media/rig/stream.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { LoopbackSite } from '../support/loopback-site.ts';
import { findTool, requireTool } from '../support/tools.ts';

it('adds, shows, drains and removes a real media engine', async (t) => {
  if (!requireTool('rtpengine', t)) return;
  const site = new LoopbackSite(t);
  const network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;
  const [outer, inner, admin, gossip, link] = (await freeSipPorts(5)).map((port) => ({
    address: '127.0.0.1',
    port,
  }));
  const phone = new Party(await bind(`${network}.10`), [outer!.port]);
  const server = new Party(await bind(`${network}.20`), [inner!.port]);
  const [file, saved] = [join(site.folder, 'peer.yaml'), join(site.folder, 'invite.sip')];
  const config = {
    ...{ name: 'p1', admin: { listen: admin }, gossip: { listen: gossip }, link: { listen: link } },
    stamps: { keys: [{ id: 'k1', secret: 'a secret of the tests alone' }] },
    instances: { list: [{ name: 'server', sip: server.address }] },
    sip: {
      listeners: [{ transport: 'udp', ...outer }],
      internal: inner,
      overload: { windows: false, eventLoopDelayMs: 0 },
    },
    log: { calls: 'stdout' },
  };
  const write = (more = {}): void => writeFileSync(file, JSON.stringify({ ...config, ...more }));
  const url = `http://127.0.0.1:${admin!.port}`;
  const get = async (path: string): Promise<string> => (await fetch(url + path)).text();
  /** Returns the exit code, followed by the output. */
  const run = async (command: string, target = ['--admin', url]): Promise<string> => {
    let text = '';
    const print = (more: string): void => void (text += more);
    const code = await runProgram([...command.split(' '), ...target], {
      out: print,
      err: print,
      readStdin: () => assert.fail(),
    });
    return `${code} ${text}`;
  };
  const shows = (command: string, expected: RegExp): Promise<void> =>
    site.until(
      `${command} shows ${expected.source}`,
      async () => expected.test(await run(command)),
      30_000,
    );

  write();
  const engine = site.start('', findTool('rtpengine')!, [
    ...['-f', '-E', '--config-file=none', '--table=-1', '--num-threads=1'],
    ...[
      `--interface=lan/${network}.1`,
      `--listen-ng=${network}.1:2223`,
      '--port-min=61000',
      '--port-max=62000',
    ],
  ]);
  const peer = site.start('', process.execPath, [
    join(import.meta.dirname, '../../src/main.ts'),
    'start',
    '-c',
    file,
  ]);
  await shows('status --check', /^0 /u);
  const engines = [{ name: 'rtp-1', address: `${network}.1:2223` }];
  write({ media: { engines, interfaces: { outside: 'wan', inside: 'lan' } } });
  assert.match(
    await run('doctor', ['-c', file]),
    /WARNING +settings p1: .*media\.interfaces, .*media\.engines/u,
  );
  assert.match(await run('reload'), /^0 .*media\.engines/su);
  await shows('status --check', /^1 .*no interface named wan/su);
  write({ media: { engines } });
  await run('reload');
  await shows('status --check', /^0 /u);
  assert.match(await run('doctor', ['-c', file]), /^0 (?!.*settings p1).*ok +status: /su);

  const invite = phone.request(
    phone.newLeg(`sip:100@127.0.0.1:${outer!.port}`),
    'INVITE',
    phone.sdp(await phone.stream({ protocol: 'RTP/SAVP' })),
  );
  server.respond(await server.take(invite), 200, server.sdp(await server.stream()));
  const leg = legOf(await phone.take(invite, 200));
  phone.request(leg, 'ACK');
  assert.match(await run(`trace ${leg.callId}`), /media engine rtp-1/u);
  writeFileSync(saved, invite.bytes.toString().replace(leg.callId, 'other'));
  for (const target of [undefined, ['-c', file]])
    assert.match(
      await run(`explain ${saved}`, target),
      /anchored at rtp-1, with srtp outside and rtp inside/u,
    );
  await shows('status', /^rtp-1 +up +1 +\d+ +1 /mu);
  assert.match(await get('/metrics'), /^sailring_media_engine_calls\{engine="rtp-1"\} 1$/mu);
  assert.match(await get('/'), /Media engines.*rtp-1/su);
  for (const [path, shape] of [
    ['/status', 'Status'],
    ['/overview', 'Overview'],
    ['/engines/rtp-1', 'Engine'],
  ] as const) {
    const body: unknown = JSON.parse(await get(path));
    assert.deepEqual(shapes[shape].parse(body), body);
  }

  assert.match(await run('engine drain rtp1'), /^1 .*media\.engines has rtp-1/u);
  assert.match(await run('engine drain rtp-1 --timeout 0'), /^1 .*has 1 call/su);
  assert.match(await run(`explain ${saved}`), /500 No media engine available/u);
  server.respond(await server.take(phone.request(leg, 'BYE')), 200);
  assert.match(await run('engine drain rtp-1 --wait'), /^0 .*is drained/su);
  await site.until('the record names the engine', () =>
    peer.output().includes('"engines":["rtp-1"]'),
  );
  engine.child.kill('SIGKILL');
  assert.match(await run('engine drain rtp-1 --timeout 0'), /^1 .*calls are unknown/su);
  await run('engine enable rtp-1');
  await shows('status --check', /^2 .*no media engine is usable.*rtp-1 DOWN/su);

  write();
  assert.match(await run('reload'), /^0 /u);
  assert.doesNotMatch(await run('config'), /media/u);
  await shows('status --check', /^0 /u);
});
