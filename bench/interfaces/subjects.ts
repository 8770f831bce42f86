/**
 * Starts Sailring and its references. A single proxy has one core. Clusters, modules and their references may use all
 * cores, because three peers can need more than one.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { makeCertificate, type CertificateFiles } from '../../test/support/certificate.ts';
import { configure, startOrigin } from '../http.ts';
import { httpPeer, settleMs, sipPeer, startPeers, type PeerFile } from '../peers.ts';
import { startPostgres } from '../postgres.ts';
import { isBound, ports as sharedPorts, until } from '../ports.ts';
import { findProgram, loadCore, startProgram, subjectCore, type Started } from '../processes.ts';
import { startCaller, startKamailios, transactionTableFillMs } from '../sip.ts';
import {
  ingressPorts,
  interfacesPeers,
  sitePeers,
  webPeers,
  type ProxyLayout,
} from '../three-peers.ts';
import { startAsterisk } from './asterisk.ts';
import { temporaryFolder, type Site } from './site.ts';
import { toolsFolder, type Tool } from './tools.ts';

export interface Subject {
  readonly name: string;
  readonly needs: readonly Tool[];
  /** The number of processes in which V8 must compile the measured path. */
  readonly compilers: number;
  /** @param program the `src/main.ts` of the checkout to run; references ignore it */
  start(site: Site, program: string): Promise<void>;
}

const folder = join(import.meta.dirname, '..', 'subjects');
const http2OriginPort = sharedPorts.origins[1] + 1;

function once<Value>(create: () => Value): () => Value {
  let value: Value | undefined;
  return () => (value ??= create());
}

const origin = once(startOrigin);
const http2Origin = once(() =>
  startProgram(
    process.execPath,
    [join(folder, 'http2-origin.ts'), String(http2OriginPort)],
    loadCore,
  ).line('ready'),
);
const certificate = once((): Promise<CertificateFiles> =>
  makeCertificate(temporaryFolder(), 'bench.invalid'),
);

async function addListening(
  site: Site,
  name: string,
  program: Started,
  port: number,
): Promise<void> {
  site.add(program);
  await until(name, program, () => isBound('tcp', port));
}

async function addPeers(site: Site, program: string, files: readonly PeerFile[]): Promise<void> {
  // The cache only shortens the start.
  const cache = { NODE_COMPILE_CACHE: join(import.meta.dirname, '..', 'build', 'compile-cache') };
  const own = files.map((file) => ({
    ...file,
    program,
    environment: { ...file.environment, ...cache },
  }));
  site.add(...(await startPeers(own)));
  if (files.length > 1) site.settledAtMs = performance.now() + settleMs;
}

/** Starts peers that all receive load, on all cores. */
function addCluster(site: Site, program: string, files: readonly PeerFile[]): Promise<void> {
  site.ingress = ingressPorts(site.ports).slice(0, files.length);
  return addPeers(
    site,
    program,
    files.map((file) => ({ ...file, usesAllCores: true })),
  );
}

async function addPostgres(site: Site): Promise<string> {
  const { url, pid, stop } = await startPostgres();
  site.pids.push(pid);
  site.onStop(stop);
  return url;
}

function moduleOn(
  name: string,
  count: 1 | 3,
  store: (site: Site) => string | Promise<string>,
  needs: readonly Tool[] = [],
): Subject {
  return {
    name,
    needs,
    compilers: count,
    start: async (site, program) => {
      site.startCallees();
      await addCluster(site, program, interfacesPeers(count, site.ports, await store(site)));
    },
  };
}

export const oneInMemory: Subject = moduleOn('one peer, `memory`', 1, () => 'memory');
export const threeInMemory: Subject = moduleOn('three peers, `memory`', 3, () => 'memory');
export const oneWithSqlite: Subject = moduleOn('one peer, SQLite', 1, () =>
  join(temporaryFolder(), 'sessions.db'),
);
export const threeWithPostgres: Subject = moduleOn('three peers, PostgreSQL', 3, addPostgres, [
  'postgres',
]);

