import {
  EmbeddedApplicationHost,
  type EmbeddedApplicationHostOptions,
} from '../host/io/application/embedded.ts';
import { audioPortsOf } from '../host/config/sections/audio.ts';
import { idleMsIn } from '../host/core/assembly/sessions.ts';
import { pathRedactor } from '../proxy/http-proxy/issuers/id-rules.ts';
import type { CreateApplication } from '../sessions/module/interface.ts';
import type { ReplicatedStore } from '../sessions/replication/index.ts';
import { simulateEngines } from './audio/engines.ts';
import type { ConfigKeys } from './configs.ts';
import { replaceTimers } from './module-timers.ts';
import type { Hosted, SimulatedPeer } from './peer.ts';
import { WebEntry } from './web-entry.ts';

/** The handle of an embedded module that runs in a simulated peer. */
export interface HostedModule {
  readonly sessions: ReplicatedStore;
  /** Resolves when the module has started, and rejects if it fails to start. */
  readonly started: Promise<unknown>;
  readonly web: WebEntry;
}

/** Returns the configuration keys of a peer that runs a module. */
export const moduleConfig = (): ConfigKeys => ({
  application: { kind: 'embedded', module: 'demo' },
  // The rules derive routing keys only for HTTP requests below a context root of the kind `converged`, so all paths are
  // put below one.
  http: { contextRoots: [{ path: '/', kind: 'converged' }] },
});

/** Returns a factory that runs the module in a simulated peer, inside the production `EmbeddedApplicationHost`. */
export function hostModule(
  module: CreateApplication,
  log: (instance: string, ...line: Parameters<EmbeddedApplicationHostOptions['log']>) => void,
  defaultProbeSent?: (callId: string, sequence: number) => void,
): (peer: SimulatedPeer<HostedModule>) => Hosted<HostedModule> {
  return (peer) => {
    const { name, counters, core } = peer;
    const { clock, random } = core.world;
    const sessions = core.sessions!.store;
    const write = (message: Buffer): void =>
      peer.run(() => {
        if (peer.traceSent(message)) core.outlet.sipRequest(message);
        else core.outlet.sipResponse(message);
      });
    const word = (): string =>
      Math.floor(random() * 0x1_0000_0000)
        .toString(16)
        .padStart(8, '0');
    const address = peer.address.slice(0, peer.address.lastIndexOf(':'));
    const { application } = core.config;
    const ports = audioPortsOf(application.kind === 'embedded' ? application.audio : undefined);
    const stopEngines = simulateEngines(peer, peer.environment.audio);
    const host = new EmbeddedApplicationHost({
      instance: name,
      pool: core.config.pool,
      module,
      counters,
      sessions,
      durable: core.database && { database: core.database, places: core.sessions! },
      audio: { address, listenAddress: address, ...ports },
      idleMs: idleMsIn(core.config),
      listSessions: (prefix) => core.catalog!.names(prefix),
      stamper: core.stamper,
      view: () => core.view(),
      keys: () => core.world.rules.keys,
      http: core.http.memoryContext(),
      outlet: { ...core.outlet, sipResponse: write, sipRequest: write },
      log: (...line) => log(name, ...line),
      redactPath: pathRedactor(core.config.http.sessionIds),
      clock,
      schedule: clock.schedule,
      unixMs: clock.unixMs,
      newTag: () => word() + word(),
      defaultProbeSent,
    });
    const web = new WebEntry(core);
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    return {
      application: { sessions, started: promise, web },
      start: () => {
        const restoreTimers = replaceTimers(peer.environment.clock);
        host.start().finally(restoreTimers).then(resolve, reject);
      },
      take: (message, { envelope }) =>
        envelope === undefined ? host.deliverResponse(message) : host.deliverSip(message, envelope),
      http: (...exchange) => host.serveHttp(...exchange),
      exchanges: () => host.exchanges,
      sessions: () => host.sessions,
      clients: () => web.size,
      stop: (isSudden) => {
        web.close();
        if (!isSudden) void host.stop();
        stopEngines();
      },
    };
  };
}
