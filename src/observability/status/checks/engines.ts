import type { EngineStatus } from '../../../proxy/media/engines.ts';
import type { JudgedPeer, Check, Evidence, Verdict } from '../check.ts';
import type { EngineOverview, Problem } from '../shape.ts';
import { byName, conditionOf, findingText, namesText, type Finding } from '../words.ts';

declare module '../report.ts' {
  interface PeerReport {
    /** Omitted without `media`. */
    readonly media?: { readonly engines: readonly EngineReport[] };
  }
}

const engineLimits = {
  /** A media engine with fewer free ports on an interface is a problem. An audio call takes two on each side. */
  freeMediaPortsMin: 100,
} as const;

export const engineCheck: Check = { judge: judgeEngines };

export type EngineReport = EngineStatus & { readonly forMs?: number | undefined };

type Reported = EngineReport & { readonly peer: string };

const downAdvice =
  'Check that rtpengine runs, that its listen-ng address is the one in media.engines, and that the firewall admits all peers.';

const rejectingAdvice =
  'Check max-sessions, the port range, and that the host has each address under "interface" in rtpengine.conf. Behind one-to-one NAT, write NAME/LOCAL!PUBLIC.';

/** Combines the health checks of all peers. A media engine is down only if no peer gets a call through it. */
export function judgeEngines({ peers }: Pick<Evidence, 'peers'>): Verdict {
  const all = peers.flatMap(({ row, reports }) =>
    reports.flatMap(({ media }) => media?.engines ?? []).map((it) => ({ ...it, peer: row.name })),
  );
  const silent = peers
    .filter(({ row }) => row.processes > 0 && !row.isReporting)
    .map(({ row }) => row.name);
  const problems = clusterProblems(peers);
  const rows = [...Map.groupBy(all, ({ name }) => name)]
    .sort(([one], [other]) => byName(one, other))
    .map(([name, reported]) => {
      const counted = reported.find(({ calls }) => calls !== undefined) ?? reported[0]!;
      const { address, weight, calls = null, freePorts = null } = counted;
      const using = reported.filter(({ isDraining }) => !isDraining);
      const finding =
        using.length === 0
          ? drainFinding(reported)
          : (healthFinding(reported) ?? setUpFinding(counted, reported));
      const { advice } = finding;
      const text = findingText(`media engine ${name}`, finding);
      if (advice !== undefined)
        problems.push({ severity: 'warning', kind: 'media', subject: name, text, advice });
      const usedBy = [...new Set([...using.map(({ peer }) => peer), ...silent])];
      return { name, address, weight, ...conditionOf(finding), calls, freePorts, usedBy };
    });
  return { engines: rows, problems };
}

/** An operator drains an engine in order to stop it, so its health is no problem. */
function drainFinding(reported: readonly Reported[]): Finding<'draining'> {
  const isDown = reported.every(({ state }) => state === 'down');
  return { state: 'draining', severity: 'ok', cause: isDown ? reported[0]!.cause : undefined };
}

function healthFinding(
  reported: readonly Reported[],
): Finding<EngineOverview['state']> | undefined {
  const failing = reported.filter(({ state }) => state === 'down');
  const isUp = reported.some(({ state }) => state === 'up');
  if (failing[0] === undefined) return isUp ? undefined : { state: 'unknown', severity: 'ok' };
  const { address, cause = 'no reply', forMs, isRejecting = false } = failing[0];
  const where = isUp ? `, but only from ${namesText(failing.map(({ peer }) => peer))}` : '';
  const state = isUp ? 'degraded' : 'down';
  return {
    state,
    severity: 'warning',
    cause: isRejecting ? `it rejects calls (${cause})` : `${cause} at ${address}${where}`,
    forMs,
    advice: isRejecting ? rejectingAdvice : downAdvice,
  };
}

function setUpFinding(
  { missingInterfaces, freePorts = Infinity }: Reported,
  all: readonly Reported[],
): Finding<EngineOverview['state']> {
  const warning = { state: 'degraded', severity: 'warning' } as const;
  const cutOff = all.filter(({ losesFragments }) => losesFragments).map(({ peer }) => peer);
  if (cutOff.length > 0) {
    const advice =
      'Ordinary calls work, but large SDPs fail and call records lack the audio quality. Let IP fragments pass between the peers and the engine.';
    return { ...warning, cause: `its large replies do not reach ${namesText(cutOff)}`, advice };
  }
  if (missingInterfaces !== undefined) {
    const advice =
      'Its calls may have no audio. Use the same names in the configuration and under "interface" in rtpengine.conf.';
    return {
      ...warning,
      cause: `it has no interface named ${missingInterfaces.join(' or ')}`,
      advice,
    };
  }
  if (freePorts >= engineLimits.freeMediaPortsMin) return { state: 'up', severity: 'ok' };
  const advice = 'Widen the range from port-min to port-max in rtpengine.conf, or add an engine.';
  return { ...warning, cause: `only ${freePorts} ports are free`, advice };
}

function clusterProblems(peers: readonly JudgedPeer[]): Problem[] {
  const ofCluster = { kind: 'media', subject: '' } as const;
  const without = peers.filter(({ reports }) => reports.some(({ media }) => media === undefined));
  if (without.length > 0 && peers.some(({ reports }) => reports.some(({ media }) => media))) {
    const text = `new calls at ${namesText(without.map(({ row }) => row.name))} are not anchored: only other peers have media engines`;
    const advice = 'Give all peers the same "media" section, and reload them.';
    return [{ ...ofCluster, severity: 'warning', text, advice }];
  }
  const stranded = peers.filter(({ reports }) =>
    reports.some(({ media }) => media?.engines.every((it) => it.isDraining || it.state === 'down')),
  );
  if (stranded.length === 0) return [];
  const text = `no media engine is usable: new calls at ${namesText(stranded.map(({ row }) => row.name))} are rejected`;
  const advice =
    'All engines are down or draining. Start rtpengine, or run "sailring engine enable NAME".';
  return [{ ...ofCluster, severity: 'critical', text, advice }];
}
