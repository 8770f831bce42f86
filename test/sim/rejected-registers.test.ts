import assert from 'node:assert/strict';
import { it } from 'node:test';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import { logIn, PasswordCheck } from './site/passwords.ts';
import { Site } from './site/site.ts';
import { rulesOf } from './tenants.ts';

const rules = rulesOf(`<user-centric-rules><sip-rules>
  <header name="To" return="request.to.uri.user"><exist/></header>
</sip-rules></user-centric-rules>`);

for (const publicSpread of ['floating', 'random'] as const)
  it(`blames a server for the 403s of several users, but not for one wrong password (${publicSpread})`, async () => {
    const site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', countsRequests: true },
      ...{ publicSpread, serverSpread: 'fixed', rules },
    });
    const { clock, running } = site.cluster;
    const checks = Array.from(site.servers.values(), (server) => {
      const check = Object.assign(new PasswordCheck(), { wrongStatus: 403 });
      check.guard(server);
      return check;
    });
    for (const { core } of running)
      core.monitor.start({ version: '1.2.3', notices: () => [], fileError: () => undefined });
    const phone = site.client('phone', 'UDP');
    const register = (userOf: (at: number) => string, password = 'right'): void => {
      for (let at = 0; at < 40; at++) {
        logIn(phone, 'UDP', { user: userOf(at), password });
        clock.run(1_000);
      }
    };
    const blamed = async (): Promise<string[]> => {
      const { world, monitor } = site.cluster.peer('p2').core;
      const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
      clock.run(overviewLimits.reportTimeoutMs);
      return (await gathered).problems
        .filter((it) => it.kind === 'instance')
        .map((it) => it.subject);
    };

    register((at) => `u${at}`);
    register(() => 'typo', 'wrong');
    assert.deepEqual(await blamed(), []);

    checks[2]!.outage = { status: 403, isAfterChallenge: true };
    register((at) => `u${at}`);
    assert.deepEqual(await blamed(), ['p3']);
  });
