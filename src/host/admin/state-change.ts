import { isRecord } from '../../base/is-record.ts';
import { suggest } from '../../base/suggest.ts';
import type { ChangeFault } from '../../cluster/state/index.ts';
import { clusterLimits } from '../../cluster/state/limits.ts';
import type { PeerStatus } from './openapi/shapes.ts';
import { json, type Answer } from './route.ts';

/** The result of a change to the cluster state. */
export type ChangeOutcome =
  | {
      readonly ok: true;
      /**
       * Whether this peer saved the change to disk. The change is replicated to the other peers even if it was not
       * saved.
       */
      readonly stored: 'disk' | 'memory' | 'failed';
    }
  | { readonly ok: false; readonly fault: ChangeRejection };

/** A peer rejects changes while it is `joining`, because it may not have the latest state yet. */
export type ChangeRejection = ChangeFault | 'joining';

/** The version of this peer's replica of the cluster state. */
export type StateVersion = PeerStatus['clusterState'];

const faults: Readonly<Record<ChangeRejection, string>> = {
  'entries-full': `the cluster state is full: it has ${clusterLimits.entriesMax} entries, including removed ones; only existing entries can be changed`,
  'bytes-full': `the cluster state would exceed ${clusterLimits.stateBytesMax} bytes; use smaller rules`,
  'clock-full':
    'the version counter of the cluster state is exhausted; stop all peers and remove their state files',
  joining:
    'this peer is still joining and may not have the latest cluster state; use another peer, or retry when it has joined',
};

/** Builds the response to a change of the cluster state, with the additional JSON properties in `more`. */
export function changeAnswer(
  outcome: ChangeOutcome,
  version: StateVersion,
  more: Readonly<Record<string, unknown>> = {},
): Answer {
  if (!outcome.ok) {
    const status = outcome.fault === 'joining' ? 503 : 507;
    return json(status, { error: faults[outcome.fault] });
  }
  return json(200, { ...more, ...version, stored: outcome.stored });
}

/** Builds the 404 response for an instance name that is not among `known`. */
export function unknownInstance(name: string, known: readonly string[]): Answer {
  const near = suggest(name, known);
  const hint = near === undefined ? 'see "sailring instance list".' : `did you mean "${near}"?`;
  const create = 'If it has not joined yet, add --create (API: ?create=1)';
  return json(404, { error: `unknown instance "${name}"; ${hint} ${create}` });
}

/** Parses a request body. Returns undefined unless it is a JSON object. */
export function objectOf(body: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(body);
    return isRecord(value) ? { ...value } : undefined;
  } catch {
    return undefined;
  }
}
