import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ownLevel } from '../../../src/cluster/features.ts';
import { Counters } from '../../../src/base/counters.ts';
import { announcedMember, announcementTags } from '../../../src/cluster/view/index.ts';
import { Floating } from '../../../src/host/core/floating.ts';
import { floatingLimits } from '../../../src/host/core/limits.ts';
import { Clock } from '../../../src/testing/clock.ts';

/** A peer whose other members announce the floating addresses since the given times. */
function peerWith(holders: Readonly<Record<string, number>>) {
  const clock = new Clock();
  const host = { isHeld: false, isYielding: false, closings: 0 };
  const sent: string[] = [];
  const warnings: string[] = [];
  const common = {
    level: ownLevel,
    epoch: 1,
    weight: 1,
    link: 'l:1',
    sipInternal: 's:1',
    applications: [],
  };
  const members = Object.entries(holders).map(([name, floatingSince]) => {
    const tags = announcementTags({
      ...common,
      status: 'ready',
      sipTransport: 'UDP',
      floatingSince,
    });
    return announcedMember({ name, address: name, port: 1, state: 'alive', incarnation: 1, tags });
  });
  const ignore = (): undefined => undefined;
  const floating = new Floating({
    self: 'self',
    members: () => members,
    isYielding: () => host.isYielding,
    announce: ignore,
    world: {
      clock: {
        now: clock.now,
        schedule: clock.schedule,
        after: (delayMs, action) => clock.schedule(clock.nowMs + delayMs, action),
        originMs: 1_000,
        unixMs: () => 1_000,
      },
      counters: new Counters(),
      log: { info: ignore, error: ignore, warn: (_, message) => void warnings.push(message) },
      links: { isUp: () => true, sendToFlow: (peer) => sent.push(peer) > 0 },
      sip: {
        sendOnFlow: () => sent.push('self') > 0,
        floating: {
          check: () => host.isHeld,
          flowFor: (flow) => flow,
          closeConnections: () => {
            host.closings++;
          },
        },
      },
    },
  });
  floating.membersChanged();
  floating.start();
  const send = (): boolean =>
    floating.send('u0', { address: '203.0.113.2', port: 5060 }, Buffer.of());
  const pass = (ms: number): void => clock.run(ms);
  return { host, sent, warnings, send, pass };
}

test('a datagram leaves through the latest holder, and locally once this host holds the address', () => {
  const { host, sent, send, pass } = peerWith({ dead: 100, latest: 200 });
  send();
  host.isHeld = true;
  pass(floatingLimits.pollIntervalMs);
  send();
  assert.deepEqual(sent, ['latest', 'self']);
  assert.equal(peerWith({}).send(), false);
});

test('a host that has just got the addresses sends from them before its next poll', () => {
  const { host, sent, send, pass } = peerWith({});
  pass(floatingLimits.urgentPollMs);
  host.isHeld = true;
  assert.equal(send(), true);
  assert.deepEqual(sent, ['self']);
});

test('two holders are logged only if the conflict lasts', () => {
  const { host, warnings, pass } = peerWith({ other: 100 });
  host.isHeld = true;
  pass(floatingLimits.conflictMs - 1_000);
  assert.equal(warnings.length, 0);
  pass(2_000);
  assert.match(warnings.join(), /allow VRRP/);
});

test('a draining holder stops closing connections if the addresses do not move', () => {
  const { host, pass } = peerWith({});
  Object.assign(host, { isHeld: true, isYielding: true });
  pass(floatingLimits.closeAfterMs - 1);
  assert.equal(host.closings, 0);
  pass(floatingLimits.moveMs);
  const { closings } = host;
  assert.notEqual(closings, 0);
  pass(floatingLimits.moveMs);
  assert.equal(host.closings, closings);
});
