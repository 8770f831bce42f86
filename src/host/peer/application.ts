import type { Logger } from 'pino';
import { pathRedactor } from '../../proxy/http-proxy/issuers/id-rules.ts';
import { loadEnvFile, type Config } from '../config/index.ts';
import type { Application } from '../core/application.ts';
import type { Core } from '../core/core.ts';
import { BodyPacer } from '../io/application/body-pacer.ts';
import { nameUncaughtErrors, surviveUncaughtErrors } from '../io/application/uncaught-errors.ts';
import { UpstreamApplication } from '../io/application/upstream.ts';
import { audioSettingsOf } from '../io/audio-settings.ts';
import { atTurnEnd } from '../io/turn.ts';
import { peerClock } from './clock.ts';
import type { HttpIo } from './http-io.ts';
import type { SipIo } from './sip-io.ts';

export type ApplicationFactory = (peer: {
  readonly core: Core;
  readonly log: Logger;
  readonly moduleLog: Logger;
  readonly sipServers: SipIo['upstream'];
  readonly httpServers: HttpIo;
}) => Application;

const upstream: ApplicationFactory = ({ core, sipServers, httpServers }) =>
  new UpstreamApplication({
    instance: core.instance,
    sip: sipServers,
    http: httpServers.upstream,
    counters: core.world.counters,
  });

/** Loads the code for the configured kind of application, which a reload cannot change. */
export async function applicationFactory(config: Config): Promise<ApplicationFactory> {
  const { application } = config;
  if (application.kind !== 'embedded') return upstream;
  loadEnvFile(application);
  const audio = await audioSettingsOf(config);
  const { EmbeddedApplicationHost } = await import('../io/application/embedded.ts');
  const { replaceSchedulingGlobals } = await import('../io/application/globals.ts');
  const module =
    application.module === 'demo'
      ? (await import('../../demo/conference.ts')).createApplication
      : application.module;
  return (peer) => {
    const { core, log, moduleLog } = peer;
    const { counters } = core.world;
    if (core.sessions === undefined) return upstream(peer);
    surviveUncaughtErrors(log, counters);
    // The end of this turn would come before the next read of the sockets.
    const pacer = new BodyPacer(peerClock.now, (next) => atTurnEnd(() => atTurnEnd(next)));
    replaceSchedulingGlobals(pacer, core.database !== undefined);
    const host = new EmbeddedApplicationHost({
      instance: core.config.name,
      pool: core.config.pool,
      module,
      outlet: core.outlet,
      sessions: core.sessions.store,
      durable: core.database && { database: core.database, places: core.sessions },
      audio,
      idleMs: application.idleMs,
      listSessions: (prefix) => core.catalog!.names(prefix),
      stamper: core.stamper,
      view: () => core.view(),
      keys: () => core.world.rules.keys,
      http: core.http.memoryContext(),
      counters,
      log: (level, message, fields = {}) => {
        if (moduleLog.isLevelEnabled(level)) moduleLog.child(fields)[level](message);
      },
      redactPath: pathRedactor(core.config.http.sessionIds),
      clock: peerClock,
      schedule: peerClock.schedule,
      pacer,
      atTurnEnd,
      replacesGlobals: true,
    });
    nameUncaughtErrors(() => host.logFields());
    return host;
  };
}
