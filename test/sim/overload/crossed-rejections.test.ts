import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TextMessage } from '../site/text-message.ts';
import { LoadedSite } from './loaded-site.ts';
import { rulesByCallee } from './scenarios.ts';

/** Longer than T1, so that a caller retransmits its INVITE while each 503 is on its way (RFC 3261 section 17.1.1.2). */
const rejectionDelayMs = 600;

/** Returns a set that fills with the Call-IDs of the delayed rejections, including those that a 200 overtakes. */
function delayRejections({ phones, site }: LoadedSite): Set<string> {
  const rejected = new Set<string>();
  for (const phone of phones) {
    const receive = phone.receive.bind(phone);
    phone.receive = (bytes, channel) => {
      const message = new TextMessage(bytes);
      if (message.status !== 503) return receive(bytes, channel);
      rejected.add(message.first('call-id'));
      site.cluster.clock.after(rejectionDelayMs, () => receive(bytes, channel));
    };
  }
  return rejected;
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
      const rejected = delayRejections(site);
      site.offerCalls(2, 14_000, callee);
      site.run(14_000);
      const harm = site.finish();
      assert.deepEqual(harm, { lostByes: 0, ringingTwice: 0, rejectedButRang: 0, defects: [] });
      const rang = [...site.site.servers.values()].flatMap(({ received }) => received);
      assert.deepEqual(
        rang.map(({ callId }) => callId).filter((it) => rejected.has(it)),
        [],
      );
      assert.ok(rejected.size >= 50, `only ${rejected.size} calls were rejected`);
    });
  }
});
