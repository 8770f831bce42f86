import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { join } from 'node:path';
import { after, describe, it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { stopAfter } from '../support/cluster.ts';
import { ManualPage } from '../support/manual-page.ts';
import { requireNamespaces, TestNetwork, type Station } from '../support/namespaces.ts';
import { sendsOnce } from '../support/sipp-process.ts';
import { scenario } from '../support/sipp.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

/* The commands use the default ports, so each test runs them in network namespaces of its own. */

const root = join(import.meta.dirname, '../..');
const env = { ...process.env, SAILRING_ADMIN: undefined, npm_config_update_notifier: 'false' };
const page = new ManualPage('get-started/own-servers.md').commandsByHeading();
const invite = `INVITE sip:42@example.com SIP/2.0
Via: SIP/2.0/UDP 198.51.100.7;branch=z9hG4bK1
From: <sip:caller@example.com>;tag=1
To: <sip:42@example.com>
Call-ID: 1
CSeq: 1 INVITE
`;

/** A shell at one station, in the root of the clone. */
class Terminal {
  readonly #t: TestContext;
  readonly #command: (script: string) => [string, string[]];

  constructor(t: TestContext, network: TestNetwork, station: Station) {
    this.#t = t;
    this.#command = (script) => {
      const here = script.replaceAll(
        /^(exec )?sailring /gmu,
        `$1"${process.execPath}" src/main.ts `,
      );
      return network.command(station, 'sh', ['-ec', here]);
    };
  }

  /** Runs commands that must succeed, and returns their output. */
  async run(commands: string): Promise<string> {
    // With -bg, SIPp prints the ID of its background process and exits with 99.
    const script = commands.replaceAll(/ -bg$/gmu, ' -bg || [ $? = 99 ]');
    const running = promisify(execFile)(...this.#command(script), { cwd: root, env });
    running.child.stdin?.end();
    const { stdout } = await running;
    for (const [, pid] of stdout.matchAll(/PID=\[(\d+)\]/gu))
      this.#t.after(() => process.kill(Number(pid), 'SIGKILL'));
    return stdout;
  }

  /** Starts a command that keeps running, and returns its output once that matches `ready`. */
  async start(command: string, ready: RegExp): Promise<string> {
    const child = spawn(...this.#command(`exec ${command}`), { cwd: root, env });
    stopAfter(this.#t, child);
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
    await asked(() => ready.test(output) || child.exitCode !== null);
    assert.match(output, ready);
    return output;
  }
}

describe('The first steps', () => {
  const names = ['demo', 'alone', 'client', 'peer', 'first', 'second'] as const;
  const removals: (() => void)[] = [];
  let network: TestNetwork | undefined;
  after(() => {
    for (const remove of removals) remove();
  });

  function hosts(t: TestContext): Record<(typeof names)[number], Host> | undefined {
    if (!requireTool('sipp', t) || !requireTool('curl', t) || !requireNamespaces(t)) return;
    const shared = (network ??= new TestNetwork(
      { after: (remove) => void removals.push(remove as () => void) },
      names,
    ));
    const entries = shared.stations.map((station) => [
      station.name,
      Object.assign(new Terminal(t, shared, station), { address: station.address }),
    ]);
    return Object.fromEntries(entries) as Record<(typeof names)[number], Host>;
  }

  it('in the README show three callers, and the failure, after the kill', async (t) => {
    const demo = hosts(t)?.demo;
    if (demo === undefined) return;
    const readme = new ManualPage('../README.md').commandsByHeading();
    const [start = '', call = '', again = ''] = readme.get('Try it')!;
    const [showPage = '', status = ''] = again.split('\n');
    let text = '';
    const hasCallers = (peer: RegExp) => async (): Promise<boolean> => {
      text = await demo.run(showPage).catch(() => '');
      if (!text.startsWith('{')) return false;
      const { instance, participants } = JSON.parse(text) as Conference;
      return peer.test(instance) && participants?.length === 3;
    };

    const untilCallersAt = (peer: RegExp): Promise<void> =>
      asked(hasCallers(peer)).catch(() =>
        assert.fail(`no page showed three callers at ${peer.source}; the last one was: ${text}`),
      );

    const banner = await demo.start(start.replace('npm ci && ', ''), /Ctrl-C stops everything/u);
    assert.match(banner, /peer-1 has conference 42/u);
    await demo.run(call);
    await untilCallersAt(/peer-1/u);
    // The page lists a caller before a replica has it, and the test is quicker to kill the peer than a reader.
    await asked(async () =>
      /^sailring_sessions_uncopied 0$/mu.test(await demo.run('curl -s 127.0.0.1:7113/metrics')),
    );
    await demo.run(/kill -9 \d+/u.exec(banner)![0]);
    await untilCallersAt(/peer-[23]/u);
    await asked(async () =>
      (await demo.run(status)).startsWith('2 of 3 instances up; peer peer-1 DOWN'),
    );
  });

  it('put a peer in front of SIP servers on the same machine', async (t) => {
    const alone = hosts(t)?.alone;
    if (alone === undefined) return;
    const [servers = '', start = '', look = ''] = page.get('Servers on this machine')!;

    await alone.run(servers);
    assert.doesNotMatch(await alone.start(start, / ready /u), /warning/u);
    const shown = await alone.run(once(look));

    assert.match(shown, /2 of 2 instances up/u);
    assert.match(shown, /INVITE .* 127\.0\.0\.1_508[12]/u);
    assert.match(shown, /0 failed, 0 warnings/u);
  });

  it('put a peer in front of SIP and HTTP servers on other hosts', async (t) => {
    const all = hosts(t);
    if (all === undefined) return;
    const { client, peer, first, second } = all;
    const [start = ''] = page.get('Servers on other hosts')!;
    await Promise.all([first, second].map(serve));

    const output = await peer.start(
      start
        .replaceAll('192.0.2.11', peer.address)
        .replaceAll('192.0.2.21', first.address)
        .replaceAll('192.0.2.22', second.address),
      / ready /u,
    );
    const caller = `sipp -sf ${scenario('hung-up-on')} -i ${client.address} -p 5090 -m 4 -r 50`;
    await client.run(once(`${caller} ${peer.address}:5060`));
    const served = await client.run(`curl -sf 'http://${peer.address}:8080/?ConferenceName=42'`);
    const shown = await peer.run(`echo '${invite}' |\nsailring explain\nsailring reload`);

    assert.ok(shown.includes(`This INVITE goes to ${served}_5060`), shown);
    assert.match(shown, /nothing has changed/u);
    assert.ok(output.includes(`warning: listening on ${peer.address}:5070`), output);
    assert.ok(output.includes(`warning: every host that reaches ${peer.address}`), output);
    assert.match(
      output,
      /admin 127\.0\.0\.1:7948 gossip 127\.0\.0\.1:7946 link 127\.0\.0\.1:7947/u,
    );
  });
});

type Host = Terminal & { readonly address: string };

interface Conference {
  readonly instance: string;
  readonly participants?: readonly unknown[];
}

/** A SIPp server aborts a call whose INVITE arrives twice, which happens when a busy machine delays the response. */
function once(commands: string): string {
  return commands.replace('sipp ', `sipp ${sendsOnce.join(' ')} `);
}

/** Starts a SIP server that hangs up each call itself, and an HTTP server that responds with the host's address. */
async function serve(host: Host): Promise<void> {
  const web = `http.createServer((_, r) => r.end('${host.address}')).listen(3000, () => console.log('up'))`;
  await host.run(
    once(`sipp -sf ${scenario('callee-hangs-up')} -aa -i ${host.address} -p 5060 -bg`),
  );
  await host.start(`"${process.execPath}" -e "${web}"`, /up/u);
}
