import type { Clock } from '../../base/clock.ts';
import type { Health } from '../../base/health.ts';
import type { SharedTables } from '../tables/index.ts';
import type { AnnouncedMember, ClusterView } from '../view/index.ts';

/** `down` stands for the states from `silent` on, in the table of `index.ts`. */
export type LinkState = 'up' | 'congested' | 'down';

export interface LinkFacts {
  /** Returns whether the link to the peer accepts new requests now. */
  isUp(peer: string): boolean;
  /**
   * Returns whether the link to the peer went down recently and no connection attempt has been refused since. Such a
   * peer may only be stalled and can still recover.
   */
  isSilent(peer: string): boolean;
  /** Returns whether the link to the peer is up, but so full that it drops notifications, and may drop a SIP request. */
  isCongested(peer: string): boolean;
  /**
   * Returns whether the remote peer's process has exited: its link was up, and its host is still reachable but has
   * refused a later connection attempt. Gossip may not have detected the exit yet.
   */
  hasEnded(peer: string): boolean;
}

/** The detectors of a `ClusterNode`. Only `config`, `instance`, `world` and `view` exist while `Presence` is constructed. */
export interface PresenceFacts {
  readonly config: { name: string; gossip: { seeds: readonly unknown[] } };
  readonly instance: string;
  readonly world: {
    readonly clock: Clock;
    readonly links: LinkFacts;
    readonly sip: { stalls: { isResuming(stallMsMin?: number): boolean } };
    readonly sipServers?:
      | {
          connectionCountOf(instance: string): number;
          isHostSilent(instance: string): boolean;
          healthOf(instance: string): Health | undefined;
          closedPortOf(instance: string): string | undefined;
        }
      | undefined;
    readonly httpServers: { poolOf(instance: string): unknown };
  };
  readonly longWaitMsOf: (pool: string | undefined) => number;
  readonly view: () => ClusterView;
  readonly life: { hasJoined: boolean; isEnding: boolean };
  readonly tables: Pick<SharedTables, 'isCatchingUp' | 'isCopying' | 'isLongAbsent'>;
  readonly membership: {
    readonly peers: readonly string[];
    members(): readonly AnnouncedMember[];
    failedPeers(): string[];
  };
  readonly detours: {
    wayTo(peer: string): string | undefined;
    viaForHttp(peer: string): string | undefined;
    isSearching(peer: string): boolean;
    awaitSearch(peer: string, done: () => void): boolean;
    mayBeAlive(peer: string): boolean;
    hasEnded(peer: string): boolean;
    doubt(peer: string): void;
  };
  readonly upstreams: {
    isExpected(instance: string): boolean;
    unreachedSinceMs(instance: string): number | undefined;
    awaitsSip(instance: string): boolean;
    awaitsHttp(instance: string): boolean;
    probesHttp(instance: string): boolean;
    servesHttp(instance: string): boolean;
  };
}
