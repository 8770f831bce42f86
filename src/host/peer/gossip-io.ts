import { hash } from 'node:crypto';
import type { Logger } from 'pino';
import type { KeySource } from '../admin/index.ts';
import { announcedMember, livingPeers } from '../../cluster/view/index.ts';
import { parseHostPort } from '../config/address.ts';
import type { Core } from '../core/core.ts';
import { keyChangeFaults, type NamedKey } from '../core/key-change.ts';
import { plainNotice, type Notice } from '../../observability/status/notice.ts';
import {
  keyId,
  type KeyAnswers,
  type KeyOperation,
  type Member,
} from '../../protocol/gossip/index.ts';
import { createDiscovery, type Discovery } from '../io/discovery/index.ts';
import { GossipAgent } from '../io/gossip/index.ts';
import { KeyringFile } from '../io/state/index.ts';

type GossipingCore = Pick<Core, 'config' | 'membership'> & {
  readonly world: Pick<Core['world'], 'epoch' | 'counters'>;
  readonly state: { readonly bytes: Uint8Array };
};

/** The gossip agent of a peer, with its encryption keys and the discovery of seeds. */
export class GossipIo {
  /** The gossip agent; undefined until {@link start} has been called. */
  agent: GossipAgent | undefined;
  readonly #core: GossipingCore;
  readonly #log: Logger;
  readonly #maySuspect: (peer: string) => boolean;
  /**
   * The file that stores the gossip encryption keys. It is undefined without `dataDir`, and keys that are changed at
   * run time are then lost with the process.
   */
  readonly #keyring: KeyringFile | undefined;
  #discovery: Discovery | undefined;

