import type { Recorder } from '../../observability/status/check.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import type { StageServices } from '../../proxy/sip-proxy/ports.ts';

/**
 * A SIP feature with state of its own, such as trunks. `SipProxy.features` lists them, and the core calls these members
 * for each one in turn. A feature subscribes to its messages from other peers in its constructor.
 */
export interface SipFeature extends Recorder {
  /** What the feature gives to its own stages. */
  readonly services?: StageServices;
  /** The number of unfinished commands that a shutdown waits for. */
  readonly pending?: number;

  /** Runs when the sockets are bound, before the first message. */
  start?(pipeline: Pipeline): void;
  /** Runs when a reload has changed these configuration keys, possibly before {@link start}. */
  reload?(keys: readonly string[]): void;
  /** Stops all timers. */
  stop?(): void;
}
