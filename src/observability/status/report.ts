import type { InstanceOverview, Note } from './shape.ts';
import type { Unavailability } from '../../base/health.ts';
import type { Server } from '../../base/server.ts';
import type { ListedCall } from '../../cluster/calls/dialogs.ts';
import type { UnconfirmedCalls } from '../../cluster/calls/instance-audit.ts';
import { PeerRequest } from '../../cluster/messages/index.ts';
import type { AnnouncedMember, ClusterView } from '../../cluster/view/index.ts';
import { overviewLimits } from './limits.ts';
import type { Notice } from './notice.ts';
import type { OwnErrors, RequestKind, TallyRow } from './tally.ts';

/*
 * No peer sees the whole cluster's traffic: each one counts the requests that enter there, and checks the servers that
 * it delivers to. Each process therefore keeps a short record of its own counters (`traffic-log.ts`) and of state
 * changes (`state-log.ts`), on a timer and outside the path of messages. The peer that an operator asks collects a
 * report from every process and combines them (`compose.ts`). Only the rows of the history are sent unasked.
 */

/** The requests to one instance within the window. `earlier-calls` covers `overviewLimits.longWindowMs` instead. */
export type TrafficRow = readonly [
  instance: string,
  kind: RequestKind | 'earlier-calls',
  row: TallyRow,
  own: OwnErrors,
];

/**
 * One interval of a process's history. `step` is the Unix time of its start, in units of `historyStepMs`. `calls` and
 * `processes` are a {@link CallCount}. The previous release omits `processes`.
 */
export type HistoryRow = readonly [
  step: number,
  calls: number,
  requests: number,
  errors: number,
  timed: number,
  totalMs: number,
  processes?: number,
];

/** One process's part of the cluster's calls at the last moment of an interval. */
export interface CallCount {
  readonly calls: number;
  /** The number of processes among which this one sees the calls divided, or 0 if it cannot count its part. */
  readonly processes: number;
}

/** One interval of any process's history; see `shared-history.ts`. */
export type CopiedRow = readonly [process: string, row: HistoryRow];

export interface RecordedEvent {
  readonly atUnixMs: number;
  readonly kind: 'join' | 'leave' | 'failure' | 'recovery' | 'drain' | 'rules';
  readonly severity: 'ok' | 'warning' | 'critical';
  readonly subject: string;
  readonly text: string;
}

export type TrafficState = 'normal' | 'slow' | 'failing';

/** A change in the state of an instance, as one process judges it from the requests that enter there. */
export type TrafficChange = readonly [atUnixMs: number, instance: string, state: TrafficState];

export interface BrokenLink {
  readonly to: string;
  /** The `host:port` to which the connection fails. */
  readonly address: string;
  readonly cause: string;
  readonly forMs: number;
}

/** What one keeper has in the shard of an instance; see `cluster/tables/`. */
export interface ShardReport {
  readonly instance: string;
  /** The position of the process among the keepers, from 0. */
  readonly rank: number;
  readonly isOwner: boolean;
  readonly isCaughtUp: boolean;
  /** Whether the shard has all calls that have passed the cluster; see `calls/server-history.ts`. */
  readonly isComplete: boolean;
  readonly calls: number;
  readonly registrations: number;
  /** Only the owner lists calls, and only while the instance is draining or disabled. */
  readonly oldestCalls: readonly ListedCall[];
  /** Only the owner reports these. */
  readonly unconfirmed?: readonly UnconfirmedCalls[] | undefined;
}

/** The latest health probe of a server that has ended. */
export interface ProbeReport {
  readonly instance: string;
  readonly protocol: 'sip' | 'http';
  /** 0 if there was no response. */
  readonly status: number;
  readonly ageMs: number;
  /** The time since a SIP probe last got a 2xx; omitted if this process has seen none. */
  readonly acceptedAgeMs?: number;
}

/** The traffic and the findings of one process. The files in `checks/` declare further members for their own rows. */
export interface PeerReport {
  readonly version: string;
  readonly uptimeMs: number;
  /** The addresses of the local instance's servers; omitted if the peer has no application. */
  readonly application?: { readonly sip?: string | undefined; readonly http?: string | undefined };
  /** Set at a peer without an application that drains, so that it fails its sprayer's health check. */
  readonly isOutOfRotation?: true;
  /** The time that `traffic` covers. It is shorter than the window just after a start. */
  readonly spanMs: number;
  readonly traffic: readonly TrafficRow[];
  /** The same for the calls that servers have sent to each trunk. */
  readonly trunkTraffic: readonly TrafficRow[];
  /** The time for which the requests to an instance have been failing or slow. */
  readonly failingForMs: readonly (readonly [instance: string, ms: number])[];
  readonly slowForMs: readonly (readonly [instance: string, ms: number])[];
  /** The calls that this process counts. No call is counted by two processes. */
  readonly calls: readonly (readonly [instance: string, calls: number])[];
  readonly connections: readonly (readonly [instance: string, connections: number])[];
  /** The shards that this process keeps. */
  readonly shards: readonly ShardReport[];
  /** The instances for which this process has entries that no keeper has acknowledged. */
  readonly unacknowledged: readonly string[];
  /** The servers that fail the checks of this process. */
  readonly unavailable: readonly (readonly [instance: string, Unavailability])[];
  /** The instances for which overload control is holding requests back. */
  readonly throttled: readonly string[];
  readonly probes?: readonly ProbeReport[];
  /** The first error in the configuration or rule file on disk, if the peer could not start with them. */
  readonly fileError?: string;
  readonly linksUp: readonly string[];
  readonly linksDown: readonly BrokenLink[];
  /** The peers that this process can reach, but that have been unable to open a link to it. */
  readonly missingInbound: readonly (readonly [peer: string, forMs: number])[];
  /** The problems that the other members of the report do not express, such as an expiring certificate. */
  readonly findings: readonly Notice[];
  readonly history?: readonly HistoryRow[];
  readonly copiedHistory?: readonly CopiedRow[];
  readonly events?: readonly RecordedEvent[];
  /** The latest changes, the oldest first. They are sent with the history. */
  readonly trafficChanges?: readonly TrafficChange[];
}

export interface ReportQuery {
  readonly hasHistory: boolean;
  readonly hasEvents: boolean;
}

export const reportRequest = new PeerRequest<ReportQuery, PeerReport>(
  'POST',
  '/report',
  overviewLimits.reportBytesMax,
);

/** The facts about the cluster that a peer has without asking another one. */
export interface LocalKnowledge {
  readonly self: string;
  readonly cluster: string;
  readonly unixMs: number;
  readonly view: ClusterView;
  /** All members that gossip knows, including dead ones. */
  readonly members: readonly AnnouncedMember[];
  readonly servers: readonly Server[];
  featureNotes(): Note[];
  /** Returns the status that an operator has set for an instance. */
  overrideOf(instance: string): InstanceOverview['override'];
  /** Whether a reload has removed the address of a member from `gossip.seeds`. */
  isRetired(member: AnnouncedMember): boolean;
  /** Returns the time since the last state change, or undefined if this peer has seen none. */
  forMs(kind: 'peer' | 'instance', name: string): number | undefined;
}
