import type { WireEntry } from '../../../src/cluster/tables/table-sync.ts';
import { bans as banFeature } from '../../../src/host/features/bans/index.ts';
import { HeaderBlock } from '../../../src/protocol/http/index.ts';
import { buildRequest } from '../../../src/protocol/sip/index.ts';
import { moduleConfig } from '../../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { rulesOf, section } from '../../protocol/dcr/request.ts';
import { RecoverySite } from '../../sessions/recovery/recovery-site.ts';
import { announceLevel } from '../../sim/announce-level.ts';
import { logIn, PasswordCheck } from '../../sim/site/passwords.ts';
import { Site, type SiteOptions } from '../../sim/site/site.ts';
import type { StrictAgent } from '../../sim/site/strict-agent.ts';
import { platformLogin } from '../../sim/site/trunk-login.ts';
import { registering, TrunkSite } from '../../sim/site/trunk-site.ts';
import { RoomClient, RoomServers } from '../../sim/web-rooms.ts';
import { WebSite } from '../../sim/web-site.ts';

/* Short scripts on simulated sites, which together make the peers write every shared table. */

type Watch = (cluster: SimulatedCluster<unknown>) => void;

const rules = rulesOf(
  section('sip', '<header name="To" return="request.to.uri.user"><exist/></header>'),
);

const grant: StrictAgent['reply'] = (request) => ({
  headers: request.all('contact').map((contact) => `Contact: ${contact};expires=600`),
});

function siteOf(seed: number, options: Partial<SiteOptions>): Site {
  const spread = { publicSpread: 'floating', serverSpread: 'fixed' } as const;
  const size = { peers: 3, remoteServers: 2 };
  return new Site({ seed, ...size, serverTransport: 'UDP', ...spread, ...options });
}

function calls(seed: number, watch: Watch): void {
  const config = {
    sip: { algorithm: 'least-calls' },
    gossip: { seeds: ['p1:7946', 'p2:7946'], insecure: true },
  };
  const site = siteOf(seed, { rules, engines: 1, config });
  const { clock } = site.cluster;
  watch(site.cluster);
  const phone = site.client('ann', 'UDP');
  for (const behaviour of [{ ringMs: 2_000 }, { rejection: 486 }, { rejection: 401 }, {}]) {
    for (const server of site.servers.values())
      server.behaviour = () => ({ delayMs: 1_000, ...behaviour });
    const call = phone.call('sip:lobby@example.com');
    clock.run(5_000);
    call.cancel();
    for (const dialog of call.dialogs.values()) dialog.hangUp();
    clock.run(2_000);
  }
  const { core } = site.cluster.peer('p1');
  core.features.media.engines.setDraining('rtp-1', true);
  core.monitor.knowledge();
  core.tracker.history.reportClosed('s1', 'p1', 'was-open');
  core.tracker.history.reportClosed('s2', 'p1', 'never-open');
  core.tracker.history.portClosed('s1');
  clock.run(1_000);
}

function trafficHistory(seed: number, watch: Watch): void {
  const { cluster } = siteOf(seed, {});
  watch(cluster);
  cluster.peer('p1').core.monitor.sharedHistory.set('p1', [170_000_000, 23, 10, 1, 9, 100, 3]);
  cluster.clock.run(1_000);
}

/** A server answers with another protocol than it was offered, and the call then loses its engine. */
function media(seed: number, watch: Watch): void {
  const site = siteOf(seed, { engines: 2 });
  const { clock } = site.cluster;
  watch(site.cluster);
  for (const server of site.servers.values()) {
    server.behaviour = () => ({ ringMs: 10 });
    server.mediaProtocol = 'RTP/SAVP';
  }
  site.cluster.peer('p1').core.features.media.reload();
  site.engines[1]!.portsMax = 0;
  const call = site.client('ann', 'UDP').call('sip:lobby@example.com');
  clock.run(100);
  site.engines[0]!.crash();
  site.engines[1]!.portsMax = 100;
  for (const dialog of call.dialogs.values()) dialog.send('INVITE', [], () => undefined);
  clock.run(1_000);
}