  /** @param maySuspect returns whether a peer that does not respond to probes may be reported as suspect */
  constructor(core: GossipingCore, log: Logger, maySuspect: (peer: string) => boolean) {
    const { dataDir, furtherWorker, gossip } = core.config;
    const folder = dataDir ?? furtherWorker?.dataDir;
    const { counters } = core.world;
    this.#core = core;
    this.#log = log;
    this.#maySuspect = maySuspect;
    if (folder !== undefined) {
      this.#keyring = new KeyringFile({
        folder,
        worker: furtherWorker?.number,
        configured: gossip.keys,
        counters,
        log,
      });
    }
  }

  /** The bound gossip port, or the configured one before {@link start}. */
  get port(): number {
    return this.agent?.port ?? this.#core.config.gossip.listen.port;
  }

  /** The key rotation interface of the admin API. */
  get keys(): KeySource {
    const rotate = (operation: KeyOperation): Promise<KeyAnswers> =>
      this.agent?.rotateKeys(operation) ?? Promise.resolve({ answers: new Map(), of: 0 });
    return {
      // The operator cannot rotate a key that was made from the member secret.
      list: () => (this.#core.config.gossip.keys.length > 0 ? this.agent?.keys?.list() : undefined),
      hasHad: (id) => this.agent?.keys?.hasHad(id) === true,
      idOf: keyId,
      ask: () => rotate({ kind: 'list' }),
      change: (kind, key) => rotate({ kind, key }),
    };
  }

  /** Returns the reasons why these keys would cut this peer off from other members. */
  async keyFaults(next: readonly Uint8Array[]): Promise<string[]> {
    const { config, membership } = this.#core;
    const running = this.agent?.keys?.secrets();
    if (running === undefined) return ['gossip has not started yet; reload again in a moment'];
    const { answers } = await this.keys.ask();
    const idsAt = (name: string): string[] =>
      (answers.get(name)?.keys ?? []).map((key) => keyId(Buffer.from(key, 'base64')));
    const names = [...answers.keys(), ...livingPeers(membership.members()).map(({ name }) => name)];
    const others = names.filter((name) => name !== config.name);
    const named = (key: Uint8Array): NamedKey => ({ id: keyId(key), digest: keyId(key) });
    const keysAt = new Map(others.map((name) => [name, idsAt(name)]));
    return keyChangeFaults('gossip.keys', running.map(named), next.map(named), keysAt);
  }

  /** Applies the keys that a reload has changed. As at a start, an edit of `gossip.keys` replaces those of `sailring keys`. */
  async configChanged(changed: readonly string[]): Promise<void> {
    const { seeds, keys, discovery } = this.#core.config.gossip;
    if (changed.includes('gossip.seeds')) this.agent?.setConfiguredSeeds(seeds);
    this.#discovery?.setEtcdPassword(discovery.etcd?.password);
    if (!changed.includes('gossip.keys')) return;
    this.agent?.keys?.replace(keys);
    await this.#keyring?.saveConfigured(keys);
  }

  /** Returns the current problems with the discovery of seeds and with the key file. */
  notices(): Notice[] {
    const ofDiscovery = this.#discovery?.warnings ?? [];
    return [...ofDiscovery.map(plainNotice), ...(this.#keyring?.notices() ?? [])];
  }

  /** Binds the gossip port and begins to join the seeds. The process must already hold the lock on `dataDir`. */
  async start(): Promise<void> {
    const { config, world, membership, state } = this.#core;
    const { name, cluster, gossip, memberSecret } = config;
    const { epoch, counters } = world;
    const [log, keyring] = [this.#log, this.#keyring];
    const advertise = parseHostPort(gossip.advertise ?? '');
    const keys =
      memberSecret === undefined
        ? await this.#loadKeys()
        : [hash('sha256', `gossip ${memberSecret}`, 'buffer')];
    const agent = (this.agent = new GossipAgent({
      name,
      epoch,
      label: gossip.label ? cluster.name : '',
      listen: gossip.listen,
      ...(advertise && { advertise: { address: advertise.host, port: advertise.port } }),
      seeds: gossip.seeds,
      profile: gossip.profile,
      maySuspect: this.#maySuspect,
      keys,
      ...(keyring && { keepKeys: (changed: readonly Uint8Array[]) => keyring.save(changed) }),
      allow: gossip.allow,
      tags: membership.tags(),
      counters,
      log,
      onChange: (members) => membership.refresh(members.map(announcedMember)),
      onTurnedAway: () => membership.checkJoin(),
      onUserState: (bytes) => membership.stateReceived(bytes),
    }));
    agent.setUserState(state.bytes);
    await agent.start();
    // Discovery publishes this peer's gossip address, which is known only now that the port is bound.
    const [{ address, port }] = agent.members() as [Member];
    this.#discovery = createDiscovery({
      config: gossip.discovery,
      cluster: cluster.name,
      self: { name, epoch, endpoint: { address, port } },
      onSeeds: (seeds) => agent.setSeeds(seeds),
      counters,
      log,
    });
    this.#discovery.start();
    membership.start();
  }

  /** Announces that this peer leaves the cluster, and settles when the announcement has been sent. */
  async leave(): Promise<void> {
    await Promise.all([this.#discovery?.stop(), this.agent?.leave()]);
  }

  async stop(): Promise<void> {
    await this.agent?.stop();
    await this.#keyring?.close();
  }

  /**
   * Returns the gossip encryption keys that an earlier run stored after a key rotation, unless `gossip.keys` has been
   * edited since.
   */
  async #loadKeys(): Promise<readonly Uint8Array[]> {
    const configured = this.#core.config.gossip.keys;
    const stored = (await this.#keyring?.load()) ?? { kind: 'none' };
    if (stored.kind === 'none') return configured;
    const fields = { kept: stored.keys.map(keyId), configured: configured.map(keyId) };
    const isOutdated = stored.kind === 'outdated';
    // There is nothing to report if the operator has copied the rotated gossip keys into the configuration.
    if (fields.kept.join() !== fields.configured.join()) {
      if (isOutdated)
        this.#log.warn(
          fields,
          'gossip.keys was edited, so the keys changed at run time are discarded',
        );
      else this.#log.info(fields, 'gossip uses keys changed at run time, not those of gossip.keys');
    }
    return isOutdated ? configured : stored.keys;
  }
}
