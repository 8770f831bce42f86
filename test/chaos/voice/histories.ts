import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import type { ClusterOptions } from '../../../src/testing/interface.ts';
import type { ModuleCluster } from '../../../src/testing/module-cluster.ts';
import { seededRandom } from '../../../src/testing/seeded-random.ts';

type Inject = (cluster: ModuleCluster, peer: string, durationMs: number) => unknown;

/** Each function returns or resolves when its fault is over. */
const faults = {
  kill(cluster, peer) {
    cluster.kill(peer);
  },
  leave(cluster, peer) {
    cluster.leave(peer);
  },
  drain(cluster, peer) {
    cluster.drain(peer);
  },
  async pause(cluster, peer, durationMs) {
    if (!cluster.simulation.peer(peer).isStill) cluster.standStill(peer, durationMs);
    await cluster.run(durationMs);
  },
  async restart(cluster, peer, durationMs) {
    cluster.kill(peer);
    await cluster.run(durationMs);
    await cluster.start(peer);
  },
  async deployment(cluster, peer, durationMs) {
    cluster.drain(peer);
    await cluster.run(2_000 + durationMs / 4);
    if (!cluster.instances.includes(peer)) return;
    cluster.leave(peer);
    await cluster.run(500);
    await cluster.start(peer);
  },
  async partition(cluster, peer, durationMs) {
    cluster.partition([peer]);
    await cluster.run(durationMs);
    cluster.heal();
  },
  async database(cluster, _peer, durationMs) {
    cluster.stopDatabase();
    await cluster.run(durationMs);
    cluster.startDatabase();
  },
} satisfies Record<string, Inject>;

const isInvite = (it: SipMessage): boolean => it.isRequest && it.method === 'INVITE';

/** The message of a module that a fault waits for, and the time within which it then begins. */
const moments = {
  any: [() => true, 500],
  invite: [(it) => isInvite(it) && it.toTag === undefined, 40],
  're-invite': [(it) => isInvite(it) && it.toTag !== undefined, 40],
  join: [(it) => isInvite(it) && it.toTag !== undefined && it.body.length === 0, 60],
  introduction: [(it) => isInvite(it) && it.requestUri.includes('warm-desk') && !it.toTag, 1_200],
} satisfies Record<string, [(message: SipMessage) => boolean, number]>;

/** The time after which a fault stops waiting for its moment. */
const momentMsMax = 5_000;

export interface Fault {
  readonly kind: keyof typeof faults;
  readonly moment: keyof typeof moments;
  readonly afterMs: number;
  readonly durationMs: number;
}

export interface VoiceHistory {
  readonly options: ClusterOptions & { readonly seed: number };
  readonly roles: readonly string[];
  readonly faults: readonly Fault[];
}

/** Odd seeds have one fault, and even seeds two or three that may overlap. */
export function voiceHistory(seed: number): VoiceHistory {
  const random = seededRandom(seed ^ 0x5f_3759);
  const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(random() * items.length)]!;
  const store = pick(['database', 'memory'] as const);
  const kinds = Object.keys(faults).filter((it) => it !== 'database' || store === 'database');
  const length = seed % 2 === 1 ? 1 : pick([2, 3]);
  const timing = pick(['steady', 'erratic'] as const);
  return {
    options: { seed, store, timing, peers: Math.max(length + 1, pick([2, 3, 4])) },
    roles: ['rtp', 'info', 'speaker', 'muted', 'stream', 'blind', 'warm'],
    faults: Array.from({ length }, () => ({
      kind: pick(kinds) as Fault['kind'],
      moment: pick(Object.keys(moments)) as Fault['moment'],
      afterMs: Math.round(5_000 * random()),
      durationMs: Math.round(300 + 7_000 * random()),
    })),
  };
}

/** Strikes the peer whose module has the awaited message, or sometimes another one. Resolves with a line for the report. */
export async function inject(
  cluster: ModuleCluster,
  { kind, moment, afterMs, durationMs }: Fault,
  random: () => number,
  hops: EventTarget,
): Promise<string> {
  const { clock, trace, peers } = cluster.simulation;
  const [isAwaited, withinMs] = moments[moment];
  await cluster.run(afterMs);
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  const listener = (): void => {
    const { leg, message, from, to } = trace.hops.at(-1)!;
    if (leg === 'application' && isAwaited(message!)) resolve(peers.has(from) ? from : to);
  };
  hops.addEventListener('hop', listener);
  clock.after(momentMsMax, () => resolve(undefined));
  const busy = await promise;
  hops.removeEventListener('hop', listener);
  await cluster.run(withinMs * random() ** 2);
  const { instances } = cluster;
  const isBusyStruck = instances.includes(busy!) && random() < 0.8;
  const peer = isBusyStruck ? busy! : instances[Math.floor(random() * instances.length)]!;
  const line = `${kind} of ${peer} at ${Math.round(clock.nowMs)} ms (${moment}, ${durationMs} ms)`;
  await (faults[kind] as Inject)(cluster, peer, durationMs);
  return line;
}
