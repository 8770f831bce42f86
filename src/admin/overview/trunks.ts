import type { TrunkDirection } from '../../calls/trunk-legs.ts';
import type { TrunkReport } from '../../diagnostics/overview/report.ts';
import type { JudgedPeer } from './peers.ts';
import type { Problem, TrunkOverview } from './shape.ts';
import { byName, conditionOf, findingText, namesText, type Finding } from './words.ts';

type Gateway = TrunkOverview['gateways'][number];
type Reported = TrunkReport & { readonly peer: string };

/** Combines the probe results of all peers. A gateway is down only if no peer gets a response from it. */
export function judgeTrunks(peers: readonly JudgedPeer[]): {
  readonly rows: TrunkOverview[];
  readonly problems: Problem[];
} {
  const all = peers.flatMap(({ row, reports }) =>
    reports.flatMap(({ trunks }) => trunks.map((trunk) => ({ ...trunk, peer: row.name }))),
  );
  const withAccountProblem = new Set<string>();
  const rows = [...Map.groupBy(all, ({ name }) => name)]
    .sort(([one], [other]) => byName(one, other))
    .map(([name, reported]): TrunkOverview => {
      const gateways = gatewaysOf(reported);
      const registration = registrationOf(reported);
      const ofAccount = accountFinding(registration, reported);
      const ofGateways = trunkFinding(gateways, reported);
      const isAccountWorse = ofAccount !== undefined && ofGateways.severity !== 'critical';
      if (isAccountWorse && registration?.state !== 'unreachable') withAccountProblem.add(name);
      return {
        name,
        ...conditionOf(isAccountWorse ? ofAccount : ofGateways),
        ...(registration && { registration }),
        ...numbersOf(reported),
        requestsInPerSecond: reported.reduce((sum, { inPerSecond }) => sum + inPerSecond, 0),
        requestsOutPerSecond: reported.reduce((sum, { outPerSecond }) => sum + outPerSecond, 0),
        gateways,
        ...usageOf(reported, 'incoming'),
        ...usageOf(reported, 'outgoing'),
      };
    });
  const problems = rows.flatMap((row): Problem[] => {
    const { severity, name: subject } = row;
    const text = findingText(`trunk ${subject}`, row);
    const advice = withAccountProblem.has(subject)
      ? "Compare the trunk's credentials, register.user and domain with your account at the carrier, and reload."
      : 'Check the carrier and its DNS records, and that it allows the addresses of all peers.';
    return severity === 'ok' ? [] : [{ severity, kind: 'trunk', subject, text, advice }];
  });
  return { rows, problems };
}

/**
 * Every process reports the calls of the whole cluster, but only its own rejections. The median of the calls ignores a
 * process that has just started or is cut off.
 */
function usageOf(
  reported: readonly Reported[],
  direction: TrunkDirection,
): Pick<TrunkOverview, TrunkDirection> {
  const all = reported.flatMap((trunk) => trunk[direction] ?? []);
  const median = all.toSorted((one, other) => one.calls - other.calls)[all.length >> 1];
  if (median === undefined) return {};
  const sum = (limit: keyof typeof median.rejected): number =>
    all.reduce((total, { rejected }) => total + rejected[limit], 0);
  const rejected = { callsMax: sum('callsMax'), callsPerSecond: sum('callsPerSecond') };
  return { [direction]: { ...median, rejected } };
}

/** All processes share the registration. One that has just started, or is cut off, may not know it yet. */
function registrationOf(reported: readonly Reported[]): TrunkOverview['registration'] {
  const all = reported.flatMap(({ registration }) => registration ?? []);
  const known = all.filter(({ state }) => state !== 'waiting');
  return known.toSorted((one, other) => other.leftMs - one.leftMs)[0] ?? all[0];
}

function numbersOf(reported: readonly Reported[]): Pick<TrunkOverview, 'numbers'> {
  const all = reported.flatMap(({ numbers }) => numbers ?? []);
  const sum = (direction: 'in' | 'out'): number =>
    all.reduce((total, it) => total + it[direction], 0);
  return all[0] === undefined ? {} : { numbers: { ...all[0], in: sum('in'), out: sum('out') } };
}

/** Without a registration the carrier delivers no calls, although its gateways answer the probes. */
function accountFinding(
  registration: TrunkOverview['registration'],
  reported: readonly Reported[],
): Finding<TrunkOverview['state']> | undefined {
  if (registration?.cause !== undefined) {
    const { cause, leftMs } = registration;
    return leftMs > 0
      ? {
          state: 'degraded',
          severity: 'warning',
          cause: `the registration cannot be refreshed (${cause})`,
        }
      : { state: 'down', severity: 'critical', cause: `not registered (${cause})` };
  }
  const failure = reported.find(({ loginFailure }) => loginFailure !== undefined)?.loginFailure;
  if (failure === undefined) return undefined;
  const cause =
    failure === 'rejected'
      ? 'the carrier rejects the credentials'
      : "the carrier's challenge is not supported";
  return { state: 'degraded', severity: 'warning', cause };
}

function gatewaysOf(reported: readonly Reported[]): Gateway[] {
  const all = reported.flatMap(({ peer, gateways }) => gateways.map((it) => ({ ...it, peer })));
  const probed = new Set(all.filter(({ state }) => state !== 'unknown').map((it) => it.gateway));
  const shown = all.filter(({ gateway, state }) => state !== 'unknown' || !probed.has(gateway));
  const alike = Map.groupBy(shown, ({ gateway, address = '' }) => `${gateway} ${address}`);
  return [...alike.values()].map((results) => {
    const { gateway, address, state } = results.find((it) => it.state === 'up') ?? results[0]!;
    const downAt = results.filter((it) => it.state === 'down').map(({ peer }) => peer);
    return { gateway, ...(address && { address }), state, downAt: [...new Set(downAt)] };
  });
}

function trunkFinding(
  gateways: readonly Gateway[],
  reported: readonly Reported[],
): Finding<TrunkOverview['state']> {
  const failing = gateways.filter(({ downAt }) => downAt.length > 0);
  const [first] = failing;
  if (first === undefined)
    return {
      state: gateways.some(({ state }) => state === 'up') ? 'up' : 'unknown',
      severity: 'ok',
    };
  const durations = reported
    .flatMap((trunk) => trunk.gateways)
    .flatMap(({ state, forMs }) => (state === 'down' ? (forMs ?? []) : []));
  const forMs = durations.length === 0 ? undefined : Math.min(...durations);
  const names = namesText(failing.map(({ gateway, address }) => address ?? gateway));
  const how = first.address === undefined ? 'no address in DNS for' : 'OPTIONS probes fail at';
  const where = first.state === 'up' ? `, but only from ${namesText(first.downAt)}` : '';
  const cause = `${how} gateway ${names}${where}`;
  return gateways.every(({ state }) => state === 'down')
    ? { state: 'down', severity: 'critical', cause, forMs }
    : { state: 'degraded', severity: 'warning', cause, forMs };
}
