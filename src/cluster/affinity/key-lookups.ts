import type { Clock } from '../../base/clock.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { RecentNames } from '../calls/recent-names.ts';
import { keyStateOf, type KeyState, type Messenger } from '../messages/index.ts';
import type { ClusterView } from '../view/index.ts';
import { isSameHold } from './holds.ts';
import { ownerOf, type KeyOverrides } from './key-overrides.ts';
import { leaseLimits } from './limits.ts';

export interface KeyLookupsParts {
  readonly keyOverrides: KeyOverrides;
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly messenger: Pick<Messenger, 'query'>;
  readonly stateAt: (instance: string, digest: KeyDigest) => KeyState | undefined;
  /** Returns the other peers that keep an instance's shard. */
  readonly keepersOf: (instance: string) => readonly string[];
}

/**
 * Finds out whether a routing key is active at the ring's choice, where it is not published. An HTTP request needs that
 * if an old cookie names another instance. The result counts as a hold for a short time.
 */
export class KeyLookups {
  readonly #parts: KeyLookupsParts;
  #answered: RecentNames | undefined;

  constructor(parts: KeyLookupsParts) {
    this.#parts = parts;
  }

  /** Returns the instance to {@link ask} about before a request follows its session, or undefined if there is none. */
  dueFor(digest: KeyDigest, session: string, view: ClusterView): string | undefined {
    const { keyOverrides, clock } = this.#parts;
    const owner = ownerOf(digest, view);
    if (owner === undefined || owner === session) return undefined;
    // The owner of the shard publishes its use of a routing key as soon as anything published points elsewhere.
    if (keyOverrides.pointsElsewhere(digest, owner)) return undefined;
    return this.#answered?.has(clock.now(), digest) === true ? undefined : owner;
  }

  /** @param done called synchronously if this peer knows the result */
  ask(instance: string, digest: KeyDigest, done: () => void): void {
    const { messenger, stateAt, keepersOf } = this.#parts;
    const answered = (state: KeyState | undefined): void => {
      this.#store(instance, digest, state);
      done();
    };
    const known = stateAt(instance, digest);
    if (known !== undefined) return answered(known);
    messenger.query(keepersOf(instance), { kind: 'find-use', instance, digest }, (answer) =>
      answered(keyStateOf(answer)),
    );
  }

  #store(instance: string, digest: KeyDigest, state: KeyState | undefined): void {
    const { keyOverrides, clock } = this.#parts;
    const { answersMax, answerMs } = leaseLimits;
    (this.#answered ??= new RecentNames(answersMax, answerMs)).add(clock.now(), digest);
    if (state !== 'active') return;
    const hold = { reporter: 'lookup', instance, basis: 'connections' } as const;
    keyOverrides.holds.put(digest, { ...hold, sinceMs: clock.unixMs() }, clock.now());
    clock.schedule(clock.now() + answerMs, () =>
      keyOverrides.holds.remove(digest, (each) => isSameHold(each, hold)),
    );
  }
}
