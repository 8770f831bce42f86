import type { Engine } from './engine.ts';
import type { NgFailure, NgResult } from './ng-client.ts';
import { bytesOf, textOf, type Dictionary } from './ng-codec.ts';

export const twinSuffix = '.twin';

/**
 * A second place for sessions at one rtpengine. A session keeps its ports for as long as it exists, so a call needs a
 * further session to get new ports at the same engine. The twin adds a suffix to the Call-ID of each command, which makes
 * rtpengine treat it as another call. A call then moves to the twin just as it moves to another engine.
 *
 * The twin has no health of its own, and uses that of the real engine.
 */
export class TwinEngine implements Engine {
  readonly name: string;
  readonly address: string;
  readonly real: Engine;
  readonly twin: Engine;

  constructor(real: Engine) {
    this.name = real.name + twinSuffix;
    this.address = real.address;
    this.real = this.twin = real;
  }

  get state(): Engine['state'] {
    return this.real.state;
  }

  get isDead(): boolean {
    return this.real.isDead;
  }

  get failingSinceMs(): number {
    return this.real.failingSinceMs;
  }

  get canBundle(): boolean | undefined {
    return this.real.canBundle;
  }

  get losesFragments(): boolean {
    return this.real.losesFragments;
  }

  get mayBePaused(): boolean {
    return this.real.mayBePaused;
  }

  /** The cookie changes too, or rtpengine would repeat its reply to the same command for the other session. */
  send(
    command: Dictionary,
    timeoutMs: number,
    done: (result: NgResult) => void,
    cookie?: string,
  ): void {
    const callId = bytesOf(textOf(command['call-id']) + twinSuffix);
    this.real.send({ ...command, 'call-id': callId }, timeoutMs, done, cookie && `${cookie}t`);
  }

  suspect(): void {
    this.real.suspect();
  }

  failed(failure: NgFailure): void {
    this.real.failed(failure);
  }
}
