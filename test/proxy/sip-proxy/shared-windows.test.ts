import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fullness, openGate } from '../../../src/cluster/gate.ts';
import { windowLimits } from '../../../src/proxy/overload/limits.ts';
import { linkLimits } from '../../../src/cluster/limits.ts';
import { type WindowGate, type WindowReport } from '../../../src/cluster/messages/index.ts';
import { notificationTable } from '../../../src/cluster/messages/notifications.ts';
import { locatedBy } from '../../../src/cluster/routing/locate.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import { InstanceWindows } from '../../../src/proxy/overload/sip-windows.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { clusterView, parsed } from '../../support/pipeline-parts.ts';
import { request } from '../../support/sip-text.ts';

const statuses = { a: 'ready', b: 'ready', c: 'ready' } as const;

/** The windows of three peers that all send calls to instance `a`. */
class Peers {
  readonly clock = new Clock();
  readonly windows = new Map<string, InstanceWindows>();
  readonly coordinator = clusterView('a', statuses).ring.successors(digestOf('a'), 1)[0]!;
  readonly followers = Object.keys(statuses).filter((name) => name !== this.coordinator);
  notifications = 0;
  isCoordinatorCongested = false;
  #calls = 0;

  constructor() {
    for (const name of Object.keys(statuses)) {
      const view = clusterView(name, statuses);
      const windows = new InstanceWindows({
        view: () => view,
        clock: this.clock,
        notify: (peer, message) => {
          this.notifications++;
          this.clock.after(1, () => this.windows.get(peer)!.receive(message));
        },
        isCongested: () => this.isCoordinatorCongested,
        isEnabled: () => true,
        statuses: () => [503],
        isAuthentic: () => true,
        isForThisPeer: () => true,
      });
      this.windows.set(name, windows);
    }
  }

  /** Sends calls through one peer, 10 ms apart. With an infinite delay they get no response. */
  send(peer: string, count: number, delayMs: number): void {
    const windows = this.windows.get(peer)!;
    for (let at = 0; at < count; at++) {
      const invite = parsed(request({ callId: `call-${this.#calls++}` }));
      windows.sent(
        { message: invite, attempt: '' },
        'a',
        locatedBy('fallback', digestOf('key'), 'a'),
      );
      const trying = parsed(buildResponse(invite, { status: 100, reason: 'Trying' }));
      if (delayMs < Infinity) this.clock.after(delayMs, () => windows.responded(trying));
      this.clock.run(10);
    }
  }

  /** Lets the instance stop responding to the first follower. */
  stall(): void {
    const peer = this.followers[0]!;
    this.send(peer, 1, 5);
    this.send(peer, 120, Infinity);
  }

  limited(): readonly string[] {
    const isLimited = (windows: InstanceWindows): boolean =>
      windows.sizes().some(({ size }) => size < Infinity);
    return [...this.windows].filter(([, windows]) => isLimited(windows)).map(([name]) => name);
  }
}

describe('A shared overload window', () => {
  it('costs no notification while the instance is timely', () => {
    const peers = new Peers();
    for (const name of Object.keys(statuses)) peers.send(name, 100, 100);
    assert.equal(peers.notifications, 0);
  });

  it('limits all peers when one finds the instance late, and falls silent afterwards', () => {
    const peers = new Peers();
    peers.stall();
    assert.deepEqual(peers.limited(), ['a', 'b', 'c']);
    peers.send(peers.followers[0]!, 1, 5);
    peers.clock.run(10_000);
    const before = peers.notifications;
    peers.send(peers.followers[0]!, 100, 5);
    assert.deepEqual([peers.limited(), peers.notifications], [[], before]);
  });

  it('leaves each peer to its own window when the coordinator falls behind', () => {
    const peers = new Peers();
    peers.stall();
    peers.isCoordinatorCongested = true;
    peers.clock.run(windowLimits.gateLifeMs + 10);
    const limited = peers.limited().filter((name) => name !== peers.coordinator);
    assert.deepEqual(limited, [peers.followers[0]]);
  });

  it('absorbs the first two retransmissions of a request that is still queued', () => {
    const peers = new Peers();
    peers.stall();
    const windows = peers.windows.get(peers.followers[1]!)!;
    const message = parsed(request({ method: 'BYE', toTag: 't' }));
    const absorbed = [0, 500, 1_000, 1_000].map((waitMs) => {
      peers.clock.run(waitMs);
      return windows.sent({ message, attempt: '' }, 'a', locatedBy('stamp', digestOf('key'), 'a'));
    });
    assert.deepEqual(absorbed, [false, true, true, false]);
  });

  it('takes no retransmission for a new request, although many requests are waiting', () => {
    const peers = new Peers();
    peers.stall();
    const windows = peers.windows.get(peers.coordinator)!;
    const byes = Array.from({ length: 500 }, (_, at) =>
      parsed(request({ method: 'BYE', toTag: 't', callId: `ending-${at}` })),
    );
    const sendAll = (): boolean[] =>
      byes.map((message) =>
        windows.sent({ message, attempt: '' }, 'a', locatedBy('stamp', digestOf('key'), 'a')),
      );
    sendAll();
    peers.clock.run(500);
    assert.equal(sendAll().filter((isAbsorbed) => !isAbsorbed).length, 0);
  });

  it('has notifications that fit in a frame and survive their encoding', () => {
    const hotKeys = Array<string>(windowLimits.recentKeys / windowLimits.hotKeyRepeats).fill(
      'a-_Z',
    );
    const gates = [
      openGate,
      { size: 40, fullness: fullness.closed, hotKeys, isRejectingAll: true },
      { size: 2, fullness: fullness.full, hotKeys, isRejectingAll: false, isBurst: true },
    ];
    const events: WindowReport['event'][] = [
      ...[0, 30, Infinity].map((usualMs) => ({ type: 'late', usualMs }) as const),
      ...[undefined, '', 'a-_Z'].map((key) => ({ type: 'sent', id: -7, key }) as const),
      { type: 'responded', id: 2 ** 31 - 1, isPrompt: true, outcome: 'pending' },
      { type: 'turned-away', count: 99 },
      { type: 'responded', id: 0, isPrompt: false, outcome: 'rejected' },
    ];
    const messages: (WindowGate | WindowReport)[] = [
      ...gates.map((gate) => ({ kind: 'window-gate', instance: 'a', gate }) as const),
      ...events.map((event) => ({ kind: 'window-report', instance: 'a', event }) as const),
    ];
    for (const message of messages) {
      const { transaction, assignment } = notificationTable.encode(message, Infinity)!;
      assert.ok(transaction.length <= linkLimits.transactionCharactersMax);
      assert.ok(assignment.keyDigest.length <= linkLimits.keyDigestCharactersMax);
      assert.deepEqual(notificationTable.decode(transaction, assignment), message);
    }
  });
});
