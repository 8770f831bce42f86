import type { TrunkDirection } from '../../../cluster/calls/trunk-legs.ts';
import type { TrunkUsage } from '../../../proxy/sip-proxy/trunks/limits/settings.ts';
import type { TrunkStatus } from '../../../proxy/sip-proxy/trunks/trunk-monitor.ts';
import type { GatewayHealth } from '../../../proxy/sip-proxy/trunks/trunks.ts';
import type { Check, Evidence, Verdict } from '../check.ts';
import type { Problem, TrunkOverview } from '../shape.ts';
import { byName, conditionOf, findingText, namesText, type Finding } from '../words.ts';
import { judgePaths } from './paths.ts';

declare module '../report.ts' {
  interface PeerReport {
    readonly trunks: readonly TrunkReport[];
  }
}

export const trunkCheck: Check = { judge: judgeTrunks };

export interface TrunkReport {
  readonly name: string;
  readonly inPerSecond: number;
  readonly outPerSecond: number;
  /** The rejections are those of the window. */
  readonly incoming?: TrunkUsage | undefined;
  readonly outgoing?: TrunkUsage | undefined;
  readonly registration?: TrunkStatus['registration'];
  readonly border?: TrunkStatus['border'];
  readonly loginFailure?: TrunkStatus['loginFailure'];
  /** The DNS names in `sources` for which no address is known. */
  readonly unresolvedSources?: readonly string[] | undefined;
  /** The counts are those since the process has started. */
  readonly numbers?: TrunkStatus['numbers'];
  readonly gateways: readonly (GatewayHealth & { readonly forMs?: number | undefined })[];
}

type Gateway = TrunkOverview['gateways'][number];
type Reported = TrunkReport & { readonly peer: string };

/** Combines the probe results of all peers. A gateway is down only if no peer gets a response from it. */
function judgeTrunks({ peers }: Evidence, earlier: readonly Problem[]): Verdict {
  const all = peers.flatMap(({ row, reports }) =>
    reports.flatMap(({ trunks }) => trunks.map((trunk) => ({ ...trunk, peer: row.name }))),
  );
  const usualAdvice = earlier.some(({ kind }) => kind === 'link') ? linkAdvice : carrierAdvice;
  const judged = [...Map.groupBy(all, ({ name }) => name)]
    .sort(([one], [other]) => byName(one, other))
    .map(([name, reported]) => judgeTrunk(name, reported));
  const problems = judged.flatMap(({ row, advice = usualAdvice }): Problem[] => {
    const { severity, name: subject } = row;
    const text = findingText(`trunk ${subject}`, row);
    return severity === 'ok' ? [] : [{ severity, kind: 'trunk', subject, text, advice }];
  });
  // A carrier's responses may arrive at any peer, and a peer that gossip has declared dead cannot relay them.
  const isCutOff =
    judgePaths(peers).isSipBlocked ||
    earlier.some(({ kind, severity }) => kind === 'gossip' && severity === 'critical');
  return { trunks: judged.map(({ row }) => row), problems: isCutOff ? [] : problems };
}

const carrierAdvice =
  'Check the carrier and its DNS records, and that it allows the addresses of all peers.';
const linkAdvice =
  "Repair the links between the peers first, because the carrier's responses can arrive at another peer. If that does not help, check the carrier, and that it allows the addresses of all peers.";
const accountAdvice =
  "Compare the trunk's credentials, register.user and domain with your account at the carrier, and reload.";

/** Returns no advice for failed probes, because that advice depends on the links between the peers. */
function judgeTrunk(
  name: string,
  reported: readonly Reported[],
): { row: TrunkOverview; advice: string | undefined } {
  const gateways = gatewaysOf(reported);
  const registration = registrationOf(reported);
  const ofGateways = trunkFinding(gateways, reported);
  const other = accountFinding(registration, reported) ?? sourceFinding(reported);
  const finding = ofGateways.severity === 'critical' ? ofGateways : (other ?? ofGateways);
  const border = reported.find((it) => it.border !== undefined)?.border;
  const row = {
    name,
    ...conditionOf(finding),
    requestsInPerSecond: reported.reduce((sum, { inPerSecond }) => sum + inPerSecond, 0),
    requestsOutPerSecond: reported.reduce((sum, { outPerSecond }) => sum + outPerSecond, 0),
    gateways,
    ...usageOf(reported, 'incoming'),
    ...usageOf(reported, 'outgoing'),
    ...(registration && { registration }),
    ...numbersOf(reported),
    ...(border !== undefined && { border }),
  };
  return { row, advice: finding.advice };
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
  const warning = { state: 'degraded', severity: 'warning', advice: accountAdvice } as const;
  if (registration?.cause !== undefined) {
    const { cause, leftMs, state } = registration;
    // The cause stays set during the next attempt, which lasts long only if the carrier is silent.
    const advice = state === 'rejected' ? accountAdvice : carrierAdvice;
    return leftMs > 0
      ? { ...warning, advice, cause: `the registration cannot be refreshed (${cause})` }
      : { state: 'down', severity: 'critical', advice, cause: `not registered (${cause})` };
  }
  const failure = reported.find(({ loginFailure }) => loginFailure !== undefined)?.loginFailure;
  if (failure === undefined) return undefined;
  return failure === 'rejected'
    ? { ...warning, cause: 'the carrier rejects the credentials' }
    : { ...warning, cause: "the carrier's challenge is not supported" };
}

/** A name that keeps its known addresses while DNS fails is no problem, because its calls are still recognised. */
function sourceFinding(reported: readonly Reported[]): Finding<TrunkOverview['state']> | undefined {
  const names = reported.flatMap(({ unresolvedSources = [] }) => unresolvedSources);
  if (names.length === 0) return undefined;
  const cause = `no address in DNS for source ${namesText(names)}`;
  const advice =
    "The trunk's calls are not recognised. Check the name in sources, and sip.dns.servers.";
  return { state: 'degraded', severity: 'warning', cause, advice };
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
  const advice = first.address === undefined ? carrierAdvice : undefined;
  return gateways.every(({ state }) => state === 'down')
    ? { state: 'down', severity: 'critical', cause, forMs, advice }
    : { state: 'degraded', severity: 'warning', cause, forMs, advice };
}
