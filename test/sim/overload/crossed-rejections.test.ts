import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LoadedSite } from './loaded-site.ts';
import { rulesByCallee } from './scenarios.ts';

/** Longer than T1, so that a caller retransmits its INVITE while each 503 is on its way (RFC 3261 section 17.1.1.2). */
const rejectionDelayMs = 600;

function delayRejections({ phones, site }: LoadedSite): void {
  for (const phone of phones) {
    const receive = phone.receive.bind(phone);
    phone.receive = (bytes, channel) => {
      if (!bytes.toString().startsWith('SIP/2.0 503')) receive(bytes, channel);
      else site.cluster.clock.after(rejectionDelayMs, () => receive(bytes, channel));
    };
  }
}

describe('no call rings if its 503 crosses a retransmission that enters at another peer', () => {
  for (const [name, remoteServers, callee] of [
    ['with a hot routing key and remote servers', 2, 'sip:hotline@example.com'],
    ['with a hot routing key and sidecar servers', 0, 'sip:hotline@example.com'],
    ['without a routing key', 2, undefined],
  ] as const) {
    it(name, () => {
      const layout = { peers: 3, remoteServers, callsPerSecond: 5, spread: 'random' } as const;
      const site = new LoadedSite(layout, callee && rulesByCallee());
      delayRejections(site);
      const calls = site.offerCalls(2, 14_000, callee);
      site.run(14_000);
      const harm = site.finish();
      assert.deepEqual(harm, { lostByes: 0, ringingTwice: 0, rejectedButRang: 0, defects: [] });
      assert.ok(calls.filter(({ call }) => call.status === 503).length >= 50);
    });
  }
});
