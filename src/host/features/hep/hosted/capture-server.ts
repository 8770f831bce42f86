import { lookup } from 'node:dns/promises';
import type { Counter, Counters } from '../../../../base/counters.ts';
import type { Log } from '../../../../base/log.ts';
import type { CaptureAddress } from '../../../config/sections/hep.ts';
import { hepLimits } from '../limits.ts';
import { openTransport } from './transports.ts';

/**
 * The connection to a HEP capture server. While the server is unreachable, packets are counted and dropped, so SIP
 * processing never waits. Each outage is logged once.
 */
export class CaptureServer {
  readonly #target: CaptureAddress;
  readonly #log: Log<'info' | 'warn'>;
  readonly #sent: Counter;
  readonly #slow: Counter;
  readonly #tooLarge: Counter;
  readonly #unreachable: Counter;
  readonly #timers: readonly NodeJS.Timeout[];
  /** The capture server's current or most recent IP address. */
  #address = '';
  /** Closes the transport. Undefined if no transport is open or opening. */
  #close: (() => void) | undefined;
  #send: ((packet: Buffer) => boolean) | undefined;
  #isLookingUp = false;
  #isStopped = false;
  /** Whether the current outage of the capture server has been logged. */
  #isOutageLogged = false;
  /**
   * The total number of HEP packets sent, as recorded at two moments: when the transport to the capture server opened,
   * and at the last periodic check.
   */
  #sentAtOpening = 0;
  #sentAtCheck = 0;

  constructor(target: CaptureAddress, counters: Counters, log: Log<'info' | 'warn'>) {
    this.#target = target;
    this.#log = log;
    this.#sent = counters.counter('hep_packets', 'sent');
    this.#slow = counters.counter('hep_packets', 'slow');
    this.#tooLarge = counters.counter('hep_packets', 'too-large');
    this.#unreachable = counters.counter('hep_packets', 'unreachable');
    void this.#find();
    this.#timers = [
      setInterval(() => this.#check(), hepLimits.retryMs).unref(),
      setInterval(() => void this.#find(), hepLimits.resolveIntervalMs).unref(),
    ];
  }

  /**
   * Sends one HEP packet to the capture server.
   *
   * @param write builds the packet; not called while the server is unreachable
   */
  send(write: () => Buffer): void {
    if (this.#send === undefined) this.#unreachable.value++;
    else if (this.#send(write())) this.#sent.value++;
    else this.#slow.value++;
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers) clearInterval(timer);
    this.#leave();
  }

  #check(): void {
    if (this.#close === undefined) return void this.#find();
    // Over UDP, the only sign of recovery is that packets sent before the previous check caused no ICMP error.
    if (this.#isOutageLogged && this.#sentAtCheck > this.#sentAtOpening) {
      this.#isOutageLogged = false;
      this.#log.info(this.#target, 'HEP capture server is reachable again');
    }
    this.#sentAtCheck = this.#sent.value;
  }

  /**
   * Resolves the capture server's host name. An open transport is kept if DNS still lists its address. Otherwise a
   * transport is opened to the next listed address.
   */
  async #find(): Promise<void> {
    if (this.#isLookingUp) return;
    this.#isLookingUp = true;
    try {
      const found = await lookup(this.#target.host, { all: true });
      const addresses = found.map(({ address }) => address);
      const last = addresses.indexOf(this.#address);
      if (this.#isStopped || (last >= 0 && this.#close !== undefined)) return;
      this.#open(addresses[(last + 1) % addresses.length]!);
    } catch (error) {
      // A DNS failure does not affect a transport that is already open.
      if (this.#close === undefined) this.#lost(String(error));
    } finally {
      this.#isLookingUp = false;
    }
  }

  #open(address: string): void {
    this.#leave();
    this.#address = address;
    this.#close = openTransport(this.#target, address, {
      opened: (send) => {
        this.#sentAtOpening = this.#sent.value;
        this.#sentAtCheck = this.#sent.value;
        this.#send = send;
      },
      refused: () => {
        this.#sent.value--;
        this.#tooLarge.value++;
      },
      lost: (reason) => {
        this.#close = undefined;
        this.#send = undefined;
        this.#lost(reason);
      },
    });
  }

  #leave(): void {
    this.#close?.();
    this.#close = undefined;
    this.#send = undefined;
  }

  #lost(reason: string): void {
    if (this.#isOutageLogged || this.#isStopped) return;
    this.#isOutageLogged = true;
    const message =
      'HEP capture server is unreachable; SIP messages are not captured until it recovers';
    this.#log.warn({ ...this.#target, reason }, message);
  }
}
