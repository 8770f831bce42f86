import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { HeaderBlock, type ResponseReceiver } from '../../../src/protocol/http/index.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import {
  SessionRouter,
  type SessionRouterOptions,
} from '../../../src/sessions/replication/session-router.ts';
import { peerClock } from '../../../src/host/peer/clock.ts';
import { KeyOverrides } from '../../../src/cluster/affinity/key-overrides.ts';
import type { Envelope } from '../../../src/cluster/routing/envelope.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { HeldSession } from '../../../src/sessions/replication/index.ts';
import { viewOf } from '../../../src/cluster/view/build-view.ts';
import { nothing } from '../../host/io/http/listener-parts.ts';
import { moduleMember, noDetours } from '../../support/module-members.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { SessionProcess } from '../../support/session-process.ts';
import { request } from '../../support/sip-text.ts';
import { asked } from '../../support/waiting.ts';
import { rejectRequest, type Messenger } from '../../../src/cluster/messages/index.ts';
import { replicationRequest } from '../../../src/sessions/replication/index.ts';
import { silentLog } from '../../support/silent-log.ts';

const key = digestOf('a room');

describe('a session whose holder is killed', { timeout: 60_000 }, () => {
  it('continues at the failover target with all its entries', async (t) => {
    const [holder, failoverTarget] = [new SessionProcess('a', t), new SessionProcess('b', t)];
    const peers = [];
    for (const each of [holder, failoverTarget]) {
      const address = `127.0.0.1:${await each.hear('port')}`;
      peers.push({ name: each.name, epoch: 1, address });
    }
    for (const each of [holder, failoverTarget]) each.tell({ peers });
    assert.deepEqual([await holder.hear('up'), await failoverTarget.hear('up')], ['b', 'a']);
    // Nearly as much as a session may hold, and more than a link takes at once.
    const text = JSON.stringify(Array.from({ length: 1_000 }, () => 'x'));
    const entries = Array.from({ length: 250 }, (_, at) => [`entry-${at}`, text] as const);
    holder.tell({ key, set: entries });
    await asked(async () => {
      holder.tell({ status: true });
      return (await holder.hear('status')).uncopied === 0;
    });
    failoverTarget.tell({ status: true });
    assert.deepEqual(await failoverTarget.hear('status'), { held: 0, copies: 1, uncopied: 0 });
    await holder.kill();
    assert.equal(await failoverTarget.hear('down'), 'a');
    failoverTarget.tell({ key });
    assert.deepEqual(await failoverTarget.hear('entries'), entries);
  });
});

/** Sides of several peers whose links are calls. */
class Sides {
  readonly all = new Map<string, SessionRouter>();
  readonly counters = new Counters();
  /** Peers that cannot be reached. */
  readonly cut = new Set<string>();
  /** A peer that has died, which only who sends to it knows. */
  dead = '';
  /** Time that the peers have stood still. */
  stillMs = 0;
  /** SIP requests that went over links. */
  readonly passed: Envelope[] = [];
  ringVersion = '';
  /** If true, replication messages get no reply. */
  isReplicationStuck = false;
  /** If set, queries wait in this list until the test delivers them or lets them time out. */
  delayedQueries:
    | { deliver: () => void; timeOut: (slow?: readonly string[]) => void }[]
    | undefined;

