import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { describe, it } from 'node:test';
import { pino } from 'pino';
import { Counters } from '../../../src/base/counters.ts';
import {
  copyKey,
  differentKeys,
  isReloadable,
  parseConfig,
  type Config,
} from '../../../src/host/config/index.ts';
import type { Core } from '../../../src/host/core/core.ts';
import type { DescriptorBudget } from '../../../src/host/io/descriptor-budget.ts';
import { HttpIo } from '../../../src/host/peer/http-io.ts';
import { useIdleClock } from '../../support/idle-clock.ts';
import { get, listen } from '../io/upstream-http/pool-rig.ts';

useIdleClock();

const host = '127.0.0.1';

function read(keys: object): Config {
  const file = {
    name: 'peer',
    sip: { listeners: [] },
    http: { listeners: [{ port: 0 }] },
    instances: {},
    ...keys,
  };
  const result = parseConfig(JSON.stringify(file), 'peer.yaml');
  assert.ok(result.ok, JSON.stringify(result));
  return { ...result.config, http: { ...result.config.http, listeners: [] } };
}

/** Copies the reloadable keys, and returns those that need a restart. */
function reload(config: Config, next: Config): readonly string[] {
  for (const key of differentKeys(config, next).filter(isReloadable)) copyKey(key, next, config);
  return differentKeys(config, next);
}

describe('A reload of the limits of HTTP servers', { timeout: 120_000 }, () => {
  const list = (port: number): object[] => [{ name: 'web', http: `${host}:${port}` }];
  const places: Record<string, (port: number, http: object) => object> = {
    application: (port, http) => ({
      application: { kind: 'upstream', http: { host, port, ...http } },
    }),
    defaults: (port, http) => ({ instances: { list: list(port), defaults: { http } } }),
    overrides: (port, http) => ({
      instances: { list: list(port), overrides: [{ name: 'web', http }] },
    }),
  };
  for (const [place, file] of Object.entries(places)) {
    it(`changes the running pool from ${place}`, async (t) => {
      const server = createServer();
      const port = await listen(t, server);
      const config = read(file(port, {}));
      const world = {
        counters: new Counters(),
        log: pino({ level: 'silent' }),
        clock: { now: Date.now },
      };
      const core = {
        config,
        world,
        instance: 'peer',
        http: {},
        upstreams: { servesHttp: () => false },
        servers: { servers: config.instances.list },
      };
      const descriptors = { track: () => undefined, hasRoom: () => true };
      const io = new HttpIo(
        core as unknown as Core,
        descriptors as unknown as DescriptorBudget,
        () => undefined,
      );
      io.setServers(config.instances.list);
      const pool = io.upstream ?? io.poolOf('web')!;
      t.after(() => pool.stop());
      const running = get(pool, 'a');
      const [, response] = (await once(server, 'request')) as [unknown, ServerResponse];
      const timeouts = {
        connectMs: 777,
        queueMs: 777,
        responseMs: 7_777,
        bodyMs: 7_777,
        idleMs: 777,
      };
      assert.deepEqual(
        reload(config, read(file(port, { connectionsMax: 1, queueMax: 0, timeouts }))),
        [],
      );
      io.configChanged();
      assert.equal(await get(pool, 'a'), 'limit');
      response.end('done');
      assert.equal(await running, 'done');
    });
  }

  it('keeps TLS until a restart if the file loses instances.defaults', () => {
    const tls = { serverName: 'app.test' };
    const config = read({ instances: { defaults: { http: { tls, queueMax: 1 } } } });
    reload(config, read({}));
    assert.deepEqual(config.instances.defaults, { http: { tls } });
  });

  it('neither adds nor removes a part of the sidecar server', () => {
    const sidecar = { application: { kind: 'upstream', http: { host, connectionsMax: 1 } } };
    for (const [before, after] of [
      [sidecar, {}],
      [{}, sidecar],
    ] as const) {
      const config = read(before);
      assert.ok(reload(config, read(after)).includes('application.http.host'));
      assert.deepEqual(config.application, read(before).application);
    }
  });
});
