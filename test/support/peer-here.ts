import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { pino } from 'pino';
import { parseConfig } from '../../src/host/config/index.ts';
import { startPeer } from '../../src/host/peer/peer.ts';
import { freeTcpPort } from './free-port.ts';
import { asked } from './waiting.ts';

const address = '127.0.0.1';
const anyPort = { address, port: 0 };

/** A peer in the process of the test: quick to start, and its log can be read. */
export interface PeerHere {
  readonly gossip: string;
  /** URL of its admin server. */
  readonly admin: string;
  /** Its warnings and errors. */
  readonly log: readonly string[];
  /** Reloads the peer with these sections in place of the earlier ones. */
  reload(sections: Readonly<Record<string, unknown>>): Promise<void>;
}

/**
 * Starts one and does not wait until it is ready: it may never be.
 *
 * @param more goes over the sections that are here
 */
export async function startPeerHere(
  t: TestContext,
  name: string,
  more: Readonly<Record<string, unknown>> = {},
): Promise<PeerHere> {
  const [adminPort, gossipPort] = [await freeTcpPort(), await freeTcpPort()];
  const { gossip, admin, ...others } = more as { gossip?: object; admin?: object };
  const parse = (sections = {}): ReturnType<typeof parseConfig> =>
    parseConfig(
      JSON.stringify({
        name,
        gossip: { listen: { address, port: gossipPort }, ...gossip },
        link: { listen: anyPort },
        stamps: { keys: [{ id: 'k1', secret: 'a secret of the tests alone' }] },
        sip: { listeners: [{ transport: 'udp', ...anyPort }], internal: anyPort },
        application: { kind: 'embedded', module: 'demo' },
        admin: { listen: { address, port: adminPort }, ...admin },
        drainTimeoutMs: 0,
        ...others,
        ...sections,
      }),
      'peer.yaml',
    );
  let parsed = parse();
  assert.ok(parsed.ok, JSON.stringify(parsed));
  const log: string[] = [];
  const end = new AbortController();
  const write = (line: string): void => void log.push((JSON.parse(line) as { msg: string }).msg);
  const peer = startPeer(parsed.config, pino({ level: 'warn' }, { write }), end.signal, () =>
    Promise.resolve(parsed),
  );
  t.after(async () => {
    end.abort();
    await peer.then((started) => started.stop()).catch(() => undefined);
  });
  const url = `http://${address}:${adminPort}`;
  await asked(async () => (await fetch(`${url}/livez`).catch(() => undefined))?.ok === true);
  const reload: PeerHere['reload'] = async (sections) => {
    parsed = parse(sections);
    await (await peer).reload();
  };
  return { gossip: `${address}:${gossipPort}`, admin: url, log, reload };
}
