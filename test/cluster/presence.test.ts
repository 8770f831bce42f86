import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ownLevel } from '../../src/cluster/features.ts';
import type { PresenceFacts } from '../../src/cluster/presence/facts.ts';
import { Presence } from '../../src/cluster/presence/index.ts';
import type { AnnouncedMember } from '../../src/cluster/view/index.ts';
import { clusterView } from '../support/pipeline-parts.ts';

/** What the detectors of peer `a` report about peer `b`, and about `a` itself. */
interface Evidence {
  readonly link: 'up' | 'congested' | 'silent' | 'down' | 'refused';
  readonly gossip?: AnnouncedMember['state'];
  /** The result of a connection to the link port. By default the host is silent. */
  readonly port?: 'open' | 'closed';
  readonly isSearching?: true;
  readonly webProbe?: 'running' | 'reached';
  readonly isCatchingUp?: true;
  readonly resumingUntilMs?: number;
  readonly afterMs?: number;
}

function presenceWith(evidence: Evidence): Presence {
  const { link, gossip = 'alive', port, resumingUntilMs = 0, afterMs = 0 } = evidence;
  const isLiving = gossip === 'alive' || gossip === 'suspect';
  const statuses = { a: 'ready', ...(isLiving && ({ b: 'ready' } as const)) } as const;
  const view = clusterView('a', statuses, { level: ownLevel });
  const announced = { status: 'ready', epoch: 1 };
  const members = [
    { name: 'a', state: 'alive', announced },
    { name: 'b', state: gossip, announced },
  ] as AnnouncedMember[];
  const timers: [atMs: number, callback: () => void][] = [];
  let nowMs = 0;
  const facts: PresenceFacts = {
    config: { name: 'a', gossip: { seeds: [] } },
    instance: 'a',
    view: () => view,
    world: {
      clock: {
        now: () => nowMs,
        schedule: (atMs, callback) => {
          timers.push([atMs, callback]);
          return () => undefined;
        },
      },
      links: {
        isUp: () => link === 'up' || link === 'congested',
        isCongested: () => link === 'congested',
        isSilent: () => link === 'silent',
        hasEnded: () => link === 'refused',
      },
      sip: { stalls: { isResuming: () => nowMs < resumingUntilMs } },
      httpServers: { poolOf: () => undefined },
    },
    life: { hasJoined: true, isEnding: false },
    tables: {
      isCatchingUp: () => evidence.isCatchingUp === true,
      isCopying: false,
      isLongAbsent: () => false,
    },
    membership: {
      peers: isLiving ? ['b'] : [],
      members: () => members,
      failedPeers: () => (gossip === 'dead' ? ['b'] : []),
    },
    detours: {
      wayTo: () => undefined,
      viaForHttp: () => undefined,
      isSearching: () => evidence.isSearching === true,
      awaitSearch: () => false,
      mayBeAlive: () => isLiving && link !== 'refused',
      hasEnded: () => link === 'refused',
      doubt: () => undefined,
    },
    // The server listens on 127.0.0.1, so its sessions wait for as long as its peer is awaited.
    upstreams: {
      isExpected: (name) => presence.absent.isAwaited(name),
      probesHttp: () => evidence.webProbe === 'running',
      awaitsHttp: (name) => presence.absent.isAwaited(name),
      servesHttp: () => evidence.webProbe === 'reached',
    },
  };
  const presence: Presence = new Presence(
    { ...facts, longWaitMsOf: () => 32_000 },
    (_address, done) => done(port !== undefined, port === 'open'),
    () => undefined,
  );
  presence.absent.follow(members);
  presence.own.isRelinking();
  nowMs = afterMs;
  for (const [atMs, callback] of timers) if (atMs <= nowMs) callback();
  return presence;
}

it('A web server may be adopted from the start of its probe until the view has it', () => {
  const results = (['running', 'reached', undefined] as const).map((webProbe) =>
    presenceWith({ link: 'refused', ...(webProbe && { webProbe }) }).mayAdoptWebServer('b'),
  );
  assert.deepEqual(results, [true, true, false]);
});

describe('The state of another peer', () => {
  const dead = { link: 'down', gossip: 'dead' } as const;
  // The results are those for SIP, flows, HTTP and repairs, and then the least stake for which a SIP request waits.
  // prettier-ignore
  const cases: readonly (readonly [string, Evidence, string])[] = [
    ['has a link', { link: 'up' }, 'up awaited up alive none'],
    ['has a full link', { link: 'congested' }, 'congested cut-off up alive transaction'],
    ['has just lost its link', { link: 'silent' }, 'silent awaited cut-off alive transaction'],
    ['may get a detour', { link: 'down', isSearching: true }, 'silent awaited cut-off alive transaction'],
    ['has long lost its link', { link: 'down' }, 'down cut-off cut-off alive none'],
    ['has been paused for less than 32 s', { ...dead, port: 'open', afterMs: 31_999 }, 'down awaited gone declared-dead session'],
    ['has been paused for 32 s', { ...dead, port: 'open', afterMs: 32_000 }, 'down gone gone declared-dead none'],
    ['has crashed', { link: 'refused', gossip: 'suspect', port: 'closed' }, 'down gone gone exiting session'],
    ['has lost power', dead, 'down gone gone declared-dead none'],
    ['seems dead after a pause of this one', { ...dead, isCatchingUp: true }, 'down awaited gone alive none'],
    ['has left', { link: 'down', gossip: 'left' }, 'down gone gone exited none'],
  ];
  for (const [title, evidence, expected] of cases) {
    it(`that ${title}`, () => {
      const presence = presenceWith(evidence);
      const stakes = ['transaction', 'session'] as const;
      const states = [
        presence.ofInstance('b'),
        presence.ofFlows('b'),
        presence.ofWebServer('b'),
        presence.ofProcess('b', 1),
        stakes.find((stake) => presence.waitsForSip('b', stake)) ?? 'none',
      ];
      assert.equal(states.join(' '), expected);
    });
  }
});

describe('The states of this peer', () => {
  const stalled = { link: 'down', resumingUntilMs: 1 } as const;
  // prettier-ignore
  const cases: readonly (readonly [string, Evidence, string])[] = [
    ['in a healthy cluster', { link: 'up' }, ''],
    ['after a stall', { ...stalled, link: 'up' }, 'isResuming isResumingInCluster'],
    ['after a stall of the only peer', { ...stalled, gossip: 'left' }, 'isResuming'],
    ['while its links return', { ...stalled, afterMs: 1_999 }, 'isRelinking hasAwayPeers mayLackPeers'],
    ['if a link does not return', { ...stalled, afterMs: 2_000 }, 'hasAwayPeers mayLackPeers'],
  ];
  for (const [title, evidence, expected] of cases) {
    it(title, () => {
      const states = Object.entries({ ...presenceWith(evidence).own });
      assert.equal(states.flatMap(([name, holds]) => (holds() ? name : [])).join(' '), expected);
    });
  }
});
