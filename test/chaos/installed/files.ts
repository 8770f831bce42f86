import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { init } from '../../../src/cli/init/init.ts';
import { publicAddress, type ConfigKeys } from '../../../src/testing/configs.ts';
import { insideOf, internalAddress } from '../../sim/site/site.ts';
import { splitAddress } from '../../sim/site/wire.ts';
import { layouts, type Layout, type LayoutName } from './layouts.ts';

/* Runs `sailring init` for the addresses of the simulator, and returns its files in the form that simulated peers take. */

export interface Variant {
  readonly serverTransport?: 'TCP' | undefined;
  /** Further keys for `init --settings`. */
  readonly settings?: object | undefined;
}

const hosts = [1, 2, 3];
/** These keys name sockets and files that a simulated peer does not have. */
const unsimulatedKeys = ['name', 'gossip', 'link', 'stamps', 'admin', 'dataDir'];
const cache = new Map<string, ReadonlyMap<string, ConfigKeys>>();

/** Returns the configuration of each peer by its name. */
export function filesOf(name: LayoutName, variant: Variant): ReadonlyMap<string, ConfigKeys> {
  const key = JSON.stringify([name, variant.serverTransport, variant.settings]);
  if (!cache.has(key)) {
    const texts = generated(layouts[name], variant);
    cache.set(key, new Map(texts.map((text, at) => [`p${hosts[at]}`, simulatedKeys(text)])));
  }
  return cache.get(key)!;
}

function generated(layout: Layout, variant: Variant): string[] {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-layout-'));
  const [output, settings] = [join(folder, 'site'), join(folder, 'settings.yaml')];
  const server = layout.servers === 'sidecar' ? 'self' : '127.0.0.1';
  const options = {
    output,
    settings,
    public: publicAddress,
    ...(layout.isFloating && { floating: splitAddress(publicAddress).address }),
    ...(layout.hasInnerAddress && {
      [layout.isFloating ? 'floatingInternal' : 'sprayerInternal']:
        splitAddress(internalAddress).address,
    }),
    ...(layout.servers !== 'remote' && {
      sipServer: `${server}:5080`,
      httpServer: `${server}:8081`,
    }),
  };
  let printed = '';
  const print = (text: string): void => void (printed += text);
  const out = { out: print, err: print, readStdin: () => assert.fail('init reads no input') };
  try {
    writeFileSync(settings, stringify({ ...serverSettings(layout, variant), ...variant.settings }));
    const named = hosts.map((host) => `p${host}=${insideOf(host, {})}`);
    assert.equal(init(named, options, out), 0, printed);
    return hosts.map((host) => readFileSync(join(output, `p${host}/peer.yaml`), 'utf8'));
  } finally {
    rmSync(folder, { recursive: true });
  }
}

function serverSettings({ servers }: Layout, { serverTransport }: Variant): object {
  const transport = serverTransport?.toLowerCase() ?? 'udp';
  if (servers !== 'remote') return { application: { sip: { transport } } };
  const list = hosts.map((host) => ({
    name: `s${host}`,
    sip: `10.0.2.${host}:5080`,
    http: `10.0.2.${host}:8080`,
    transport,
  }));
  return { instances: { list } };
}

function simulatedKeys(text: string): ConfigKeys {
  const file = parse(text) as ConfigKeys;
  return {
    ...Object.fromEntries(Object.entries(file).filter(([key]) => !unsimulatedKeys.includes(key))),
    gossip: { seeds: hosts.map((host) => `127.0.0.1:${7_000 + host}`) },
    // The product's defaults apply here, and not the simulator's.
    sip: { useIpLoadBalancerAddressInViaHeaders: undefined, protection: undefined, ...file.sip },
  };
}
