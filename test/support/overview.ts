import type {
  InstanceOverview,
  Overview,
  PeerOverview,
} from '../../src/observability/status/shape.ts';

const atUnixMs = Date.UTC(2026, 0, 1, 12);
const traffic = { calls: 7, connections: 2, requestsPerSecond: 12, errorRatio: 0, responseMs: 8 };

export function instanceWith(changes: Partial<InstanceOverview>): InstanceOverview {
  return {
    ...{ name: 'peer-1', pool: 'default', state: 'up', severity: 'ok' },
    ...{ servers: ['192.0.2.1:5080'], weight: 1, share: 0.5, ...traffic },
    ...changes,
  };
}

export function peerWith(changes: Partial<PeerOverview>): PeerOverview {
  return {
    ...{ name: 'peer-1', state: 'up', severity: 'ok', version: '0.3.0', uptimeMs: 7_200_000 },
    ...{ processes: 1, address: '192.0.2.1:7947', isReporting: true, linksUp: 1, linksDown: [] },
    ...changes,
  };
}

/** Returns the overview of a healthy cluster of two peers, with the given members replaced. */
export function overviewWith(changes: Partial<Overview> = {}): Overview {
  const points = [20_000, 10_000, 0].map((agoMs) => ({
    ...{ atUnixMs: atUnixMs - agoMs, calls: 14, requestsPerSecond: 24 },
    ...{ errorsPerSecond: 6, responseMs: agoMs === 0 ? null : 8 },
  }));
  return {
    ...{ cluster: 'site', peer: 'peer-1', atUnixMs, windowMs: 10_000, totals: traffic },
    ...{ severity: 'ok', summary: '2 of 2 instances up', problems: [], pools: [], trunks: [] },
    instances: [instanceWith({}), instanceWith({ name: 'peer-2' })],
    peers: [peerWith({}), peerWith({ name: 'peer-2' })],
    settings: { differingKeys: [], notCompared: [] },
    history: { stepMs: 10_000, points },
    events: [],
    ...changes,
  };
}
