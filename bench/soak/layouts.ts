import { join } from 'node:path';
import { peer, portsOf, type PeerFile } from '../peers.ts';
import { probeEnvironment } from './memory.ts';
import { transports, type Transport } from './sip-connection.ts';

export const layouts = ['sidecar', 'module', 'remote', 'database'] as const;
export type Layout = (typeof layouts)[number];

/** The ports of one peer's listeners, and of one SIP server and one web server. */
export type Ports = Readonly<Record<Transport | 'HTTP' | 'sipServer' | 'webServer', number>>;

const host = '127.0.0.1';

type Backend = (own: Ports, all: readonly Ports[], store: string) => object;

const embedded: Backend = (_own, _all, store) => ({
  application: { kind: 'embedded', module: join(import.meta.dirname, 'module.ts'), store },
});

const backends: Readonly<Record<Layout, Backend>> = {
  sidecar: ({ sipServer, webServer }) => ({
    application: {
      kind: 'upstream',
      sip: { host, port: sipServer },
      http: { host, port: webServer },
    },
  }),
  module: embedded,
  database: embedded,
  remote: (_own, all) => ({
    instances: {
      list: all.map(({ sipServer, webServer }, index) => ({
        name: `server-${index + 1}`,
        sip: `${host}:${sipServer}`,
        http: `${host}:${webServer}`,
      })),
    },
  }),
};

export const hasModule = (layout: Layout): boolean => backends[layout] === embedded;

/**
 * Returns the three peers of a layout. Each layout has its own ports, so that all can run at once.
 *
 * @param store the value of `application.store`, for a layout with a module
 */
export function peersOf(layout: Layout, store: string): { file: PeerFile; ports: Ports }[] {
  const firstPort = 26_000 + 100 * layouts.indexOf(layout);
  const all = [0, 1, 2].map((index) => portsFrom(portsOf(firstPort, index).outside));
  return all.map((ports, index) => {
    const file = peer(`peer-${index + 1}`, index, firstPort, {
      sip: {
        publicAddress: `${host}:${portsOf(firstPort, 0).outside}`,
        listeners: transports.map((name) => ({ transport: name.toLowerCase(), port: ports[name] })),
        internal: { port: portsOf(firstPort, index).internal },
      },
      http: { listeners: [{ port: ports.HTTP }] },
      rules: { file: join(import.meta.dirname, 'rules.xml') },
      ...backends[layout](ports, all, store),
    });
    const environment = {
      ...probeEnvironment,
      SOAK_CALLEE: `sip:callee@${host}:${ports.sipServer}`,
    };
    return { file: { ...file, environment, usesAllCores: true }, ports };
  });
}

function portsFrom(first: number): Ports {
  return {
    UDP: first,
    TCP: first,
    WS: first + 1,
    HTTP: first + 2,
    sipServer: first + 3,
    webServer: first + 4,
  };
}