/** The two routing scripts of the folder `peers`. */
type Script = 'script.mjs' | 'async-script.mjs';

function withScript(file: PeerFile, script: Script | undefined): PeerFile {
  if (script === undefined) return file;
  const path = join(import.meta.dirname, '..', 'peers', script);
  const rules = { ...(file.settings['rules'] as object), script: path };
  return { ...file, settings: { ...file.settings, rules } };
}

function sipCluster(name: string, layout: ProxyLayout, script?: Script): Subject {
  return {
    name,
    needs: [],
    compilers: 3,
    start: (site, program) => {
      site.startCallees();
      const files = sitePeers(layout, site.ports).map((file) => withScript(file, script));
      return addCluster(site, program, files);
    },
  };
}

export const sipToRemoteServers: Subject = sipCluster('three peers, remote servers', 'remote');
export const sipToSidecars: Subject = sipCluster('three peers, sidecar', 'sidecar');
export const sipWithScript: Subject = sipCluster('three peers, script', 'remote', 'script.mjs');
export const sipWithAsyncScript: Subject = sipCluster(
  'three peers, script that awaits',
  'remote',
  'async-script.mjs',
);

function webCluster(name: string, layout: ProxyLayout): Subject {
  return {
    name,
    needs: [],
    compilers: 3,
    start: async (site, program) => {
      await origin();
      await addCluster(site, program, webPeers(layout, site.ports));
    },
  };
}

export const httpToRemoteServers: Subject = webCluster('three peers, remote servers', 'remote');
export const httpToSidecars: Subject = webCluster('three peers, sidecar', 'sidecar');

export const threeHaproxies: Subject = {
  name: 'three HAProxies',
  needs: ['haproxy'],
  compilers: 0,
  start: async (site) => {
    await origin();
    site.ingress = ingressPorts(site.ports);
    for (const port of site.ingress) {
      const parameters = ['-db', '-f', configure('haproxy.cfg', port)];
      const started = startProgram(findProgram('haproxy')!, parameters, undefined);
      await addListening(site, 'HAProxy', started, port);
    }
  },
};

export const asterisk: Subject = {
  name: 'Asterisk',
  needs: ['asterisk'],
  compilers: 0,
  start: async (site) => {
    site.startCallees();
    site.add(await startAsterisk(site.ports));
  },
};

function addHono(site: Site, storeUrl: string): Promise<void> {
  const { subject } = site.ports;
  const parameters = [join(folder, 'hono-server.mjs'), toolsFolder, String(subject), storeUrl];
  return addListening(site, 'Hono', startProgram(process.execPath, parameters, undefined), subject);
}

export const honoWithRedis: Subject = {
  name: 'Hono, Redis and a replica',
  needs: ['@hono/node-server', 'ioredis', 'redis-server'],
  compilers: 1,
  start: async (site) => {
    const [primaryPort, replicaPort] = site.ports.callees;
    const start = (port: number, ...more: string[]): Started => {
      const settings = {
        port,
        bind: '127.0.0.1',
        dir: temporaryFolder(),
        save: '',
        'repl-diskless-sync-delay': 0,
      };
      const flags = Object.entries(settings).flatMap(([key, value]) => [`--${key}`, String(value)]);
      return startProgram('redis-server', [...flags, ...more], undefined);
    };
    await addListening(site, 'Redis', start(primaryPort), primaryPort);
    const replica = start(replicaPort, '--replicaof', '127.0.0.1', String(primaryPort));
    site.add(replica);
    await until('the replica of Redis', replica, () =>
      replica.output().includes('Finished with success'),
    );
    await addHono(site, `redis://127.0.0.1:${primaryPort}`);
  },
};

export const honoWithPostgres: Subject = {
  name: 'Hono and one UPDATE',
  needs: ['@hono/node-server', 'postgres'],
  compilers: 1,
  start: async (site) => addHono(site, await addPostgres(site)),
};