  /** The first letter of a name is its host. */
  constructor(names: readonly string[], without: readonly string[] = [], detectsStalls = true) {
    const members = [...names, ...without].map((name) => ({
      ...moduleMember(name),
      address: name[0]!,
    }));
    for (const name of names) {
      const view = viewOf(name, members, performance.now(), viewOf(name, [], 0));
      this.ringVersion = view.ring.version;
      const cluster = { view, members: () => members };
      const side = new SessionRouter({
        isUpstream: false,
        detours: noDetours,
        log: silentLog,
        clock: { ...peerClock, now: () => peerClock.now() + this.stillMs },
        ...{ epoch: 1, counters: this.counters, cluster, keyOverrides: new KeyOverrides() },
        links: () => this.#links(),
        messenger: { query: this.#query },
        dialogs: { has: () => false, isRinging: () => false },
      });
      this.all.set(name, side);
    }
    for (const side of this.all.values()) {
      if (detectsStalls) side.store.roles.start();
      side.viewChanged();
    }
  }

  /** A session that has its copies. */
  async begin(name: string): Promise<HeldSession> {
    const { store } = this.all.get(name)!;
    const session = store.open(key)!;
    session.set('entry', '1');
    await new Promise<void>((resolve) => store.whenReplicated(session, resolve));
    return session;
  }

  #links(): ReturnType<SessionRouterOptions['links']> {
    return {
      isUp: (peer) => !this.cut.has(peer),
      openHttp: (peer, head, envelope, response) => {
        if (this.cut.has(peer)) return undefined;
        if (envelope.instance !== '') this.passed.push(envelope);
        const store = this.all.get(peer)?.store;
        if (store === undefined || envelope.instance !== '') return rejectRequest(response);
        if (this.isReplicationStuck) return nothing;
        return replicationRequest.serve(head, response, (message) => store.receive(message));
      },
      sendSipRequest: (peer, _message, envelope) => {
        const isSent = !this.cut.has(peer) && this.dead !== peer;
        if (isSent) this.passed.push(envelope);
        return isSent;
      },
    };
  }

  readonly #query: Messenger['query'] = (peers, query, done) => {
    assert.ok(query.kind === 'find-primary');
    const deliver = (): void => {
      const [instance] = peers
        .filter((peer) => peer !== this.dead)
        .flatMap((peer) => this.all.get(peer)?.store.findPrimary(query) ?? []);
      const found = instance === undefined ? undefined : { instance, keyDigest: query.digest };
      queueMicrotask(() => done(found));
    };
    if (this.delayedQueries === undefined) deliver();
    else this.delayedQueries.push({ deliver, timeOut: (slow) => done(undefined, slow) });
  };
}

function envelopeFor(instance: string, hop: Envelope['hop'] = 1): Envelope {
  return {
    ...{ keyDigest: key, instance, reason: 'stamp', ringVersion: 'x', ingressPeer: 'c' },
    ...{ hop, transaction: '' },
  };
}

const bye = parsed(request({ method: 'BYE', toTag: 't' }));
const missed = (): boolean => assert.fail('it is not for the application here');

describe('the replicas of a session', () => {
  it('include one on another host, and a second only if the failover target shares the host', async () => {
    const names = ['a', 'a.2', 'a.3', 'b', 'b.2', 'b.3'];
    const counts = new Set<number>();
    for (const primary of names) {
      const sides = new Sides(names);
      await sides.begin(primary);
      const replicas = names.filter((name) => sides.all.get(name)!.store.status.copies === 1);
      assert.equal(replicas.filter((name) => !name.startsWith(primary[0]!)).length, 1, primary);
      counts.add(replicas.length);
    }
    assert.deepEqual(counts, new Set([1, 2]));
  });

  it('stay on the host if there is no other', async () => {
    const sides = new Sides(['a', 'a.2']);
    await sides.begin('a');
    assert.equal(sides.all.get('a.2')!.store.status.copies, 1);
  });
});

