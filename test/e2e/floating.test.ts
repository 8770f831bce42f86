import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import {
  forHost,
  NamespaceSite,
  shippedFile,
  type SiteProcess,
} from '../support/namespace-site.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { requireTool } from '../support/tools.ts';

const agents = fileURLToPath(new URL('../support/floating-agents-main.ts', import.meta.url));
const hosts = [11, 12, 13];
const publicAddress = '192.0.2.10';

const peerYaml = shippedFile('deploy/keepalived/peer.yaml');

interface Result {
  readonly number: number;
  readonly user: string;
  /** The Contact of the server that answered. */
  readonly server?: string;
  readonly result: string;
}

/** The calls of the phones behind the NAT: 5 per second, ended by either side or passed on to a carrier. */
class Calls {
  readonly #site: NamespaceSite;
  readonly #process: SiteProcess;

  constructor(site: NamespaceSite) {
    this.#site = site;
    this.#process = site.start('home', process.execPath, [agents, 'phones', '192.168.7.20']);
  }

  get results(): Result[] {
    const lines = this.#process.output().match(/^\{"number".*\}$/gm) ?? [];
    return lines.map((line) => JSON.parse(line) as Result);
  }

  /** Waits until this many further calls have succeeded. */
  async succeed(count: number): Promise<void> {
    const succeeded = (): number => this.results.filter(({ result }) => result === 'ok').length;
    const wanted = succeeded() + count;
    await this.#site.until(`${count} more calls succeed`, () => succeeded() >= wanted);
  }

  /** Starts no further call, and returns the number of calls so far. */
  async stop(): Promise<number> {
    this.#process.child.stdin?.end();
    const count = (): string | undefined => /"count":(\d+)/.exec(this.#process.output())?.[1];
    await this.#site.until('the phones stop calling', () => count() !== undefined);
    return Number(count());
  }

  /** Waits for the result of every call, and returns the failures. */
  async finish(): Promise<Result[]> {
    const count = await this.stop();
    await this.#site.until('all calls have ended', () => this.results.length === count);
    this.#process.child.kill('SIGKILL');
    return this.results.filter(({ result }) => result !== 'ok');
  }
}

test('the keepalived recipe keeps calls going through a drain and a host failure', async (t) => {
  if (!requireNamespaces(t) || !requireTool('keepalived', t) || !requireTool('curl', t)) return;
  const site = new NamespaceSite(t);
  const startPeer = (host: number): SiteProcess =>
    site.startPeer(host, `${forHost(peerYaml, host)}drainQuietMs: 0\n`);
  site.start('outside', process.execPath, [agents, 'carrier', '203.0.113.2']);
  for (const host of hosts)
    site.start(host, process.execPath, [agents, 'server', `192.0.2.${host}`]);
  const peers = new Map(hosts.map((host) => [host, startPeer(host)]));
  await site.peersReady();
  for (const host of hosts) site.startKeepalived(host);
  const first = await site.holderOf(publicAddress);
  assert.deepEqual(site.holdersOf('192.0.2.20'), [first]);

  await t.test('a holder that shuts down loses no call over UDP', async (t) => {
    const connection = site.start('home', process.execPath, [agents, 'connection']);
    await site.until('a client has connected', () => connection.output().includes('connected'));
    const calls = new Calls(site);
    await calls.succeed(10);
    const { child } = peers.get(first)!;
    child.kill('SIGTERM');
    await site.holderOf(publicAddress, first);
    await calls.succeed(15);
    const lost = await calls.finish();
    t.diagnostic(`drain: lost ${JSON.stringify(lost)} of ${calls.results.length} calls`);
    // A connection to the carrier cannot move with the address.
    assert.deepEqual(
      lost.filter(({ user }) => user !== 'tcp'),
      [],
      site.logs(),
    );
    assert.ok(lost.length < 3, site.logs());
    assert.match(connection.output(), /closed by the peer/);
    // The drain ends only if the peer has learnt of the BYEs that its server sent through the new holder.
    await site.until('the drained peer has exited', () => child.exitCode === 0);
  });

  const second = await site.holderOf(publicAddress, first);
  startPeer(first);
  await site.peersReady();

  await t.test("a holder's host that dies loses only calls that depend on it", async (t) => {
    const calls = new Calls(site);
    await calls.succeed(15);
    assert.deepEqual(site.holdersOf(publicAddress), [second], 'the addresses do not fail back');
    site.killHost(second);
    const diedAtMs = performance.now();
    await site.holderOf(publicAddress, second);
    t.diagnostic(`the addresses moved after ${Math.round(performance.now() - diedAtMs)} ms`);
    await calls.succeed(35);
    if (process.env['SAILRING_FULL'] === '1') {
      // The calls of the dead host's server end only with their timeout.
      const lost = await calls.finish();
      t.diagnostic(
        `failure of ${second}: lost ${JSON.stringify(lost)} of ${calls.results.length} calls`,
      );
    }
    const count = await calls.stop();
    await site.until(
      'the latest 6 calls have ended',
      () => calls.results.filter(({ number }) => number >= count - 6).length === 6,
    );
    const mustSurvive = ({ number, server }: Result): boolean =>
      number >= count - 6 || server?.includes(`192.0.2.${second}`) === false;
    const lost = calls.results.filter((call) => mustSurvive(call) && call.result !== 'ok');
    assert.deepEqual(lost, [], site.logs());
  });
});
