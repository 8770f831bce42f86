import { Counters } from '../../../src/base/counters.ts';
import { SharedTables } from '../../../src/cluster/tables/index.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { seededRandom } from '../../../src/testing/seeded-random.ts';

/** Processes that have nothing but a table `t` of texts, connected by links that a test can spoil. */
export class TablePeers {
  readonly clock = new Clock();
  readonly random: () => number;
  readonly counters = new Counters();
  readonly peers = new Map<string, ReturnType<TablePeers['start']>>();
  readonly frames: string[] = [];
  /** The peers without links. The others still count them as members. */
  readonly cutOff = new Set<string>();
  /** The single links that are down, such as `p1 p2`. */
  readonly brokenLinks = new Set<string>();
  /** The peers that the others no longer report as away, as gossip does after an hour. */
  readonly forgotten = new Set<string>();
  /** The time by which all monotonic clocks have jumped. */
  skippedMs = 0;
  /** Returns the delay of each copy of a frame. */
  delaysOf: (text: string) => readonly number[] = () => [1];
  entriesMax = 100_000;
  lifeMs = 86_400_000;
  evictions = 0;

  constructor(seed = 1) {
    this.random = seededRandom(seed);
  }

  /** Starts or restarts a process, whose clock may be wrong. */
  start(name: string, clockAheadMs = 0) {
    const { clock, counters } = this;
    this.peers.get(name)?.tables.stop();
    const isUp = (to: string): boolean =>
      this.peers.has(to) &&
      !this.cutOff.has(to) &&
      !this.cutOff.has(name) &&
      !this.brokenLinks.has([name, to].toSorted().join(' '));
    const sendTables = (to: string, json: Buffer): boolean => {
      const receiver = this.peers.get(to);
      this.frames.push(String(json));
      for (const delayMs of this.delaysOf(String(json)))
        clock.after(delayMs, () => receiver?.tables.receive(json));
      return true;
    };
    const tables: SharedTables = new SharedTables({
      self: tablePeer(name),
      clock: {
        now: () => clock.nowMs + this.skippedMs,
        schedule: (atMs, callback) => clock.schedule(atMs - this.skippedMs, callback),
        unixMs: () => 1e12 + clockAheadMs + clock.nowMs,
      },
      counters,
      links: () => ({ isUp, isCongested: () => false, sendTables }),
      isActive: () => true,
      awayPeers: () =>
        [...this.peers.keys()].filter(
          (other) => other !== name && !this.forgotten.has(other) && !isUp(other),
        ),
    });
    /** The live entries according to the table's reports of changes. */
    const reported = new Map<string, string>();
    const table = tables.define<string>({
      name: 't',
      entriesMax: this.entriesMax,
      onEvicted: () => this.evictions++,
      lifeMs: () => this.lifeMs,
      onChange: ({ shard, key, value }) => {
        if (value === undefined) reported.delete(`${shard} ${key}`);
        else reported.set(`${shard} ${key}`, value);
      },
    });
    const peer = { name, tables, table, reported };
    this.peers.set(name, peer);
    this.#membersChanged();
    for (const other of this.peers.values()) other.tables.peerUp(name);
    return peer;
  }

  kill(name: string): void {
    this.peers.get(name)!.tables.stop();
    this.peers.delete(name);
    this.#membersChanged();
  }

  peer(name: string) {
    return this.peers.get(name)!;
  }

  keepersOf(shard: string) {
    return [...this.peers.values()].filter(({ tables }) => tables.keeps(shard));
  }

  #membersChanged(): void {
    const names = [...this.peers.keys()];
    for (const { name, tables } of this.peers.values())
      tables.setPeers(names.filter((other) => other !== name).map(tablePeer));
  }
}

export function tablePeer(name: string) {
  return { name, instance: name.replace(/\.\d+$/, ''), isSelfContained: false };
}

export function peersNamed(count: number, seed = 1): TablePeers {
  const site = new TablePeers(seed);
  for (let at = 1; at <= count; at++) site.start(`p${at}`);
  return site;
}
