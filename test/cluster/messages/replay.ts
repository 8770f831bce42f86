import assert from 'node:assert/strict';
import { overviewSource } from '../../../src/observability/status/cluster-overview.ts';
import type { Overview } from '../../../src/observability/status/shape.ts';
import type { RequestLinks } from '../../../src/cluster/messages/index.ts';
import { HeaderBlock, TextExchange } from '../../../src/protocol/http/index.ts';
import type { CreateApplication } from '../../../src/sessions/module/interface.ts';
import { hostModule, moduleConfig } from '../../../src/testing/module-host.ts';
import type { SimulatedPeer } from '../../../src/testing/peer.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { Simulation } from '../../sim/simulation.ts';

/* Gives recorded JSON requests and replies to simulated peers, and returns what the peers make of them. */

const options = { seed: 1, sprayer: 'per-packet' } as const;

/** Sends a request without the codec, as a released peer does, and returns the reply. */
function post({ core }: SimulatedPeer<unknown>, target: string, content: unknown): unknown {
  const body = Buffer.from(JSON.stringify(content));
  const framing = { kind: 'length', bytes: body.length } as const;
  const head = { method: 'POST', target, headers: HeaderBlock.empty, framing };
  const unnamed = {
    keyDigest: '',
    instance: '',
    ringVersion: '',
    ingressPeer: '',
    transaction: '',
  };
  let reply: string | undefined;
  const exchange = new TextExchange(Infinity, (text) => (reply = text));
  const envelope = { ...unnamed, reason: 'addressed', hop: 1 } as const;
  exchange.say(body, core.linkHandler.http(head, envelope, exchange));
  return JSON.parse(reply ?? assert.fail(`POST ${target} got no reply`));
}

/** Gives p2 replicas, and kills their primary p1. The module then reads each session and hangs up its calls. */
export async function replaySessions(messages: readonly unknown[]): Promise<object> {
  const resumed: object[] = [];
  const module: CreateApplication = () => ({
    sip: () => undefined,
    resumed(session) {
      const dialogs = session.dialogs.map(({ callId, isCaller, remoteUri, partner }) => ({
        callId,
        isCaller,
        remoteUri,
        partner: partner?.callId ?? null,
      }));
      const values = ['room', 'token', 'removed'].map((name) => session.get(name) ?? null);
      resumed.push({ key: session.key, values, dialogs });
      for (const dialog of session.dialogs) void dialog.end();
    },
  });
  const host = hostModule(module, () => undefined);
  const cluster = new SimulatedCluster({ ...options, peers: 2, config: moduleConfig }, host);
  await Promise.all(cluster.running.map(({ application }) => application.started));
  const replies = messages.map((message) => post(cluster.peer('p2'), '/sessions', message));
  cluster.kill('p1', 'process', 1_000);
  for (let second = 0; second < 10; second++) {
    cluster.clock.run(1_000);
    await new Promise(setImmediate);
  }
  const byes = cluster.trace.hops.flatMap(({ from, message }) => {
    if (from !== 'p2-app' || message?.method !== 'BYE') return [];
    const headers = ['from', 'to', 'call-id'].map((name) => message.header(name));
    return [[message.requestUri, ...headers].join(' ')];
  });
  return { replies, resumed, byes: [...new Set(byes)].sort() };
}

/** Returns the lines of the access log and the call records that a single peer writes from the reports of others. */
export function replayLogReports(batches: readonly unknown[]): readonly object[] {
  const config = () => ({ log: { access: 'stdout', calls: 'stdout' } });
  const peer = new Simulation({ ...options, peers: 1, config }).peer('p1');
  for (const batch of batches) assert.equal(post(peer, '/log-reports', batch), true);
  peer.stop(false);
  return peer.records;
}

/** Returns the cluster overview of an idle peer to which p2 replies with the given report. */
export function replayReport(report: unknown): Promise<Overview> {
  const simulation = new Simulation({ ...options, peers: 2, countsRequests: true });
  const { monitor, world } = simulation.peer('p1').core;
  const links: RequestLinks = {
    openHttp(_peer, _head, _envelope, response) {
      response.data(Buffer.from(JSON.stringify(report)));
      response.end([]);
      return new TextExchange(Infinity, () => undefined);
    },
  };
  simulation.clock.run(120_000);
  return overviewSource({ ...world, links, monitor })({ hasHistory: true });
}