function durableObject(name: string, hasSqlite: boolean): Subject {
  return {
    name,
    needs: ['workerd'],
    compilers: 1,
    start: (site) => {
      const { subject } = site.ports;
      const config = configure('workerd.capnp', subject, {
        DATA_DIR: temporaryFolder(),
        HAS_SQLITE: String(hasSqlite),
        STORAGE: hasSqlite ? 'localDisk = "data"' : 'inMemory = void',
      });
      const { default: program } = createRequire(`${toolsFolder}/`)('workerd') as {
        default: string;
      };
      return addListening(
        site,
        'workerd',
        startProgram(program, ['serve', config], undefined),
        subject,
      );
    },
  };
}

export const objectInMemory: Subject = durableObject('Durable Object in memory', false);
export const objectWithSqlite: Subject = durableObject('Durable Object, SQLite', true);

async function addCaller(site: Site): Promise<void> {
  const { program } = (site.caller = await startCaller(site.ports));
  site.onStop(() => program.stop());
}

function udpProxy(name: string, script?: Script): Subject {
  return {
    name,
    needs: ['gcc'],
    compilers: 1,
    start: async (site, program) => {
      await addCaller(site);
      await addPeers(site, program, [withScript(sipPeer('owner', 0, site.ports, 1), script)]);
    },
  };
}

export const udpThroughOne: Subject = udpProxy('one peer');
export const udpWithScript: Subject = udpProxy('one peer, script', 'script.mjs');
export const udpWithAsyncScript: Subject = udpProxy(
  'one peer, script that awaits',
  'async-script.mjs',
);

export const tlsThroughOne: Subject = {
  name: 'one peer',
  needs: ['openssl'],
  compilers: 1,
  start: async (site, program) => {
    site.startCallees();
    const { settings, ...file } = sipPeer('owner', 0, site.ports, 1);
    const listeners = [
      { transport: 'udp', port: site.ports.subject },
      { transport: 'tls', port: site.tlsPort, tls: await certificate() },
    ];
    const sip = { ...(settings['sip'] as object), listeners };
    await addPeers(site, program, [{ ...file, settings: { ...settings, sip } }]);
  },
};

/** @param prepare starts the callees, and returns the macros of the configuration */
function kamailio(
  name: string,
  needs: readonly Tool[],
  prepare: (site: Site) => string[] | Promise<string[]>,
): Subject {
  return {
    name,
    needs: ['kamailio', ...needs],
    compilers: 0,
    start: async (site) => {
      const defines = await prepare(site);
      site.add(...(await startKamailios(site.ingress, site.ports.callees, defines)));
    },
  };
}

export const threeKamailios: Subject = kamailio('three Kamailios', [], (site) => {
  site.startCallees();
  site.ingress = ingressPorts(site.ports);
  return [];
});

function udpKamailioWith(name: string, ...defines: readonly string[]): Subject {
  return kamailio(name, ['gcc'], async (site) => {
    site.fillMs = transactionTableFillMs;
    await addCaller(site);
    return defines;
  });
}

export const udpKamailio: Subject = udpKamailioWith('Kamailio');
export const scriptedKamailio: Subject = udpKamailioWith('Kamailio, same logic', 'WITH_SCRIPT');
export const asyncKamailio: Subject = udpKamailioWith(
  'Kamailio, same logic in `async`',
  'WITH_SCRIPT',
  'WITH_ASYNC',
);

export const registrarKamailio: Subject = kamailio('Kamailio', [], (site) => {
  site.startCallees();
  return ['WITH_REGISTRAR'];
});

export const tlsKamailio: Subject = kamailio(
  'Kamailio',
  ['kamailio-tls', 'openssl'],
  async (site) => {
    site.startCallees();
    const files = await certificate();
    return [
      `TLS_SOCKET=tls:127.0.0.1:${site.tlsPort}`,
      `TLS_CERTIFICATE="${files.certificate}"`,
      `TLS_KEY="${files.key}"`,
    ];
  },
);

