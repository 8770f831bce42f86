import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LoadedSite, type Attempt } from './loaded-site.ts';

/** Returns the statuses of some calls, and 'late' if a caller has waited for as long as T1. */
const outcomesOf = (calls: readonly Attempt[]) =>
  new Set(calls.map(({ call, setupMs }) => (setupMs < 500 ? call.status : 'late')));

for (const remoteServers of [1, 0]) {
  for (const transport of ['UDP', 'TCP'] as const) {
    describe(`the last server has a closed port: ${remoteServers} remote servers, ${transport}`, () => {
      function warm(): LoadedSite {
        const site = new LoadedSite({ peers: 3, remoteServers, transport, callsPerSecond: 30 });
        site.offerCalls(0.3, 2_000);
        site.run(4_000);
        return site;
      }

      function crash({ site }: LoadedSite): void {
        for (const server of site.servers.values()) {
          server.crash();
          site.wire.close(transport, server.address);
        }
        site.wire.resetConnections();
      }

      it('gives each call its 500 at once, and delays none after the restart', () => {
        const site = warm();
        crash(site);
        const calls = site.offerCalls(0.3, 6_000);
        site.run(6_000);
        for (const server of site.site.servers.values()) server.start();
        site.run(1_500);
        const later = site.offerCalls(0.3, 2_000);
        site.run(3_000);
        assert.deepEqual([outcomesOf(calls), outcomesOf(later)], [new Set([500]), new Set([200])]);
      });

      it('lets no call wait for the window that the server has left full', () => {
        const site = warm();
        site.offerCalls(3, 1_000);
        site.run(1_000);
        crash(site);
        site.run(1_500);
        const calls = site.offerCalls(0.3, 3_000);
        site.run(4_000);
        assert.ok(calls.length > 0 && !outcomesOf(calls).has('late'));
      });
    });
  }
}
