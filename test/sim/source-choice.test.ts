import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { sharedSourceLimits } from '../../src/cluster/availability/shared-source/limits.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { internalAddress, Site, type SiteOptions } from './site/site.ts';
import type { Behaviour, Call } from './site/strict-agent.ts';
import type { TextMessage } from './site/text-message.ts';

/** Two peers without `sendFromInternal`, and one server that can treat the shared address differently. */
class SourceSite {
  readonly site: Site;
  readonly server;
  readonly phone;
  /** The source of each request at the server, without retransmissions. */
  readonly sources = new Map<string, { request: TextMessage; isShared: boolean }>();
  drops: (request: TextMessage) => boolean = () => false;
  dropsResponses = false;
  fromShared: Behaviour | undefined;
  behaviour: Behaviour = { ringMs: 100 };

  constructor(spread: SiteOptions['publicSpread'] = 'floating') {
    const site = (this.site = new Site({
      ...{ seed: 1, peers: 2, remoteServers: 1, serverTransport: 'UDP' },
      ...{ publicSpread: spread, serverSpread: spread },
      config: (peer) => ({
        sip: {
          internal: { address: '0.0.0.0', advertise: `10.0.1.${peer.slice(1)}:5070` },
          floating: { internal: internalAddress },
        },
      }),
    }));
    this.server = site.servers.get('s1')!;
    this.server.mergesForMs = 5_000;
    this.phone = site.client('phone', 'UDP');
    this.server.intercepts = (request, channel) => {
      const isShared = channel.remote === internalAddress;
      if (isShared && this.drops(request)) return true;
      if (isShared && this.dropsResponses) channel.send = () => undefined;
      if (!this.sources.has(keyOf(request)))
        this.sources.set(keyOf(request), { request, isShared });
      return false;
    };
    this.server.behaviour = (_, request) =>
      (this.isShared(request) ? this.fromShared : undefined) ?? this.behaviour;
  }

  isShared(request: TextMessage): boolean {
    return this.sources.get(keyOf(request))!.isShared;
  }

  run(ms: number): void {
    this.site.cluster.clock.run(ms);
  }

  /** Lets the peers test the server. */
  settled(): this {
    this.run(2_000);
    return this;
  }

  call(waitMs = 8_000): Call {
    const call = this.phone.call('sip:callee@example.com');
    this.run(waitMs);
    return call;
  }

  /** Places a call, and returns its status and the source of each of its INVITEs. */
  outcome(): string {
    const { status, callId } = this.call();
    const invites = [...this.sources.values()].filter(
      ({ request }) => request.method === 'INVITE' && request.first('call-id') === callId,
    );
    return [status, ...invites.map(({ isShared }) => (isShared ? 'shared' : 'own'))].join(' ');
  }

  count(reason: string): number {
    return this.site.cluster.peer('p1').counters.get('sip_shared_source', reason);
  }
}

function keyOf({ method, via }: TextMessage): string {
  return `${method} ${via.branch}`;
}

