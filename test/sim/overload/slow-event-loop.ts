import { Backlog } from '../../../src/proxy/overload/backlog.ts';
import type { Clock } from '../../../src/testing/clock.ts';
import type { SimulatedPeer } from '../../../src/testing/peer.ts';
import type { Endpoint } from '../site/wire.ts';

/** libuv reads at most this many datagrams from a socket in one turn. */
const datagramsPerTurn = 32;
const queuedDatagramsMax = 1_000;
const idleTurnMs = 20;

/**
 * Gives a simulated peer an event loop in which each message and timer takes time. The peer judges its load from the
 * turns of that loop with the production `Backlog`.
 */
export class SlowEventLoop {
  /** The time that one message or timer takes. */
  actionMs = 0;
  actionCount = 0;
  readonly #clock: Clock;
  readonly #backlog: Backlog;
  readonly #run: (action: () => void) => void;
  readonly #datagrams: (() => void)[] = [];
  readonly #others: (() => void)[] = [];
  #isInAction = false;
  #idleMs = 0;

  /** @param listener the peer's public UDP socket */
  constructor(peer: SimulatedPeer<unknown>, listener: Endpoint) {
    const { clock } = peer.environment;
    const backlog = new Backlog(peer.core.config.sip.overload.eventLoopDelayMs, clock.now);
    this.#clock = clock;
    this.#backlog = backlog;
    this.#run = peer.run.bind(peer);
    Object.defineProperties(peer.load, {
      isOverloaded: { get: () => backlog.isOverloaded },
      isCongested: { get: () => backlog.isCongested },
      waitMs: { get: () => backlog.waitMs },
      isStale: { value: backlog.isStale.bind(backlog) },
    });
    peer.run = (action) => {
      if (this.#isInAction) action();
      else this.#others.push(action);
    };
    const receive = listener.receive.bind(listener);
    listener.receive = (bytes, channel) => {
      if (this.#datagrams.length >= queuedDatagramsMax) return;
      this.#datagrams.push(() => receive(bytes, channel));
    };
    this.#turn();
  }

  #turn(): void {
    const beganMs = this.#clock.nowMs;
    const actions = [...this.#datagrams.splice(0, datagramsPerTurn), ...this.#others.splice(0)];
    const hasUnreadDatagrams = this.#datagrams.length > 0;
    const restMs = actions.length === 0 ? idleTurnMs : 0;
    const next = (): void => {
      const action = actions.shift();
      if (action === undefined) {
        this.#backlog.turnEnded(beganMs, hasUnreadDatagrams, this.#idleMs);
        this.#idleMs += restMs;
        this.#clock.after(restMs, () => this.#turn());
        return;
      }
      this.actionCount++;
      this.#isInAction = true;
      this.#run(action);
      this.#isInAction = false;
      this.#clock.after(this.actionMs, next);
    };
    next();
  }
}
