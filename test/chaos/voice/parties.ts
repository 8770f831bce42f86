import { transactionLimits } from '../../../src/protocol/sip/limits.ts';
import type { Call, Phone } from '../../../src/testing/interface.ts';
import type { ModuleCluster } from '../../../src/testing/module-cluster.ts';
import { deskOf, soundOf } from './service.ts';
import type { Wiretap } from './wiretap.ts';

/** A call at a phone, with its RTP port as `ip:port`. */
export interface Leg {
  readonly role: string;
  readonly call: Call;
  readonly endpoint: string;
}

/** The number of packets after which a caller has understood a prompt. It lasts longer than the pause between two keys. */
const understoodPackets = 25;

/** The callers of one history, and the persons to whom they are transferred. */
export class Parties {
  /** The entries that the callers have begun to key. */
  readonly keyed = new Set<string>();
  /** Once this is set, nobody holds a call or hangs up. */
  isCalm = false;
  /** Once this is set, nobody presses keys. */
  isOver = false;
  readonly #callers: Leg[] = [];
  readonly #desks: { role: string; phone: Phone; host: string }[] = [];
  readonly #cluster: ModuleCluster;
  readonly #wiretap: Wiretap;
  readonly #random: () => number;

  constructor(cluster: ModuleCluster, wiretap: Wiretap, random: () => number) {
    this.#cluster = cluster;
    this.#wiretap = wiretap;
    this.#random = random;
  }

  get callers(): readonly Leg[] {
    return this.#callers;
  }

  get legs(): Leg[] {
    const answered = this.#desks.flatMap(({ role, phone, host }) =>
      phone.calls.map((call, at) => ({ role, call, endpoint: endpointOf(host, at) })),
    );
    return [...this.#callers, ...answered];
  }

  /** Places the call of a role after a random time, and acts until the history is over. */
  async act(role: string, withinMs: number): Promise<void> {
    await this.#pause(0, withinMs);
    const { phone, host } = this.#phone(`sip:${role}@192.0.2.1`);
    const user = role === 'speaker' || role === 'muted' ? 'conference' : role;
    const call = phone.call(`sip:${user}@example.com`);
    const leg = { role, call, endpoint: endpointOf(host, 0) };
    this.#callers.push(leg);
    await call.say(soundOf('speech'), { loop: true });
    if (role === 'rtp' || role === 'info') await this.#key(leg, role);
    else if (role === 'stream') await this.#hold(call);
    else if (role === 'blind' || role === 'warm') await this.#answer(role);
  }

  async #key({ call, endpoint }: Leg, via: 'rtp' | 'info'): Promise<void> {
    const port = this.#wiretap.at(endpoint);
    while (!this.isOver) {
      await this.#cluster.run(100);
      if (port.sound === undefined || port.packets < understoodPackets) continue;
      const digits = String(1_000 + Math.floor(9_000 * this.#random()));
      const entry = port.sound === 'pin' ? digits : `${digits}#`;
      this.keyed.add(entry);
      // A caller whose phone reports a failed key waits for the next prompt.
      await call.press(entry, { via }).catch(() => undefined);
      port.packets = 0;
    }
  }

  async #hold(call: Call): Promise<void> {
    const isUp = (): boolean => call.state === 'established' && !this.isOver;
    for (;;) {
      await this.#pause(500, 2_500);
      if (this.isCalm) return;
      if (!isUp()) continue;
      await call.hold();
      do await this.#pause(100, 1_000);
      while (isUp() && (await call.resume()).status >= 300);
    }
  }

  async #answer(role: string): Promise<void> {
    const desk = { role: `${role} desk`, ...this.#phone(deskOf(role)) };
    const hangUpAtMs = new Map<Call, number>();
    const byes: Promise<unknown>[] = [];
    this.#desks.push(desk);
    while (!this.isOver) {
      for (const call of desk.phone.calls.filter(({ state }) => state === 'established')) {
        const nowMs = this.#cluster.now();
        if (!hangUpAtMs.has(call)) await call.say(soundOf('speech'), { loop: true });
        const dueMs = hangUpAtMs.getOrInsertComputed(call, () => nowMs + 5_000 * this.#random());
        // A callee hangs up if its answer is never acknowledged (RFC 3261 section 13.3.1.4).
        const isAcknowledged = call.requests.some(({ method }) => method === 'ACK');
        if (
          this.isCalm
            ? !isAcknowledged && nowMs >= dueMs + transactionLimits.timeoutMs
            : nowMs >= dueMs
        )
          byes.push(call.hangUp());
      }
      await this.#cluster.run(100);
    }
    await Promise.all(byes);
  }

  #phone(uri: string): { phone: Phone; host: string } {
    const phone = this.#cluster.phone(uri);
    return { phone, host: this.#cluster.simulation.phones.at(-1)!.options.address.split(':')[0]! };
  }

  #pause(minMs: number, maxMs: number): Promise<void> {
    return this.#cluster.run(minMs + (maxMs - minMs) * this.#random());
  }
}

/** A simulated phone gives its calls the even ports from 4000. */
function endpointOf(host: string, callIndex: number): string {
  return `${host}:${4_000 + 2 * callIndex}`;
}
