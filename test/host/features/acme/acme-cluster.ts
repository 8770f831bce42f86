import assert from 'node:assert/strict';
import { Certificates } from '../../../../src/host/features/acme/certificates.ts';
import type { KeyType } from '../../../../src/host/features/acme/order.ts';
import type { CaRequest } from '../../../../src/host/features/acme/session.ts';
import { AcmeStore } from '../../../../src/host/features/acme/store.ts';
import { Counters } from '../../../../src/base/counters.ts';
import { ClusterState } from '../../../../src/cluster/state/index.ts';
import { Sealer } from '../../../../src/cluster/routing/sealer.ts';
import { FakeCa } from './fake-ca.ts';

const defaults = {
  names: ['example.com'],
  secrets: ['old'],
  skewMs: 0,
  hasDisk: true,
  email: 'a@example.com',
  keyType: 'ecdsa' as KeyType,
};

interface Peer {
  readonly names: string[];
  readonly state: ClusterState;
  readonly store: AcmeStore;
  readonly certificates: Certificates;
}

/** Opens each text once. A peer opens all its private keys at every step, and the tests take many thousands of steps. */
class CachingSealer extends Sealer {
  readonly #opened = new Map<string, string | undefined>();

  override open(scope: string, sealed: string): string | undefined {
    const id = `${scope} ${sealed}`;
    if (!this.#opened.has(id)) this.#opened.set(id, super.open(scope, sealed));
    return this.#opened.get(id);
  }
}

/** Peers with the real cluster state, which they exchange and store between their steps. */
export class AcmeCluster {
  unixMs = Date.UTC(2030, 0);
  readonly peers = new Map<string, Peer>();
  readonly disks = new Map<string, Buffer>();
  /** The peers on the other side of a partition. */
  readonly cutOff = new Set<string>();
  readonly counters = new Counters();
  readonly ca: FakeCa = new FakeCa(
    () => this.unixMs,
    (host, path) => [...this.peers.values()].at(-1)?.certificates.challengeResponse(host, path),
  );
  /** Is called before a peer gets the CA's response, and may end the peer or throw. */
  onResponse: (peer: string, request: CaRequest) => unknown = () => undefined;

  constructor(count = 3, options: Partial<typeof defaults> = {}) {
    for (let at = 1; at <= count; at++) this.start(`p${at}`, options);
  }

  /** The distinct certificates that the peers present. */
  get served(): (string | undefined)[] {
    return [
      ...new Set([...this.peers.values()].map((it) => it.certificates.issuedFor(it.names)?.chain)),
    ];
  }

  get notice(): string {
    const notices = [...this.peers.values()].at(-1)!.certificates.notices();
    return notices.map(({ severity, text, advice }) => `${severity} ${text} ${advice}`).join();
  }

  /** Starts or restarts a peer. */
  start(self: string, options: Partial<typeof defaults> = {}): void {
    const { names, secrets, skewMs, hasDisk, email, keyType } = { ...defaults, ...options };
    const state = new ClusterState(self);
    state.receive(this.disks.get(self) ?? state.bytes);
    const mustRun = () => {
      if (this.peers.get(self)?.state !== state) throw new Error('the peer has crashed');
    };
    const store: AcmeStore = new AcmeStore(
      {
        read: () => state.entriesUnder('acme/'),
        write: (name, value) => {
          mustRun();
          state.setEntry(`acme/${name}`, value);
          store.refresh();
          this.disks.set(self, state.bytes);
          this.#gossip();
          return Promise.resolve(hasDisk);
        },
      },
      new CachingSealer(secrets.map((it) => Buffer.from(it))),
      () => undefined,
    );
    const clock = { now: () => this.unixMs, unixMs: () => this.unixMs + skewMs };
    const settings = { directory: 'directory', keyType, email };
    const certificates = new Certificates({
      ...{
        self,
        store,
        clock,
        counters: this.counters,
        startedMs: this.unixMs,
        specs: [{ names, keyType }],
      },
      settings,
      log: { info: () => undefined, warn: () => undefined },
      peers: () => this.#sideOf(self),
      isSpread: () => true,
      connect: () => ({
        unixMs: clock.unixMs,
        wait: (durationMs) => Promise.resolve(void (this.unixMs += durationMs)),
        send: async (request) => {
          const response = await this.ca.serve(request);
          await this.onResponse(self, request);
          mustRun();
          return response;
        },
      }),
    });
    this.peers.set(self, { names, state, store, certificates });
    store.refresh();
    this.#gossip();
  }

  async run(durationMs: number, stepMs = durationMs / 100): Promise<void> {
    for (const endMs = this.unixMs + durationMs; this.unixMs < endMs; this.unixMs += stepMs) {
      this.#gossip();
      for (const { certificates } of [...this.peers.values()]) await certificates.step();
    }
  }

  #sideOf(self: string): string[] {
    return [...this.peers.keys()].filter((it) => this.cutOff.has(it) === this.cutOff.has(self));
  }

  #gossip(): void {
    for (const [name, { state, store }] of this.peers)
      for (const other of this.#sideOf(name)) {
        if (state.receive(this.peers.get(other)!.state.bytes).kind !== 'changed') continue;
        store.refresh();
        this.disks.set(name, state.bytes);
      }
  }
}

export async function issuedCluster(): Promise<AcmeCluster> {
  const cluster = new AcmeCluster();
  await cluster.run(5_000, 1_000);
  assertServes(cluster, 1);
  return cluster;
}

export function assertServes({ served, ca, notice }: AcmeCluster, issuedCount: number): void {
  assert.deepEqual([ca.issued.length, served, notice], [issuedCount, [ca.issued.at(-1)], '']);
}