/** A call loses its server, is recovered and ends, while another one rings. */
function recovery(seed: number, watch: Watch): void {
  const rig = new RecoverySite({ seed });
  watch(rig.site.cluster);
  const [call] = rig.conference(1);
  rig.behaviour = ({ standIn }) => (standIn === undefined ? {} : { ringMs: 10 });
  rig.phone('waiting').call('sip:room1@example.com');
  rig.run(1_500);
  rig.crash(rig.legOf(call!).name);
  rig.run(3_000);
  rig.dialogOf(call!).hangUp();
  rig.run(1_000);
}

/** A module's process dies while its call rings. */
function ringingLegs(seed: number, watch: Watch): void {
  const options = { seed, peers: 3, sprayer: 'per-packet', config: moduleConfig } as const;
  const cluster = new SimulatedCluster<unknown>(options, () => ({
    application: undefined,
    take: () => false,
    stop: () => undefined,
  }));
  watch(cluster);
  const uri = `sip:ring@${cluster.phone().options.address}`;
  cluster.peer('p2').core.outlet.sipRequest(
    buildRequest({
      ...{ method: 'INVITE', uri, from: '<sip:p2@example.com>;tag=1', to: `<${uri}>`, routes: [] },
      ...{ callId: 'leg', sequence: 1, sentBy: 'p2.invalid', branch: 'z9hG4bK1' },
      headers: [['Contact', '<sip:p2@example.com>']],
    }),
  );
  cluster.clock.run(1_000);
  cluster.kill('p2', 'process', 1_000);
  cluster.clock.run(8_000);
}

function callDuration(seed: number, watch: Watch): void {
  const rig = new TrunkSite({
    seed,
    trunk: { ...registering, limits: { callDurationMs: 12_000 } },
  });
  watch(rig.site.cluster);
  for (const dialog of rig.establish(rig.callOut())) dialog.send('INVITE', [], () => undefined);
  rig.run(6_000);
}

/** A dialog's CSeq numbers are about to pass a multiple of 2^29. */
function largeSequences(seed: number, watch: Watch): void {
  const rig = new TrunkSite({ seed });
  watch(rig.site.cluster);
  rig.servers[0]!.firstSequence = 2 ** 30 - 1;
  rig.establish(rig.callOut());
}

/** Only the Contact and the credentials of an INVITE name its trunk. */
function trunkLogin(seed: number, watch: Watch): void {
  const rig = new TrunkSite({ seed, trunk: { sources: [], accept: platformLogin } });
  watch(rig.site.cluster);
  rig.gateways[0]!.login = platformLogin;
  rig.establish(rig.gateways[0]!.call('sip:100@example.com'));
}

function registrations(seed: number, watch: Watch, transport: 'WS' | 'TCP' = 'WS'): void {
  const site = siteOf(seed, { rules });
  watch(site.cluster);
  for (const server of site.servers.values()) server.reply = grant;
  const client = site.client('ann', transport);
  for (let connection = 0; connection < 2; connection++) {
    site.moveAddresses();
    client.transactions.pool.clear();
    client.register('ann', () => undefined);
    site.cluster.clock.run(2_000);
  }
}

function phoneRegistrations(seed: number, watch: Watch): void {
  registrations(seed, watch, 'TCP');
}

