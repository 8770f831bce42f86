import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { OutgoingCall } from '../../src/testing/call.ts';
import { seedsBySuite } from '../support/suite.ts';
import { Tenants, type Servers } from './tenants.ts';

/*
 * The invariant: whatever happens to peers and servers, no message of one tenant's call reaches an instance of another
 * pool. Every history ends with the death of both servers of tenant a.
 */

const seeds = seedsBySuite({ full: 8, release: 64 });
const busyMs = 20_000;

class History {
  readonly #tenants: Tenants;
  readonly #calls = new Map<OutgoingCall, string>();

  constructor(servers: Servers, seed: number) {
    this.#tenants = new Tenants(servers, {
      seed,
      algorithm: (['consistent-hash', 'round-robin', 'least-calls'] as const)[seed % 3]!,
      gossipDelayMsMax: [50, 200, 1_000, 3_000][seed % 4]!,
      weather: { loss: 0.05, duplicates: 0.05, latencyMsMin: 1, latencyMsMax: 60 },
    });
  }

  check(): void {
    const tenants = this.#tenants;
    const { clock, random, peers, trace } = tenants.simulation;
    for (let at = 0; at < 30; at++) clock.after(random() * 1.5 * busyMs, () => this.#call());
    for (let at = 0; at < 6; at++) clock.after(random() * busyMs, () => this.#disturb());
    clock.run(busyMs);
    for (const name of tenants.instancesOf('a')) {
      if (peers.get(name)?.isRunning !== false) tenants.kill(name);
    }
    clock.run(60_000);
    for (const [{ callId }, tenant] of this.#calls) {
      const strangers = tenants.poolsReached(callId).filter((pool) => pool !== tenant);
      if (strangers.length > 0)
        assert.fail(`a call of ${tenant} reached ${strangers.join()}\n${trace.ofCall(callId)}`);
    }
    assert.ok([...this.#calls.keys()].some((call) => call.statuses('INVITE').includes(200)));
    for (const { defects } of peers.values()) assert.deepEqual(defects, []);
  }

  #pick<T>(values: readonly T[]): T {
    return values[Math.floor(this.#tenants.simulation.random() * values.length)]!;
  }

  #call(): void {
    const tenants = this.#tenants;
    const { simulation } = tenants;
    const tenant = this.#pick(['a', 'a', 'b']);
    const phone = simulation.phone();
    const server = tenants.server(this.#pick(tenants.instancesOf(tenant)));
    const isOutgoing = simulation.random() < 0.25 && !server.isStopped;
    const user = this.#pick(['answer', 'answer', 'ring', 'busy', 'reliable']);
    const otherServer = tenants.server(this.#pick([...tenants.poolOf.keys()])).options.address;
    const host = this.#pick(['example.com', 'b.example', otherServer]);
    const headers = [`Tenant: ${tenant}`, ...this.#pick([[], ['Room: 1'], ['Room: 2']])];
    const call = isOutgoing
      ? server.call({ uri: `sip:${user}@${phone.options.address}` })
      : phone.call({ uri: `sip:${user}@${host}`, headers });
    this.#calls.set(call, tenant);
    call.start();
    simulation.clock.after(simulation.random() * 15_000, () => {
      if (call.state === 'established') phone.hangUp(call.callId);
      else if (call.state === 'ringing' || call.state === 'calling') call.cancel();
    });
  }

  #disturb(): void {
    const tenants = this.#tenants;
    const { simulation } = tenants;
    const { ready, clock, random } = simulation;
    if (ready.length < 2) return;
    const { name } = this.#pick(ready);
    const noticedMs = 500 + 2_500 * random();
    const durationMs = 8_000 * random();
    const server = this.#pick([...tenants.poolOf.keys()]);
    const failed = simulation.servers[this.#pick(['down', 'unreachable'] as const)];
    const kill = (): void =>
      simulation.kill(name, this.#pick(['process', 'host'] as const), noticedMs);
    this.#pick([
      kill,
      (): void => {
        kill();
        clock.after(noticedMs + durationMs, () => simulation.join(name));
      },
      (): void => simulation.drain(name),
      (): void => simulation.disable(name),
      (): void => simulation.standStill(name, durationMs, noticedMs),
      (): void => simulation.divide([name], noticedMs + durationMs, noticedMs),
      (): void => {
        failed.add(server);
        clock.after(durationMs, () => failed.delete(server));
      },
    ])();
  }
}

describe('two tenants under kills, restarts, drains, stalls and partitions', () => {
  for (const servers of ['sidecar', 'remote'] as const) {
    it(`never get a message of each other's calls (${servers} servers)`, () => {
      for (const seed of seeds) {
        try {
          new History(servers, seed).check();
        } catch (cause) {
          throw new Error(`repeat with SAILRING_SEED=${seed}`, { cause });
        }
      }
    });
  }
});
