import { AsyncLocalStorage } from 'node:async_hooks';
import { crc32 } from 'node:zlib';
import type { ApplicationContext, Dialog } from '../../index.ts';
import type { Sound } from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { identityOf } from '../sound/identity.ts';
import { valueNames } from './stored-call.ts';

/*
 * Lets a dialogue that runs again go on where it was.
 *
 * The dialog stores the steps of the dialogue in their order. A later run replays them: each finished step returns its result
 * at once, and the sounds before it are skipped. A result answers what the party had heard, so it is replayed only if the step
 * has the same name and follows the same sounds. Otherwise the dialogue has taken another course, as over a list that has
 * changed. The remaining steps are then forgotten, and the skipped sounds are played after all.
 */

/** `value` holds the result. A step that is not finished has its progress there, and has inner steps. */
type Entry = [name: string, soundsDigest: number, value: [unknown?], inner?: Entry[]];

/** What the work of a step can see and store. */
export interface Progress {
  /** Whether an earlier run of the dialogue has begun this step. */
  readonly isResumed: boolean;
  readonly value: unknown;
  save(value: unknown): void;
}

const running = new AsyncLocalStorage<Course | undefined>();

/** Runs code that is no part of a dialogue's course, such as a listener. */
export function outsideCourse<Result>(work: () => Result): Result {
  return running.run(undefined, work);
}

/** Returns the course of a dialog to which the running code belongs. Other code gets one that is not stored. */
export function courseOf(dialog: Dialog): Course {
  const course = running.getStore();
  return course?.dialog === dialog ? course : new Course(dialog, [], () => undefined);
}

/** Runs a dialogue, and replays the steps that the dialog has stored. */
export function runDialogue(
  context: ApplicationContext,
  dialog: Dialog,
  talk: () => unknown,
): Promise<unknown> {
  const entries = dialog.get<Entry[]>(valueNames.steps) ?? [];
  let hasWarned = false;
  // The stored steps then stay as they were, so a later run only goes on from an earlier point.
  const store = (): void => {
    try {
      dialog.set(valueNames.steps, entries);
    } catch {
      if (hasWarned) return;
      hasWarned = true;
      context.count('audio-steps-full');
      context.log(
        'warn',
        `the steps of the call ${dialog.callId} have no more room, so a move would repeat the later ones; keep large results in the session, and make each round of a long loop one step`,
      );
    }
  };
  return new Course(dialog, entries, store).follow(talk);
}

/** The steps of a dialogue, or those within one step. */
export class Course {
  readonly dialog: Dialog;
  readonly #entries: Entry[];
  readonly #store: () => void;
  /** The number of entries that this run has reached. */
  #reached = 0;
  /** The digest of the sounds since the latest step began. */
  #sounds = Promise.resolve(0);
  #skipped: (() => Promise<unknown>)[] = [];
  /** Keeps concurrent steps in the order in which they were begun. */
  #turn: Promise<unknown> = Promise.resolve();

  constructor(dialog: Dialog, entries: Entry[], store: () => void) {
    this.dialog = dialog;
    this.#entries = entries;
    this.#store = store;
  }

  async follow<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const result = await running.run(this, work);
    await this.playSkipped();
    return result;
  }

  /** @throws {TypeError} if the result cannot be stored as JSON */
  async step<Result>(
    name: string,
    work: (progress: Progress) => Result | Promise<Result>,
  ): Promise<Result> {
    const [sounds, skipped] = [this.#sounds, this.#skipped.splice(0)];
    this.#sounds = Promise.resolve(0);
    const reaching = Promise.all([sounds, this.#turn]).then(([digest]) =>
      this.#reach(name, digest),
    );
    this.#turn = reaching;
    const { entry, isResumed } = await reaching;
    if (!isResumed) for (const play of skipped) await play();
    const inner = entry[3];
    if (inner !== undefined) {
      const save = (value: unknown): void => {
        entry[2] = [value];
        this.#store();
      };
      const progress = { isResumed, value: entry[2][0], save };
      const result = await new Course(this.dialog, inner, this.#store).follow(() => work(progress));
      // The first run gets the result as a later one would.
      entry[2] = JSON.parse(JSON.stringify(result === undefined ? [] : [result])) as Entry[2];
      entry.length = 3;
      this.#store();
    }
    return structuredClone(entry[2][0]) as Result;
  }

  /** Records a sound that the party is to hear before the next step. */
  add(sound: Sound): void {
    const parts = Promise.all([identityOf(sound), this.#sounds]);
    this.#sounds = parts.then(([identity, digest]) => crc32(identity, digest));
  }

  /**
   * Returns whether a replay skips a sound or a pause. A loop that waits for some event would spin, so it ends the replay.
   * @param play is called if the party must hear the sound after all
   */
  skips(play: () => Promise<unknown> = () => Promise.resolve()): boolean {
    if (this.#skipped.length >= audioLimits.skippedMax) {
      this.#skipped = [];
      this.endReplay();
    }
    if (this.#reached < this.#entries.length) this.#skipped.push(play);
    return this.#reached < this.#entries.length;
  }

  /** Must be awaited before an operation that no replay skips. */
  async playSkipped(): Promise<void> {
    for (const play of this.#skipped.splice(0)) await play();
  }

  /** Must be called when the party has said something new, which the stored results do not take into account. */
  endReplay(): void {
    if (this.#entries.splice(this.#reached).length > 0) this.#store();
  }

  #reach(name: string, digest: number): { entry: Entry; isResumed: boolean } {
    const at = this.#reached++;
    const known = this.#entries[at];
    if (known?.[0] === name && known[1] === digest) return { entry: known, isResumed: true };
    const entry: Entry = [name, digest, [], []];
    this.#entries.splice(at, Infinity, entry);
    this.#store();
    return { entry, isResumed: false };
  }
}