function movedFlow(seed: number, watch: Watch): void {
  const site = siteOf(seed, {});
  for (const server of site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
  watch(site.cluster);
  const browser = site.client('ann', 'WS');
  const { dialogs } = browser.call('sip:lobby@example.com');
  site.cluster.clock.run(500);
  browser.transactions.pool.clear();
  for (const dialog of dialogs.values()) dialog.send('INFO', [], () => undefined);
  site.cluster.clock.run(500);
}

/** A routing key is published to all peers if it is in use at an instance that does not own it. */
function displacedKeys(seed: number, watch: Watch): void {
  const servers = new RoomServers();
  const host: SiteOptions['host'] = (peer) => ({
    ...{ application: undefined, take: () => false, stop: () => undefined },
    http: servers.httpOf(peer),
  });
  const config = { http: { affinityKeys: ['room'] } };
  const site = siteOf(seed, { rules, remoteServers: 0, config, host });
  const { cluster } = site;
  watch(cluster);
  for (const server of site.servers.values()) {
    server.behaviour = () => ({ ringMs: 1_000 });
    server.reply = grant;
  }
  for (const name of ['p2', 'p3']) cluster.leave(name);
  site.checkHealth();
  cluster.settle();
  const phone = site.client('ann', 'UDP');
  for (const room of [1, 2, 3]) {
    phone.call(`sip:${room}@example.com`);
    phone.register(String(room), () => undefined);
    new RoomClient(cluster, room, 'websocket', false).connect();
  }
  cluster.clock.run(5_000);
  for (const name of ['p2', 'p3']) site.start(name);
  cluster.clock.run(10_000);
}

function bans(seed: number, watch: Watch): void {
  const site = siteOf(seed, { config: { sip: { protection: { ban: {} } } } });
  const { clock } = site.cluster;
  watch(site.cluster);
  const check = new PasswordCheck();
  for (const server of site.servers.values()) check.guard(server);
  logIn(site.client('ann', 'UDP'), 'UDP', { user: 'ann', nonce: 'outdated' });
  const guesser = site.client('guesser', 'UDP');
  for (let guess = 0; guess < 12; guess++) {
    clock.run(500);
    logIn(guesser, 'UDP', { user: 'bruno', password: `guess${guess}` });
  }
  const { list } = site.cluster.peer('p1').core.features.of(banFeature);
  list.add('203.0.113.0/24', 60_000);
  list.add('2001:db8::/32', undefined);
  clock.run(5_000);
}

function trunks(seed: number, watch: Watch): void {
  const rig = new TrunkSite({ seed, trunk: {} });
  watch(rig.site.cluster);
  const limits = { callsMax: 10, callsPerSecond: 10 };
  rig.configure({ ...registering, limits, sources: ['acme.example'] });
  rig.site.cluster.peer('p1').core.features.trunks.sources.start(
    (_name, found) => found({ addresses: ['203.0.113.1'] }),
    () => undefined,
  );
  rig.run(5_000);
  const [dialog] = rig.establish(rig.callOut());
  rig.carrier.nonce = 'n2';
  rig.send(dialog, 'INVITE');
  rig.establish(rig.gateways[0]!.call('sip:100@example.com'));
  for (const gateway of rig.gateways) gateway.behaviour = () => ({ rejection: 503 });
  rig.callOut();
  rig.carrier.registerReply = () => [403];
  rig.run(120_000);
}

/** An Asterisk calls a carrier, whose callees number their requests in both ways, and is then replaced. */
function probeSafety(seed: number, watch: Watch): void {
  const rig = new TrunkSite({ seed, remoteServers: 1 });
  watch(rig.site.cluster);
  rig.servers[0]!.imitateAsterisk();
  for (const sequence of [0, 1]) {
    for (const gateway of rig.gateways) gateway.firstCalleeSequence = sequence;
    rig.establish(rig.callOut(0, '+442079460123', ['User-Agent: Asterisk']))[1].hangUp();
  }
  rig.servers[0]!.tryingHeaders = [];
  rig.establish(rig.gateways[0]!.call('sip:100@example.com'));
}

function web(seed: number, watch: Watch): void {
  const site = new WebSite({ seed });
  watch(site.cluster);
  const { id } = site.fetch('p1', '/join?room=1');
  site.send('p2', `/poll?sid=${id}`);
  site.run(15_000);
  const room = site.roomAt('p2');
  site.eject('p2', true);
  site.run(2_000);
  site.fetch('p1', `/page?room=${room}`);
  // Another server issues the same session ID again.
  site.fetch('p1', '/open?room=1');
  const headers = HeaderBlock.of([['Location', `/poll?sid=${id}`]]);
  site.deliveries
    .at(-1)!
    .response.head({ status: 200, reason: '', headers, framing: { kind: 'chunked' } });
  site.run(15_000);
}

function rampUp(seed: number, watch: Watch): void {
  const config = { rampUp: { loadIncreaseFactor: 0.5, periodMs: 10_000 } };
  const { cluster } = siteOf(seed, { config });
  watch(cluster);
  for (const status of ['draining', 'enabled'] as const) {
    void cluster.peer('p1').core.state.setInstance('s1', { status });
    cluster.clock.run(1_000);
  }
}

function unlistedServers(seed: number, watch: Watch): void {
  const { cluster } = siteOf(seed, {});
  watch(cluster);
  const address = { host: '10.1.0.1', port: 5060 };
  const sip = { ...address, transport: 'udp' } as const;
  const server = { name: 'pod', pool: 'web', sip, http: address, weight: 1, priority: 1 };
  for (const found of [server, { ...server, status: 'draining' as const }])
    cluster.peer('p1').core.servers.discovered([found], 'pods.example 0');
  cluster.clock.run(1_000);
}

function absence(seed: number, watch: Watch): void {
  const { cluster } = siteOf(seed, {});
  watch(cluster);
  cluster.kill('p2', 'host', 3_000);
  cluster.clock.run(40_000);
}

/** The entries of these tables contain hashes of Call-IDs, tags and branches, which differ between runs. */
const tablesOfCalls = ['calls', 'trunk-calls', 'trunk-starts', 'trunk-reinvites'];

/** Describes an entry without what depends on chance: its times, its peers and servers, and the hashes of a call. */
export function formOf([table, shard, key, version, , value]: WireEntry): string {
  const text = JSON.stringify([table, shard, key, version, value])
    .replace(/\b1\d{12}\b/gu, 'TIME')
    .replace(/"call-[\w-]+"/gu, 'CALL-ID')
    .replace(/\bp\d\b/gu, 'PEER')
    .replace(/\bs\d\b/gu, 'SERVER');
  if (['media-sessions', 'trunk-sequences', 'trunk-invites', 'accepted-byes'].includes(table))
    return text.replace(key, 'HASH');
  // Nearly all values of these tables are times, tags and addresses, so only the names and the structure count.
  if (
    [
      'saved-calls',
      'recovered-calls',
      'unanswered-calls',
      'ringing-legs',
      'ended-legs',
      'timed-invites',
      'timed-calls',
    ].includes(table)
  )
    return (
      table + JSON.stringify(value, (_, it: unknown) => (typeof it === 'object' ? it : typeof it))
    );
  if (!tablesOfCalls.includes(table)) return text;
  return text
    .replace(/-\d+"/gu, '-N"')
    .replace(/@[\d.]+/gu, '@HOST')
    .replace(/\b[0-9a-z]{13}\b/gu, 'HASH')
    .replace(/"([iod])[0-9a-z]{13}/gu, '"$1 HASH ');
}

/** Returns all entries that peers send each other at a cluster protocol level. */
export function writtenEntries(seed: number, level: number): WireEntry[] {
  const entries: WireEntry[] = [];
  const watch: Watch = (cluster) => {
    cluster.peer('p1').environment.links.interceptTables = (_from, _to, text) => {
      entries.push(...(JSON.parse(text) as { entries: WireEntry[] }).entries);
      return [0];
    };
    announceLevel(cluster, 'p1', level);
  };
  for (const script of [
    calls,
    media,
    recovery,
    ringingLegs,
    callDuration,
    largeSequences,
    trunkLogin,
    registrations,
    phoneRegistrations,
    movedFlow,
    displacedKeys,
    bans,
    trunks,
    probeSafety,
    web,
    rampUp,
    unlistedServers,
    absence,
    trafficHistory,
  ])
    script(seed, watch);
  return entries;
}
