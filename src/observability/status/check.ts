import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { Log } from '../../base/log.ts';
import type { AnnouncedMember } from '../../cluster/view/index.ts';
import type { ProbePort } from '../diagnostics/paths/ports.ts';
import type { SipEvents } from '../../proxy/sip-proxy/events.ts';
import type { LocalKnowledge, PeerReport } from './report.ts';
import type { Load, Reports } from './reports.ts';
import type { InstanceOverview, Overview, PeerOverview, Problem } from './shape.ts';
import type { Subject } from './state-log.ts';

/** A status check finds one kind of fault. Every process records for it, and the queried peer judges the reports. */
export interface Check {
  /** A check omits this if other code uses its recorder too. The core then builds that recorder. */
  record?(sources: Sources): Recorder;
  /** Marks the failed calls that this fault has caused, before the instances are blamed for them. */
  explain?(reports: Reports): void;
  /** @param earlier the problems of the checks that precede this one in the list */
  judge(evidence: Evidence, earlier: readonly Problem[]): Verdict;
}

/** The parts of its own process that a recorder can read. */
export interface Sources {
  readonly self: string;
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly log: Log<'warn'>;
  readonly members: () => readonly AnnouncedMember[];
  /** Returns undefined without `sip.floating`. */
  readonly floating: () => { presence(): readonly FloatingPresence[] } | undefined;
  readonly probe: ProbePort;
  /** Returns the number of gossip packets from other hosts, or undefined if gossip has no real network. */
  readonly packets: () => number | undefined;
  /** The probe interval of gossip itself. */
  readonly gossipIntervalMs: number;
}

/** A floating address, and whether this host has it. */
export interface FloatingPresence {
  readonly address: string;
  readonly isHeld: boolean;
  /** Whether the address belongs to an inner sprayer, so that every host should have it. */
  readonly isSprayed?: true;
}

/** Collects data in one process. `core/monitor.ts` calls its methods. */
export interface Recorder {
  readonly observers?: readonly Partial<SipEvents>[];
  readonly states?: FeatureStates;
  /** Runs every `overviewLimits.tickMs`. */
  tick?(nowMs: number): void;
  /** Runs before each tick and each report, once the peer has joined the cluster. */
  watch?(nowMs: number): void;
  /** Runs every `overviewLimits.sampleMs`. */
  sample?(nowMs: number): void;
  /** @param forMs returns the time for which one of the {@link states} has lasted */
  report?(nowMs: number, forMs: StateAge): Partial<PeerReport>;
}

/** The state of each gateway, engine or the like. The overview shows each change as an event. */
export interface FeatureStates {
  readonly subject: Subject;
  readonly byName: ReadonlyMap<string, string>;
}

export type StateAge = (subject: Subject, name: string) => number | undefined;

export interface Evidence {
  readonly known: LocalKnowledge;
  readonly reports: Reports;
  readonly peers: readonly JudgedPeer[];
  readonly instances: readonly JudgedInstance[];
  readonly total: Load;
}

/** A peer with all of its worker processes. */
export interface JudgedPeer {
  /** The first running process, or the last known state of the first process. */
  readonly member: AnnouncedMember;
  readonly reports: readonly PeerReport[];
  readonly row: PeerOverview;
  readonly problems: readonly Problem[];
}

export interface JudgedInstance {
  readonly row: InstanceOverview;
  readonly load: Load;
  readonly problems: readonly Problem[];
}

type Section = 'pools' | 'trunks' | 'engines' | 'settings' | 'floating' | 'paths';

/** A check's part of the overview. Any check may add problems and notes, but each section comes from only one. */
export type Verdict = Partial<Pick<Overview, 'problems' | 'notes' | Section>>;