describe('a request that comes to a copy', () => {
  it('goes on to who holds the session, by SIP and by HTTP', async () => {
    const sides = new Sides(['a', 'b']);
    await sides.begin('a');
    const copy = sides.all.get('b')!;
    assert.equal(copy.sip(bye.bytes, envelopeFor('b'), bye, missed), true);
    const head = { method: 'GET', target: '/', headers: HeaderBlock.empty } as const;
    const web = { ...head, framing: { kind: 'none' } } as const;
    const response = { ...nothing, head: () => undefined } as ResponseReceiver;
    copy.http(web, envelopeFor('b', 0), response, () => assert.fail('it was served here'));
    const seen = sides.passed.map(({ instance, hop, reason }) => [instance, hop, reason]);
    assert.deepEqual(seen, [
      ['a', 2, 'memory'],
      ['a', 1, 'memory'],
    ]);
    assert.equal(sides.counters.get('sessions', 'passed-on'), 2);
  });

  it('stays there if it belongs to a transaction of that instance', async () => {
    const sides = new Sides(['a', 'b']);
    await sides.begin('a');
    const copy = sides.all.get('b')!;
    const ignore = (): void => undefined;
    const idle = {
      canResume: () => true,
      work: () => [],
      drainBegan: ignore,
      moved: ignore,
      beganElsewhere: ignore,
      sessionOfDialog: ignore,
    };
    copy.store.observe({ ...idle, hasTransaction: (bytes) => bytes === bye.bytes });
    for (const hop of [1, 2] as const)
      assert.ok(copy.sip(bye.bytes, envelopeFor('b', hop), bye, () => true));
    assert.deepEqual([sides.passed, copy.store.holderOf(key)], [[], 'a']);
  });

  it('is served there when it has gone far enough, or the holder is out of reach', async () => {
    for (const isCut of [false, true]) {
      const sides = new Sides(['a', 'b']);
      await sides.begin('a');
      if (isCut) sides.cut.add('a');
      const copy = sides.all.get('b')!;
      let served = 0;
      const envelope = { ...envelopeFor('b', isCut ? 1 : 2), reason: 'memory' } as const;
      const isTaken = copy.sip(bye.bytes, envelope, bye, () => {
        served++;
        assert.equal(copy.store.find(key)?.get('entry'), '1');
        return true;
      });
      await asked(() => served + sides.passed.length > 0);
      assert.deepEqual([isTaken, served, sides.passed.length], [true, 1, 0]);
    }
  });
});

describe('an instance that has joined', () => {
  const { restoreMs, restoreQuietMs } = sessionLimits;
  const register = parsed(request({ method: 'REGISTER' }));

  /** Lets replicas arrive until the ring has long converged, and returns whether a request then causes a query. */
  function queriesAfterReplicas(ageMs: number, quietMs: number): boolean {
    // The jumps of the clock must not count as stalls, which cause queries too.
    const sides = new Sides(['a', 'b'], [], false);
    const side = sides.all.get('b')!;
    while (sides.stillMs < 6 * restoreMs) {
      sides.stillMs += 1_000;
      const clock = Date.now() + sides.stillMs - ageMs;
      const update = { key: digestOf(`room ${clock}`), term: 1, since: 0, clock, forgottenTo: 0 };
      const keeps = [{ ...update, homes: ['a'], copies: ['b'], entries: [] }];
      side.receive({ from: 'a', epoch: 1, keeps });
    }
    sides.stillMs += quietMs;
    sides.delayedQueries = [];
    const envelope = { ...envelopeFor('b'), ringVersion: sides.ringVersion };
    side.sip(register.bytes, { ...envelope, reason: 'rule' }, register, () => true);
    return sides.delayedQueries.length > 0;
  }

  it('queries the others before it begins a session, for as long as older sessions arrive', () => {
    assert.equal(queriesAfterReplicas(3_600_000, 0), true);
    assert.equal(queriesAfterReplicas(3_600_000, restoreQuietMs), false);
    assert.equal(queriesAfterReplicas(0, 0), false);
  });

  it('repeats the query for a while if a peer is slow, instead of beginning the session empty', async () => {
    const sides = new Sides(['a', 'b'], [], false);
    let served = 0;
    sides.delayedQueries = [];
    const envelope = { ...envelopeFor('b'), reason: 'rule' } as const;
    sides.all.get('b')!.sip(register.bytes, envelope, register, () => ++served > 0);
    sides.delayedQueries[0]!.timeOut(['a']);
    await asked(() => sides.delayedQueries?.length === 2);
    assert.equal(served, 0);
    sides.stillMs += sessionLimits.mergeMs;
    sides.delayedQueries[1]!.timeOut(['a']);
    assert.deepEqual([served, sides.delayedQueries.length], [1, 2]);
  });
});

