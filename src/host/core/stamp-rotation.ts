import { at } from '../../cluster/calls/call-state.ts';
import { featureLevels } from '../../cluster/features.ts';
import { PeerRequest } from '../../cluster/messages/index.ts';
import { stampKeyDigest, type StampKey } from '../../cluster/routing/stamp.ts';
import { livingPeers, type LivingPeer } from '../../cluster/view/index.ts';
import type { ClusterNode } from './cluster-node.ts';
import { keyChangeFaults } from './key-change.ts';
import { rotationLimits } from './limits.ts';

/** How one process uses its stamp keys. Each key is named by its digest. */
export interface KeyUse {
  /** The signing key comes first. */
  readonly keys: readonly string[];
  /** The time until which each of the other keys may have signed. */
  readonly retiredUnixMs: Readonly<Record<string, number>>;
  readonly oldestCallUnixMs?: number;
}

export const keyUseRequest: PeerRequest<null, KeyUse> = new PeerRequest<null, KeyUse>(
  'GET',
  '/stamp-keys',
  rotationLimits.replyBytesMax,
);

/** Checks and applies the changes of `stamps.keys` at a running peer. */
export class StampRotation {
  readonly #node: ClusterNode;
  #retiredUnixMs: KeyUse['retiredUnixMs'];

  constructor(node: ClusterNode) {
    this.#node = node;
    // A key that only verifies may have signed until the former process ended.
    const [, ...others] = node.config.stamps.keys;
    const nowUnixMs = node.world.clock.unixMs();
    this.#retiredUnixMs = Object.fromEntries(others.map((key) => [stampKeyDigest(key), nowUnixMs]));
    node.dispatcher.serve(keyUseRequest, () => this.#ownUse());
  }

  /**
   * Returns the reasons why the cluster would lose calls or sessions if this peer took these keys now.
   * @param isForced whether the operator gives up the calls and sessions that need a removed key
   */
  async faults(next: readonly StampKey[], isForced = false): Promise<string[]> {
    const { config, membership, world } = this.#node;
    const named = (key: StampKey): { id: string; digest: string } => ({
      id: key.id,
      digest: stampKeyDigest(key),
    });
    const [before, after] = [config.stamps.keys.map(named), next.map(named)];
    const peers = livingPeers(membership.members()).filter(({ name }) => name !== config.name);
    const others = new Map(
      await Promise.all(peers.map(async (peer) => [peer.name, await this.#useAt(peer)] as const)),
    );
    const keysAt = new Map(Array.from(others, ([name, { keys }]) => [name, keys]));
    const faults = keyChangeFaults('stamps.keys', before, after, keysAt);
    if (faults.length > 0) return faults;
    const removed = before.filter((key) => !after.some(({ digest }) => digest === key.digest));
    const [signer] = before;
    // The stamps of a key that no other peer has are invalid there anyway, so a peer may correct its wrong key.
    const isWrong =
      others.size > 0 && !keysAt.values().some((keys) => keys.includes(signer!.digest));
    if (removed.includes(signer!) && !isWrong)
      return [
        `stamps.keys lacks the key "${signer!.id}" with its present secret, which signs the running calls and sessions; keep it, and add the new key with a new id`,
      ];
    if (isForced) return [];
    const uses = [this.#ownUse(), ...others.values()];
    return removed.flatMap(({ id, digest }) => {
      const need = needOf(digest, uses, world.clock.unixMs());
      if (need === undefined) return [];
      return `stamps.keys lacks the key "${id}", but ${need}; if the key has leaked, revoke it now with "sailring reload --force"`;
    });
  }

  /** Must be called when the configuration has new keys. */
  apply(): void {
    const { config, stamper, world } = this.#node;
    const former = stamper.signerDigest;
    stamper.setKeys(config.stamps.keys);
    const retired = { ...this.#retiredUnixMs, [former]: world.clock.unixMs() };
    this.#retiredUnixMs = Object.fromEntries(
      Object.entries(retired).filter(([digest]) => stamper.knows(digest)),
    );
  }

  #ownUse(): KeyUse {
    const { config, tracker, tables, instance } = this.#node;
    const beganUnixMs = [instance, ...tables.keptInstances()]
      .flatMap((name) => tracker.of(name).oldest(1))
      .map(([, call]) => call[at.beganUnixMs]);
    return {
      keys: config.stamps.keys.map(stampKeyDigest),
      retiredUnixMs: this.#retiredUnixMs,
      ...(beganUnixMs.length > 0 && { oldestCallUnixMs: Math.min(...beganUnixMs) }),
    };
  }

  /** Of a peer that does not reply, only the signing key that it announces is known. */
  async #useAt({ name, announced: { level, stampKey } }: LivingPeer): Promise<KeyUse> {
    const { links, clock } = this.#node.world;
    const reply =
      level >= featureLevels.stampKeyUse
        ? await keyUseRequest.ask(links, clock, name, null, rotationLimits.askMs)
        : undefined;
    const keys = stampKey === undefined ? [] : [stampKey];
    return reply ?? { keys, retiredUnixMs: {} };
  }
}

/** Says who may still need a key that only verifies, and how long to keep it. No peer can see which idle clients have its stamps. */
export function needOf(
  digest: string,
  uses: readonly KeyUse[],
  nowUnixMs: number,
): string | undefined {
  const retiredUnixMs = Math.max(...uses.map((use) => use.retiredUnixMs[digest] ?? -Infinity));
  const hoursLeft = Math.ceil(
    (retiredUnixMs + rotationLimits.idleClientMs - nowUnixMs) / 3_600_000,
  );
  if (hoursLeft > 0)
    return `idle phones and browsers may still have its stamps; restore it for another ${hoursLeft} h`;
  if (uses.some(({ oldestCallUnixMs = Infinity }) => oldestCallUnixMs <= retiredUnixMs))
    return 'calls from the time when it signed are still active; restore it until they have ended (see "sailring calls")';
  return undefined;
}
