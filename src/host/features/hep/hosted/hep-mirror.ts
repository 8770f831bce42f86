import type { Counters } from '../../../../base/counters.ts';
import type { Log } from '../../../../base/log.ts';
import { parseCaptureAddress, type HepConfig } from '../../../config/sections/hep.ts';
import { hepLimits } from '../limits.ts';
import type { CopyMessage, SipMirror } from '../../../io/sip-mirror.ts';
import { CaptureServer } from './capture-server.ts';
import { FineClock } from './fine-clock.ts';
import { OwnAddress } from './own-address.ts';
import { HepPackets } from '../packets.ts';
import { SecretMask } from '../secret-mask.ts';

/*
 * Mirrors SIP traffic to a capture server such as Homer, using HEP version 3.
 *
 * The SIP sockets call `copy` for each message that they send or receive. `copy` is undefined while no server is
 * configured, so capture costs one check per message when it is off. Otherwise the message is wrapped in a HEP packet
 * with its addresses and a timestamp, and sent without its secrets (secret-mask.ts) over UDP, TCP or TLS.
 *
 * Capture never delays or fails a SIP message. If the server is slow or unreachable, packets are dropped and counted in
 * `hep_packets`, and the peer keeps trying to reconnect.
 */

export interface HepMirrorOptions {
  /** The name of this peer, which identifies the capture agent to the server. */
  readonly node: string;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn'>;
}

/** Sends copies of SIP messages to the configured capture server. */
export class HepMirror implements SipMirror {
  readonly secrets: SecretMask = new SecretMask();
  readonly #options: HepMirrorOptions;
  #server: CaptureServer | undefined;
  copy: CopyMessage | undefined;

  constructor(options: HepMirrorOptions) {
    this.#options = options;
  }

  /**
   * Replaces the capture server.
   * @param config undefined turns capture off
   */
  configure(config: HepConfig | undefined): void {
    this.stop();
    if (config === undefined) return;
    const { node, counters, log } = this.#options;
    const target = parseCaptureAddress(config.address);
    if (target === undefined)
      throw new TypeError(`invalid HEP capture server address "${config.address}"`);
    const server = new CaptureServer(target, counters, log);
    const packets = new HepPackets({ ...config, node }, this.secrets);
    const own = new OwnAddress();
    const clock = new FineClock();
    this.#server = server;
    this.copy = (message, transport, from, to) => {
      if (message.length < hepLimits.messageBytesMin) return;
      server.send(() => {
        const atMs = clock.now();
        const [source, target] = [own.towards(from, to, atMs), own.towards(to, from, atMs)];
        return packets.write(message, transport, source, target, atMs);
      });
    };
  }

  stop(): void {
    this.copy = undefined;
    this.#server?.stop();
    this.#server = undefined;
  }
}
