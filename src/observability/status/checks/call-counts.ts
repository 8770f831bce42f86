import { livingPeers } from '../../../cluster/view/index.ts';
import type { Check } from '../check.ts';
import type { LocalKnowledge, ShardReport } from '../report.ts';
import type { Reports } from '../reports.ts';
import type { InstanceOverview, Overview, Problem } from '../shape.ts';
import { namesText } from '../words.ts';

export const unconfirmedCallCheck: Check = {
  judge: ({ known, reports }) => ({ problems: unconfirmedProblems(known, reports) }),
};

type Uncertainty = NonNullable<InstanceOverview['uncertainty']>;

const waitAdvice =
  'This normally passes within seconds. If it does not, run "sailring status" and repair the peers and links that it names.';

/** Returns the report of a shard's owner. While a link is down two keepers may claim that role, and the first counts. */
export function ownerOf(instance: string, reports: Reports): ShardReport | undefined {
  const owners = [...reports.of(instance).shards.values()].filter(({ isOwner }) => isOwner);
  return owners.sort((one, other) => one.rank - other.rank)[0];
}

/** Returns the living processes that have not reported. */
export function silentPeersOf({ members }: LocalKnowledge, { byProcess }: Reports): string[] {
  const names = livingPeers(members).map(({ name }) => name);
  return names.filter((name) => !byProcess.has(name));
}

/**
 * Returns the reason why an instance may have more calls than its owner reports, or undefined if the count is complete.
 * The reasons that pass come first, because any of them can also make a shard look incomplete for a while.
 */
export function uncertaintyOf(
  instance: string,
  reports: Reports,
  silentPeers: readonly string[],
): Uncertainty | undefined {
  const cause = passingCause(instance, reports, silentPeers);
  if (cause !== undefined) return { cause, advice: waitAdvice, isLasting: false };
  if (ownerOf(instance, reports)?.isComplete === true) return undefined;
  return {
    cause: 'all peers that tracked its calls may have stopped at the same time',
    advice:
      'Check on the server itself that it has no calls before you stop it. The count is complete again once the server has restarted, or after 25 hours.',
    isLasting: true,
  };
}

function passingCause(
  instance: string,
  reports: Reports,
  silentPeers: readonly string[],
): string | undefined {
  const { shards, unacknowledgedAt } = reports.of(instance);
  const owner = ownerOf(instance, reports);
  if (silentPeers.length > 0) return `there is no report from ${namesText(silentPeers)}`;
  if (owner === undefined) return 'no peer reports its calls';
  if (unacknowledgedAt.length > 0)
    return `changes to its calls have not arrived from ${namesText(unacknowledgedAt)}`;
  if (!owner.isCaughtUp) return 'the peers have just changed and are still exchanging its calls';
  // Under traffic the keepers always differ a little. That matters only when the owner has no call left.
  const knowsMore = ({ calls, isComplete, isCaughtUp }: ShardReport): boolean =>
    (owner.calls === 0 && calls > 0) || (!owner.isComplete && (isComplete || !isCaughtUp));
  const ahead = [...shards].filter(([, shard]) => knowsMore(shard)).map(([peer]) => peer);
  return ahead.length === 0
    ? undefined
    : `changes to its calls have not arrived from ${namesText(ahead)}`;
}

/** Warns of calls that may have ended without a BYE. They keep counting, because a long call looks the same. */
function unconfirmedProblems({ view }: LocalKnowledge, reports: Reports): Problem[] {
  return [...view.instances.values()].flatMap(({ name, status }) =>
    (ownerOf(name, reports)?.unconfirmed ?? []).map(([trunk, calls]): Problem => {
      const ofInstance =
        status === 'ready' ? `${name} has reached callsMax` : `the drain of ${name} is waiting`;
      const situation = trunk === '' ? ofInstance : `trunk ${trunk} has reached callsMax`;
      const place = trunk === '' ? '' : ` at ${name}`;
      return {
        severity: 'warning',
        kind: 'limit',
        subject: trunk || name,
        text: `${situation}, and nothing has confirmed ${calls} of its calls${place} for an hour`,
        advice: `Compare "sailring calls --instance ${name}" with the server, and remove each call that has ended with "sailring calls forget --call-id ID". To prevent this, enable session timers on the server, or set health.probeCalls to true if it is Asterisk or FreeSWITCH.`,
      };
    }),
  );
}

/** Returns a function that lists the calls of each instance for `GET /instances`, so that it agrees with the overview. */
export function callsSource(
  overview: () => Promise<Overview>,
): () => Promise<(instance: string) => number | undefined> {
  return async () => {
    const counts = new Map((await overview()).instances.map(({ name, calls }) => [name, calls]));
    return (instance) => counts.get(instance) ?? undefined;
  };
}
