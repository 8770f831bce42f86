import assert from 'node:assert/strict';
import type { BanList } from '../../../src/host/features/bans/ban-list.ts';
import { bans } from '../../../src/host/features/bans/index.ts';
import { stateFolderLimits } from '../../../src/host/io/state/limits.ts';
import { stampKeys } from '../../sim/site/text-message.ts';
import type { Party } from './deployment.ts';
import type { Rig } from './rig.ts';
import { SimulatedDeployment, type StampKeyText } from './simulated-deployment.ts';

/* The procedures of an operator that the scenario suite and the chaos test both play. */

const [oldKey, newKey] = stampKeys;
/** An operator repeats a failed command at this interval, and for longer than the longest broken link. */
const retryMs = 1_000;
const attemptsMax = 120;
const weekMs = 7 * 86_400_000;

export function simulatorOf({ deployment }: Pick<Rig, 'deployment'>): SimulatedDeployment {
  assert.ok(deployment instanceof SimulatedDeployment, 'only the simulator can play this');
  return deployment;
}

/**
 * Adds a stamp key at all peers, and then makes it the first key at one peer after the other. Returns the reasons for
 * which a peer has kept rejecting its reload.
 * @param afterStep runs when all peers have the new key, and again whenever a further peer signs with it
 */
export async function rotateStampKey(rig: Rig, afterStep: () => Promise<void>): Promise<string[]> {
  const deployment = simulatorOf(rig);
  const refusals: string[] = [];
  const reload = async (peer: string, keys: StampKeyText[]): Promise<void> => {
    for (let attempt = 1; ; attempt++) {
      const faults = await deployment.setStampKeys(peer, keys);
      if (faults.length === 0 || attempt === attemptsMax)
        return void refusals.push(...faults.map((it) => `the reload of ${peer} fails: ${it}`));
      await rig.pass(retryMs);
    }
  };
  for (const peer of deployment.peers) await reload(peer, [oldKey, newKey]);
  await afterStep();
  for (const peer of deployment.peers) {
    await reload(peer, [newKey, oldKey]);
    await afterStep();
  }
  return refusals;
}

/** An operator who bans phones for a week. One stays banned, one is pardoned, and one is banned later. */
export class ManualBanning {
  readonly pardoned: Party;
  readonly #kept: Party;
  readonly #late: Party;
  readonly #rig: Rig;
  #turn = 0;

  constructor(rig: Rig) {
    this.#rig = rig;
    [this.#kept, this.pardoned, this.#late] = [rig.phone(), rig.phone(), rig.phone()];
    rig.journal.banned.add(this.#kept).add(this.#late);
  }

  async begin(): Promise<void> {
    await Promise.all([this.#add(this.#kept), this.#add(this.pardoned)]);
  }

  async change(): Promise<void> {
    const removal = this.#command((list) => list.remove(this.pardoned.host!));
    await Promise.all([removal, this.#add(this.#late)]);
  }

  sendBannedRequest(from = this.#kept): void {
    this.#rig.send(from, 'MESSAGE', this.#rig.inside());
  }

  /** Returns a sentence for each process with other manual bans than the two, and for each banned request that has passed. */
  async violations(): Promise<string[]> {
    const banned = [this.#kept, this.#late];
    for (const phone of banned) this.sendBannedRequest(phone);
    await this.#rig.pass(retryMs);
    const expected = banned
      .map(({ host }) => host!)
      .sort()
      .join();
    const lists = [...(await this.#rig.deployment.bans())].flatMap(([process, all]) => {
      const found = all
        .flatMap((it) => (it.kind === 'manual' ? it.address : []))
        .sort()
        .join();
      return found === expected ? [] : `${process} bans [${found}] instead of [${expected}]`;
    });
    const passed = this.#rig.journal.exchanges.flatMap(({ sent, callId, atMs }) =>
      sent !== undefined && banned.includes(sent.party)
        ? `${callId} of ${Math.round(atMs)} ms has passed its ban`
        : [],
    );
    return [...lists, ...passed];
  }

  #add({ host }: Party): Promise<void> {
    return this.#command((list) => list.add(host!, weekMs));
  }

  /** Gives a command to the next process. It is repeated only if that process stops before it has saved the change. */
  async #command(run: (list: BanList) => unknown): Promise<void> {
    const { cluster } = simulatorOf(this.#rig).site;
    for (;;) {
      const serving = cluster.running.filter((it) => !it.isStill && it.core.life.hasJoined);
      const process = serving[this.#turn++ % serving.length];
      process?.run(() => run(process.core.features.of(bans).list));
      await this.#rig.pass(stateFolderLimits.retryMinMs + 100);
      if (process?.isRunning === true && !process.isStill) return;
    }
  }
}
