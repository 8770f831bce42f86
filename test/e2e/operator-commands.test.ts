import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { Child } from '../cli/child.ts';
import {
  endPeerProcess,
  ringOf,
  startPeerProcess,
  startPeers,
  type PeerProcess,
} from '../support/peers.ts';
import { request } from '../support/sip-text.ts';
import { asked } from '../support/waiting.ts';

const config = {
  application: { kind: 'embedded', module: 'demo' },
  log: { level: 'error' },
};

interface Status {
  readonly members: readonly {
    readonly name: string;
    readonly state: string;
    readonly link?: string;
    readonly stateDigest?: string;
  }[];
  readonly clusterState: { readonly digest: string };
}

/** Runs a command against a peer; gives what it printed. */
async function run(t: TestContext, peer: PeerProcess, ...args: string[]): Promise<string> {
  const child = new Child(t, [...args, '--admin', `http://${peer.admin}`]);
  assert.deepEqual(await child.closed, { code: 0, signal: null }, child.err);
  assert.equal(child.err, '');
  return child.out;
}

/** Returns the part of `status --verbose` that describes the queried peer itself. */
async function detailsOf(t: TestContext, peer: PeerProcess): Promise<string> {
  const lines = (await run(t, peer, 'status', '--verbose')).split('\n');
  return lines.slice(lines.findIndex((line) => line.includes('; cluster state '))).join('\n');
}

async function statusOf(peer: PeerProcess): Promise<Status> {
  return (await (await fetch(`http://${peer.admin}/status`)).json()) as Status;
}

async function until(peer: PeerProcess, holds: (status: Status) => boolean): Promise<void> {
  await asked(async () => holds(await statusOf(peer)));
}

function linksOf({ members }: Status): Record<string, string | undefined> {
  return Object.fromEntries(members.map(({ name, link }) => [name, link]));
}

/** The row of a member, as cells. */
function rowOf(text: string, name: string): readonly string[] {
  const line = text.split('\n').find((each) => each.startsWith(`${name} `) && !each.includes(';'));
  return (line ?? '').split(/ {2,}/u);
}

describe('the commands of an operator', () => {
  it('show which links are up, in the direction of the peer that is asked', async (t) => {
    // Nobody listens where peer-2 says that its links are: peer-1 cannot reach it, but it reaches peer-1.
    const astray = { address: '127.0.0.1', port: 0 };
    const { peers } = await startPeers(t, [
      config,
      { ...config, link: { listen: astray, advertise: '127.0.0.1:1' } },
    ]);
    const [one, two] = peers as [PeerProcess, PeerProcess];
    await until(two, (status) => linksOf(status)['peer-1'] === 'up');
    assert.deepEqual(linksOf(await statusOf(one)), { 'peer-1': 'self', 'peer-2': 'down' });
    assert.deepEqual(linksOf(await statusOf(two)), { 'peer-1': 'up', 'peer-2': 'self' });
    const text = await detailsOf(t, one);
    assert.deepEqual(rowOf(text, 'peer-1').slice(0, 5).join(), 'peer-1,alive,ready,1,this peer');
    assert.deepEqual(rowOf(text, 'peer-2').slice(0, 5).join(), 'peer-2,alive,ready,1,DOWN');
    const metrics = async (): Promise<string[]> => {
      const page = await (await fetch(`http://${one.admin}/metrics`)).text();
      return page.split('\n').filter((line) => line.startsWith('sailring_link_up'));
    };
    assert.deepEqual(await metrics(), ['sailring_link_up{peer="peer-2"} 0']);
    await endPeerProcess(two);
    await until(one, ({ members }) => members.some(({ state }) => state === 'left'));
    assert.deepEqual(linksOf(await statusOf(one)), { 'peer-1': 'self', 'peer-2': undefined });
    assert.deepEqual(await metrics(), []);
  });

  it('change the policy of all peers, which then show the same state', async (t) => {
    const { peers } = await startPeers(t, [config, config]);
    const [one, two] = peers as [PeerProcess, PeerProcess];
    const set = await run(t, one, 'policy', 'set', '--algorithm', 'round-robin');
    const digest = /^all peers use round-robin; cluster state (\S{8})\n$/u.exec(set)?.[1];
    assert.ok(digest !== undefined, set);
    await until(two, ({ clusterState, members }) => {
      const digests = [clusterState.digest, ...members.map(({ stateDigest }) => stateDigest)];
      return digests.every((each) => each === digest);
    });
    assert.equal(await run(t, two, 'policy', 'show'), 'all peers use round-robin\n');
    const text = await detailsOf(t, two);
    assert.match(text.split('\n')[0]!, new RegExp(`; cluster state ${digest}(?:;|$)`, 'u'));
    for (const name of ['peer-1', 'peer-2']) assert.equal(rowOf(text, name)[5], digest);
    await run(t, two, 'policy', 'clear');
    assert.equal(
      await run(t, two, 'policy', 'show'),
      'no override: each peer uses its configured sip.algorithm\n',
    );
  });

  it('tell at one peer where a request went that came to another', async (t) => {
    const http = { listeners: [{ address: '127.0.0.1', port: 0 }] };
    const { peers } = await startPeers(t, [{ ...config, http }, config]);
    const [one, two] = peers as [PeerProcess, PeerProcess];
    await until(two, (status) => linksOf(status)['peer-1'] === 'up');
    await (await fetch(`http://${one.http}/?ConferenceName=7`)).text();
    const text = await run(t, two, 'trace', '--path', '/');
    assert.match(
      text,
      /GET .* --> peer-1 --> peer-[12] .*\n.* 200 .* <-- peer-1 .* after \d+ ms\n/u,
    );
  });

  it('tell why a call went where it did, and leave no trace of that', async (t) => {
    const sip = { listeners: [{ transport: 'udp', address: '127.0.0.1', port: 0 }] };
    const one = await startPeerProcess(t, 'peer-1', { ...config, sip });
    await ringOf([one.admin], 1);
    const page = async (path: string, body?: string): Promise<Record<string, unknown>> => {
      const init = body === undefined ? {} : { method: 'POST', body };
      return (await (await fetchAdmin(`http://${one.admin}${path}`, init)).json()) as never;
    };
    const counted = async (): Promise<unknown> => {
      const { counters } = (await page('/status')) as { readonly counters: object };
      return Object.entries(counters).filter(([name]) => /^(?:sip|stamps|rule)/u.test(name));
    };
    const before = await counted();
    const explained = await page('/explain', request().toString());
    const reached = { kind: 'instance', instance: 'peer-1', passedOver: [] };
    assert.deepEqual(explained['outcome'], { ...reached, by: 'fallback' });
    assert.deepEqual(await counted(), before);
    assert.match(await run(t, one, 'trace'), /^No matching requests\./u);
    assert.equal((await page('/locate?key=7'))['owner'], 'peer-1');
    assert.deepEqual(await page('/explain', 'hello'), {
      error:
        'it holds no SIP or HTTP request; one begins with a line like INVITE sip:bob@example.com SIP/2.0 or GET / HTTP/1.1',
    });
  });
});