type Upstream = 'http1' | 'http2';

const startOriginFor = (upstream: Upstream): Promise<unknown> =>
  upstream === 'http1' ? origin() : http2Origin();

function httpProxy(upstream: Upstream): Subject {
  return {
    name: 'one peer',
    needs: ['openssl'],
    compilers: 1,
    start: async (site, program) => {
      await startOriginFor(upstream);
      const { settings, ...file } = httpPeer('owner', 0, 0, site.ports);
      const listeners = [
        { port: site.ports.subject },
        { port: site.tlsPort, tls: await certificate() },
      ];
      const port = upstream === 'http1' ? sharedPorts.origins[0] : http2OriginPort;
      const application = {
        kind: 'upstream',
        http: { host: '127.0.0.1', port, protocol: upstream },
      };
      await addPeers(site, program, [
        { ...file, settings: { ...settings, http: { listeners }, application } },
      ]);
    },
  };
}

function scriptedHttpProxy(name: string, script: Script): Subject {
  return {
    name,
    needs: [],
    compilers: 1,
    start: async (site, program) => {
      await origin();
      await addPeers(site, program, [withScript(httpPeer('owner', 0, 1, site.ports), script)]);
    },
  };
}

export const httpWithScript: Subject = scriptedHttpProxy('one peer, script', 'script.mjs');
export const httpWithAsyncScript: Subject = scriptedHttpProxy(
  'one peer, script that awaits',
  'async-script.mjs',
);

export const scriptedHaproxy: Subject = {
  name: 'HAProxy, same logic',
  needs: ['haproxy'],
  compilers: 0,
  start: async (site) => {
    await origin();
    const { subject } = site.ports;
    const files = [
      configure('haproxy.cfg', site.tlsPort),
      configure('haproxy-script.cfg', subject),
    ];
    const parameters = ['-db', ...files.flatMap((file) => ['-f', file])];
    const started = startProgram(findProgram('haproxy')!, parameters, subjectCore);
    await addListening(site, 'HAProxy', started, subject);
  },
};

export const httpThroughOne: Subject = httpProxy('http1');
export const http2ThroughOne: Subject = httpProxy('http2');

function haproxy(upstream: Upstream): Subject {
  return {
    name: 'HAProxy',
    needs: ['haproxy', 'openssl'],
    compilers: 0,
    start: async (site) => {
      await startOriginFor(upstream);
      const files = await certificate();
      const bundle = join(temporaryFolder(), 'bundle.pem');
      writeFileSync(
        bundle,
        readFileSync(files.certificate, 'utf8') + readFileSync(files.key, 'utf8'),
      );
      const secure = configure('haproxy-tls.cfg', site.ports.subject, {
        TLS_PORT: String(site.tlsPort),
        CERTIFICATE: bundle,
        BACKEND: upstream === 'http1' ? 'origins' : 'http2_origin',
        HTTP2_ORIGIN_PORT: String(http2OriginPort),
      });
      const parameters = ['-db', '-f', configure('haproxy.cfg', site.ports.subject), '-f', secure];
      await addListening(
        site,
        'HAProxy',
        startProgram(findProgram('haproxy')!, parameters, subjectCore),
        site.tlsPort,
      );
    },
  };
}

export const httpHaproxy: Subject = haproxy('http1');
export const http2Haproxy: Subject = haproxy('http2');

export const bareHttp2Proxy: Subject = {
  name: 'bare `node:http2` proxy',
  needs: ['openssl'],
  compilers: 1,
  start: async (site) => {
    await http2Origin();
    const files = await certificate();
    const parameters = [
      join(folder, 'http2-proxy.ts'),
      site.tlsPort,
      http2OriginPort,
      files.certificate,
      files.key,
    ];
    const proxy = startProgram(process.execPath, parameters.map(String), subjectCore);
    await addListening(site, 'the bare HTTP/2 proxy', proxy, site.tlsPort);
  },
};