describe('The source address of the requests to a server', () => {
  it('is the shared one, so that a ringing call outlives its host', () => {
    const rig = new SourceSite().settled();
    rig.behaviour = { ringMs: 5_000 };
    const call = rig.call(1_000);
    rig.site.killPeer('p1', 'host');
    rig.site.moveAddresses();
    rig.run(15_000);
    assert.equal(call.status, 200);
  });

  it('is the shared one at every peer behind a sprayer, which spreads the responses to the probes', () => {
    const rig = new SourceSite('random').settled();
    for (let count = 0; count < 8; count++) assert.equal(rig.outcome(), '200 shared');
  });

  for (const direction of ['requests', 'responses'])
    it(`is the peer's own while a firewall drops the ${direction} of the shared one`, () => {
      const rig = new SourceSite();
      rig.drops = () => direction === 'requests';
      rig.dropsResponses = direction === 'responses';
      assert.equal(rig.settled().outcome(), '200 own');
      assert.equal(rig.count('silent'), 1);
      rig.drops = () => false;
      rig.dropsResponses = false;
      rig.run(sharedSourceLimits.testMs);
      assert.equal(rig.outcome(), '200 shared');
    });

  it('changes within one call if a firewall is added', () => {
    const rig = new SourceSite().settled();
    assert.equal(rig.outcome(), '200 shared');
    rig.drops = () => true;
    assert.equal(rig.outcome(), '200 own');
  });

  it('stays the shared one while the server pauses', () => {
    const rig = new SourceSite().settled();
    assert.equal(rig.outcome(), '200 shared');
    rig.server.standStill();
    rig.call(3_000);
    rig.server.goOn();
    rig.run(1_000);
    assert.deepEqual([rig.outcome(), rig.count('silent')], ['200 shared', 0]);
  });

  it("is the peer's own for the retransmission of a call that the server drops", () => {
    const rig = new SourceSite().settled();
    rig.drops = ({ method }) => method !== 'OPTIONS';
    assert.deepEqual([rig.outcome(), rig.outcome()], ['200 own', '200 own']);
  });

  for (const [reason, own] of [
    ['different', 200],
    ['challenged', 401],
  ] as const)
    it(`is the peer's own if the OPTIONS are ${reason}`, () => {
      const rig = new SourceSite();
      rig.server.reply = (request) => ({ status: rig.isShared(request) ? 401 : own });
      assert.deepEqual([rig.settled().outcome(), rig.count(reason)], ['200 own', 1]);
    });

  for (const spread of ['floating', 'random'] as const)
    it(`changes for a call that the server rejects, with ${spread} addresses`, () => {
      const rig = new SourceSite(spread).settled();
      rig.fromShared = { rejection: 403 };
      // The server responds to the first retry with 482.
      assert.equal(rig.outcome(), '200 shared own own');
      for (let count = 0; count < 8; count++) assert.match(rig.outcome(), /^200/u);
      assert.deepEqual([rig.outcome(), rig.count('rejected')], ['200 own', 1]);
      rig.fromShared = undefined;
      rig.run(sharedSourceLimits.pauseMs);
      assert.equal(rig.outcome(), '200 shared');
    });

  it("is the peer's own after a rejection if the server takes each retry for a copy", () => {
    const rig = new SourceSite().settled();
    rig.server.mergesForMs = undefined;
    rig.fromShared = { rejection: 403 };
    const calls = [rig.call(1_000), rig.call(), rig.call()];
    assert.deepEqual(
      [calls.map(({ status }) => status), rig.count('merged')],
      [[403, 200, 200], 1],
    );
  });

  for (const [phase, waitMs, status] of [
    ['waits for its retry', 2_000, 403],
    ['rings after its retry', 8_000, 487],
  ] as const)
    it(`lets the caller cancel a call that ${phase}`, () => {
      const rig = new SourceSite().settled();
      rig.fromShared = { rejection: 403 };
      rig.behaviour = { ringMs: 60_000 };
      const call = rig.call(waitMs);
      call.cancel();
      rig.run(8_000);
      assert.equal(call.status, status);
      assert.ok(rig.server.received.every(({ state }) => state === 'ended'));
    });

  it('stays the shared one after a barred number', () => {
    const rig = new SourceSite().settled();
    for (const expected of ['403 shared own own', '403 shared', '403 shared']) {
      rig.behaviour = { rejection: 403 };
      assert.equal(rig.outcome(), expected);
      rig.behaviour = { ringMs: 100 };
      assert.equal(rig.outcome(), '200 shared');
    }
  });

  it("is the peer's own for an emergency call until the server has accepted a call", () => {
    const rig = new SourceSite().settled();
    rig.phone.call('sip:112@example.com');
    rig.run(1_000);
    const invites = [...rig.sources.values()].filter(({ request }) => request.method === 'INVITE');
    assert.deepEqual(
      invites.map(({ isShared }) => isShared),
      [false],
    );
  });

  it('lets the caller get a rejection although the server challenges the retry', () => {
    const rig = new SourceSite().settled();
    rig.server.mergesForMs = 0;
    rig.behaviour = { rejection: 401 };
    const { response } = rig.call();
    rig.fromShared = { rejection: 404 };
    const call = rig.phone.call('sip:callee@example.com', response);
    rig.run(8_000);
    assert.equal(call.status, 404);
  });

  it('changes from the second call if the server begins to reject it', () => {
    const rig = new SourceSite().settled();
    assert.equal(rig.outcome(), '200 shared');
    rig.fromShared = { rejection: 403 };
    const outcomes = [rig.outcome(), rig.outcome(), rig.outcome()];
    assert.deepEqual(outcomes, ['403 shared', '200 shared own own', '200 own']);
  });

  it("is the peer's own while too many requests are kept for a retry", (t) => {
    lowerLimits(t, sharedSourceLimits, { trialsMax: 1 });
    const rig = new SourceSite().settled();
    rig.behaviour = { rejection: 486 };
    assert.deepEqual([rig.outcome(), rig.outcome()], ['486 shared', '486 own']);
    assert.equal(rig.count('trials-full'), 1);
  });
});
