/** Starts the two sides of the comparison. Each side selects a pool by the host of the request. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { stopAfter } from '../../support/cluster.ts';
import { freeTcpPort, freeUdpPort } from '../../support/free-port.ts';
import { runKamailio } from '../../support/kamailio.ts';
import { startPeerProcess, type PeerProcess } from '../../support/peers.ts';
import { findTool } from '../../support/tools.ts';
import { asked } from '../../support/waiting.ts';
import { kamailioHead } from './servers.ts';

export interface Pool {
  readonly name: string;
  readonly protocol: 'sip' | 'http';
  readonly servers: readonly string[];
  /** Lines for the reference alone: of HAProxy's backend, or of Kamailio's route. */
  readonly tuning?: string;
}

/** The addresses of one side. Clients use them in round robin, as they would the records of a DNS name. */
export type Balancer = Readonly<Record<Pool['protocol'], readonly string[]>>;

/** Starts two peers. Only their addresses, servers and pool rules are configured. */
export async function startSailring(t: TestContext, pools: readonly Pool[]): Promise<Balancer> {
  const anyPort = { address: '127.0.0.1', port: 0 };
  const list = pools.flatMap(({ name, protocol, servers }) =>
    servers.map((server, index) => ({ name: `${name}-${index}`, pool: name, [protocol]: server })),
  );
  const peers: PeerProcess[] = [];
  for (const name of ['peer-1', 'peer-2']) {
    const peer = await startPeerProcess(t, name, {
      gossip: { listen: anyPort, seeds: peers.map(({ gossip }) => gossip) },
      sip: { listeners: [{ transport: 'udp', ...anyPort }], internal: anyPort },
      rules: { file: join(import.meta.dirname, 'pools.xml') },
      instances: { list },
    });
    peers.push(peer);
  }
  for (const { admin } of peers) {
    await asked(async () => {
      const metrics = await (await fetch(`http://${admin}/metrics`)).text();
      return /^sailring_link_up.* 1$/m.test(metrics) && (await fetch(`http://${admin}/readyz`)).ok;
    });
  }
  return { sip: peers.map(({ sip }) => sip.udp), http: peers.map(({ http }) => http) };
}

/** Starts Kamailio's dispatcher for the SIP pools and HAProxy for the HTTP pools. Both use round robin. */
export async function startReference(t: TestContext, pools: readonly Pool[]): Promise<Balancer> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-reference-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const { sip = [], http = [] } = Object.groupBy(pools, ({ protocol }) => protocol);
  return {
    sip: [await startDispatcher(t, sip, join(folder, 'dispatcher.list'))],
    http: [await startHaproxy(t, http, join(folder, 'haproxy.cfg'))],
  };
}

async function startDispatcher(t: TestContext, pools: Pool[], file: string): Promise<string> {
  const port = await freeUdpPort();
  const sets = pools.flatMap(({ servers }, index) =>
    servers.map((to) => `${index + 1} sip:${to}\n`),
  );
  await writeFile(file, sets.join(''));
  const routes = pools.map(
    ({ name, tuning = '' }, index) =>
      `if ($rd == "${name}") { ds_select_dst("${index + 1}", "4"); ${tuning} }`,
  );
  const configuration = `${kamailioHead(port, ['rr', 'dispatcher', 'pipelimit'])}
modparam("dispatcher", "list_file", "${file}")
modparam("dispatcher", "flags", 2)
modparam("pipelimit", "timer_interval", 1)
modparam("pipelimit", "load_fetch", 0)
request_route {
  if (is_method("CANCEL")) { if (t_check_trans()) t_relay(); exit; }
  t_check_trans();
  if (has_totag()) { if (loose_route()) t_relay(); exit; }
  if (is_method("INVITE")) record_route();
  ${routes.join('\n  ')}
  t_relay();
}
failure_route[NEXT_SERVER] {
  if ((t_branch_timeout() || t_check_status("503")) && ds_next_dst()) {
    t_on_failure("NEXT_SERVER");
    t_relay();
  }
}
`;
  await runKamailio(t, port, configuration);
  return `127.0.0.1:${port}`;
}

async function startHaproxy(t: TestContext, pools: Pool[], file: string): Promise<string> {
  const address = `127.0.0.1:${await freeTcpPort()}`;
  const backends = pools.flatMap(({ name, servers, tuning = '' }) => [
    `backend ${name}\n  balance roundrobin\n  ${tuning}`,
    ...servers.map((server, index) => `  server ${index} ${server}`),
  ]);
  const configuration = `global
  nbthread 1
  maxconn 3000
defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
frontend clients
  bind ${address}
  monitor-uri /ready
  use_backend %[req.hdr(host)]
${backends.join('\n')}
`;
  await writeFile(file, configuration);
  const child = spawn(findTool('haproxy')!, ['-db', '-f', file], { stdio: 'inherit' });
  stopAfter(t, child);
  await asked(async () => {
    assert.equal(child.exitCode, null, 'HAProxy has exited; see its output above');
    return (await fetch(`http://${address}/ready`).catch(() => undefined))?.ok === true;
  });
  return address;
}