describe('a request in a dialog of which nothing is known here', { timeout: 60_000 }, () => {
  it('finds who holds the session while not all peers know the ring', async () => {
    const sides = new Sides(['a', 'b', 'c']);
    const holder = await sides.begin('a');
    const stranger = [...sides.all].find(([, { store }]) => store.whereIs(key) === undefined)!;
    const [name, side] = stranger;
    assert.equal(side.sip(bye.bytes, envelopeFor(name), bye, missed), true);
    await new Promise(setImmediate);
    assert.deepEqual(
      sides.passed.map(({ instance }) => instance),
      ['a'],
    );
    assert.ok(holder.isHeld);
  });

  it('goes to a copy when the holder has just died', async () => {
    const sides = new Sides(['a', 'b', 'c']);
    await sides.begin('a');
    const isKnown = ([, { store }]: readonly [string, SessionRouter]): boolean =>
      store.whereIs(key) !== undefined;
    const [name, side] = [...sides.all].find((each) => !isKnown(each))!;
    const [copy] = [...sides.all].find((each) => isKnown(each) && each[0] !== 'a')!;
    sides.dead = 'a';
    assert.equal(side.sip(bye.bytes, envelopeFor(name), bye, missed), true);
    await new Promise(setImmediate);
    assert.deepEqual(
      sides.passed.map(({ instance }) => instance),
      [copy],
    );
  });

  it('is for the application here when nobody knows it', async () => {
    const sides = new Sides(['a', 'b']);
    const { promise, resolve } = Promise.withResolvers<undefined>();
    const here = (): boolean => {
      resolve(undefined);
      return true;
    };
    assert.equal(sides.all.get('a')!.sip(bye.bytes, envelopeFor('a'), bye, here), true);
    await promise;
    assert.equal(sides.counters.get('sessions', 'looked-for'), 1);
  });

  it('is left to its client where another peer may know it, who is out of reach', async () => {
    const sides = new Sides(['a', 'b']);
    await sides.begin('a');
    const side = sides.all.get('b')!;
    sides.cut.add('a');
    const other = { ...envelopeFor('b'), keyDigest: digestOf('another room') };
    assert.equal(side.sip(bye.bytes, other, bye, missed), true);
    await new Promise(setImmediate);
    assert.equal(sides.counters.get('sip_drops', 'session-out-of-reach'), 1);
    const via = ['SIP/2.0/TCP 198.51.100.7:5070;branch=z9hG4bKclient2'];
    const byStream = parsed(request({ method: 'BYE', toTag: 't', via }));
    const { promise, resolve } = Promise.withResolvers<boolean>();
    side.sip(byStream.bytes, other, byStream, () => {
      resolve(true);
      return true;
    });
    assert.ok(await promise, 'it does not come again');
  });
});

