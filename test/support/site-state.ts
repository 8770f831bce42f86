import type { ApiBody } from '../../src/host/admin/index.ts';
import type { NamespaceSite, SiteProcess } from './namespace-site.ts';

/*
 * Waits for a site to recover from a fault. `/readyz` cannot show this, because a peer stays ready while its own server
 * is down.
 */

interface PeerSite {
  readonly site: NamespaceSite;
  /** The peer of each host. */
  readonly peers: ReadonlyMap<number, SiteProcess>;
}

/** Waits until the overview of every peer has such a summary. */
export async function hasSummary({ site, peers }: PeerSite, pattern: RegExp): Promise<void> {
  for (const host of peers.keys())
    await site.until(`the summary of host ${host} matches ${String(pattern)}`, async () => {
      const overview = JSON.parse((await site.admin(host, '/overview')) ?? '{}') as {
        summary?: string;
      };
      return overview.summary !== undefined && pattern.test(overview.summary);
    });
}

/**
 * Waits until all instances are up, and every peer routes to them. The overview queries each instance's own peer, so it
 * can show a recovery before gossip has carried it to the others.
 */
export async function isComplete({ site, peers }: PeerSite): Promise<void> {
  await hasSummary({ site, peers }, /^(\d) of \1 instances up/);
  for (const host of peers.keys())
    await site.until(`host ${host} routes to all instances`, async () => {
      const text = await site.admin(host, '/instances');
      if (text === undefined) return false;
      const { instances } = JSON.parse(text) as ApiBody<'Instances'>;
      return instances.every(
        ({ state, status, health }) =>
          state !== 'suspect' && status !== 'draining' && health === undefined,
      );
    });
}

/** The start of a program can starve the peers of a busy machine, which then reject new calls for a while. */
export async function isCalm({ site, peers }: PeerSite): Promise<void> {
  const isOverloaded = (peer: SiteProcess): boolean =>
    peer
      .output()
      .match(/(?<=this peer is )(?:no longer )?overloaded/g)
      ?.at(-1) === 'overloaded';
  await site.until('no peer is overloaded', () => ![...peers.values()].some(isOverloaded));
}