describe('an HTTP request whose session appears while the peers are queried for it', () => {
  /** Starts a request at peer `a`. `served` gets the names of the session's entries if `a` serves it. */
  function visit(sides: Sides, hop: Envelope['hop'] = 1) {
    const router = sides.all.get('a')!;
    const served: (readonly string[] | undefined)[] = [];
    const head = { method: 'GET', target: '/', headers: HeaderBlock.empty } as const;
    const response = { ...nothing, head: () => undefined } as ResponseReceiver;
    sides.delayedQueries = [];
    router.http({ ...head, framing: { kind: 'none' } }, envelopeFor('a', hop), response, () => {
      served.push(router.store.peek(key));
      return nothing;
    });
    const outcome = async () => {
      await asked(() => Promise.resolve(served.length + sides.passed.length > 0));
      return { served, passedTo: sides.passed.map(({ instance }) => instance) };
    };
    return { query: sides.delayedQueries[0]!, outcome };
  }

  it('stays at the primary if the replica overtakes the query', async () => {
    const sides = new Sides(['a', 'b']);
    const { query, outcome } = visit(sides);
    await sides.begin('a');
    query.deliver();
    assert.deepEqual(await outcome(), { served: [['entry']], passedTo: [] });
  });

  it('does not miss the entries that the session already has at another peer', async () => {
    const sides = new Sides(['a', 'b']);
    sides.cut.add('a');
    await sides.begin('b');
    const { query, outcome } = visit(sides);
    query.deliver();
    sides.all.get('a')!.store.open(key)!.set('new', '1');
    const { served } = await outcome();
    assert.deepEqual(served[0]?.toSorted(), ['entry', 'new']);
  });

  it('prefers the session that was found to one that has only been opened here', async () => {
    const sides = new Sides(['a', 'b']);
    sides.cut.add('a');
    await sides.begin('b');
    const { query, outcome } = visit(sides);
    sides.all.get('a')!.store.open(key);
    query.deliver();
    assert.deepEqual(await outcome(), { served: [], passedTo: ['b'] });
  });

  it('goes to the session that was found if the replica does not acknowledge', async () => {
    const sides = new Sides(['a', 'b']);
    sides.cut.add('a');
    await sides.begin('b');
    sides.isReplicationStuck = true;
    const { query, outcome } = visit(sides);
    sides.all.get('a')!.store.open(key)!.set('new', '1');
    query.deliver();
    assert.deepEqual(await outcome(), { served: [], passedTo: ['b'] });
    assert.equal(sides.counters.get('sessions', 'late'), 1);
  });

  it('follows a session that has just left, even on its last hop', async () => {
    const sides = new Sides(['a', 'b']);
    const events: string[] = [];
    sides.all.get('a')!.store.attach({
      resumed: () => events.push('resumed'),
      lost: () => events.push('lost'),
      merged: () => undefined,
      hasCall: () => false,
      isInUse: () => false,
    });
    const { query, outcome } = visit(sides, 2);
    const session = await sides.begin('a');
    sides.all.get('b')!.store.open(key);
    session.set('new', '1');
    query.deliver();
    assert.deepEqual(await outcome(), { served: [], passedTo: ['b'] });
    assert.deepEqual(events, ['lost']);
  });

  it('goes to another primary although the query times out', async () => {
    const sides = new Sides(['a', 'b']);
    const { query, outcome } = visit(sides);
    await sides.begin('b');
    query.timeOut();
    assert.deepEqual(await outcome(), { served: [], passedTo: ['b'] });
  });
});

describe('a request for a session whose holder has stood still', { timeout: 60_000 }, () => {
  it('goes to who has taken it up meanwhile', async () => {
    const sides = new Sides(['a', 'b']);
    const [holder, failoverTarget] = [sides.all.get('a')!, sides.all.get('b')!];
    await sides.begin('a');
    sides.cut.add('a');
    failoverTarget.store.open(key);
    sides.cut.clear();
    sides.stillMs = sessionLimits.stillMs;
    assert.equal(holder.sip(bye.bytes, envelopeFor('a'), bye, missed), true);
    await asked(() => Promise.resolve(sides.passed.length > 0));
    assert.equal(sides.passed[0]?.instance, 'b');
  });
});

describe('a peer that runs no module', () => {
  it('is passed over, and another one has the copy', async () => {
    const sides = new Sides(['a', 'b'], ['none-1', 'none-2', 'none-3', 'none-4']);
    await sides.begin('a');
    assert.deepEqual(sides.all.get('b')!.store.status, { held: 0, copies: 1, uncopied: 0 });
    assert.ok(sides.counters.get('sessions', 'passed-over') > 0);
  });
});
