import { AsyncLocalStorage } from 'node:async_hooks';
import type { ApplicationContext, Dialog } from '../../index.ts';
import type { Sound } from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { SoundsDigest } from '../sound/sounds-digest.ts';
import { AudioEndedError, hasMoved } from './abort.ts';
import { Stay } from './stay.ts';
import { valueNames } from './stored-call.ts';

/*
 * Lets a dialogue that runs again go on where it was.
 *
 * The dialog stores the steps of the dialogue. A later run replays them: each finished step returns its result at once, and
 * the sounds before it are skipped. Steps are found by their names, and those of one name by their order. A step that asks
 * the party something is replayed only after the same sounds, because its result answers what the party had heard. Otherwise the dialogue has taken another course, as
 * over a list that has changed. The remaining steps are then forgotten, and the skipped sounds are played after all.
 */

/** The members of an error that a replay restores. */
interface Failure {
  readonly name: string;
  readonly message: string;
  readonly code: string | undefined;
}

/**
 * `soundsDigest` is null unless the step has asked the party something. `value` holds the result. A step that is not finished
 * has its progress there, and its inner steps as its `state`.
 */
type Entry = [
  name: string,
  soundsDigest: number | null,
  value: [unknown?],
  state?: Entry[] | Failure,
];

/** A sound that a replay has skipped. */
interface Skipped {
  play(): Promise<unknown>;
  discard(): void;
}

/** The step to which inner steps belong. */
interface Outer {
  readonly course: Course;
  /** Makes the step depend on the sounds before it. */
  asks(): void;
}

const messageCharactersMax = 200;

/** What the work of a step can see and store. */
export interface Progress {
  /** Whether an earlier run of the dialogue has begun this step. */
  readonly isResumed: boolean;
  readonly value: unknown;
  save(value: unknown): void;
  /** Makes a drain wait for the step. Work that a move does not harm can suspend it. */
  readonly stay: Stay;
}

type Work<Result> = (progress: Progress) => Result | Promise<Result>;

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

/** Whether the running code belongs to the dialogue of another call. */
export function isInOtherDialogue(dialog: Dialog): boolean {
  return (running.getStore()?.dialog ?? dialog) !== dialog;
}

/** Runs a dialogue, and replays the steps that the dialog has stored. */
export function runDialogue(
  context: ApplicationContext,
  dialog: Dialog,
  talk: () => unknown,
): Promise<unknown> {
  const entries = dialog.get<Entry[]>(valueNames.steps) ?? [];
  let hasWarned = false;
  const store = (): void => {
    if (hasStored(dialog, entries) || hasWarned) return;
    hasWarned = true;
    context.count('audio-steps-full');
    context.log(
      'warn',
      `the steps of the call ${dialog.callId} have no more room, so a move would repeat the later ones; keep large results in the session, and make each round of a long loop one step`,
    );
  };
  return new Course(dialog, entries, store).follow(talk);
}

/** Without room, the stored steps stay as they were, so a later run only goes on from an earlier point. */
function hasStored(dialog: Dialog, entries: readonly Entry[]): boolean {
  if (JSON.stringify(entries).length > audioLimits.stepsCharactersMax) return false;
  try {
    dialog.set(valueNames.steps, entries);
    return true;
  } catch {
    return false;
  }
}

/** The steps of a dialogue, or those within one step. */
export class Course {
  readonly dialog: Dialog;
  readonly #entries: Entry[];
  readonly #store: () => void;
  readonly #outer: Outer | undefined;
  /** The entries of earlier runs that this run has not reached. */
  readonly #ahead: Set<Entry>;
  readonly #runningNames = new Set<string>();
  readonly #sounds = new SoundsDigest();
  #skipped: Skipped[] = [];

  constructor(dialog: Dialog, entries: Entry[], store: () => void, outer?: Outer) {
    this.dialog = dialog;
    this.#entries = entries;
    this.#ahead = new Set(entries);
    this.#store = store;
    this.#outer = outer;
  }

  async follow<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const result = await running.run(this, work);
    await this.playSkipped();
    return result;
  }

  /** @throws {TypeError} if a step of this name is running, or if the result cannot be stored as JSON */
  async step<Result>(name: string, work: Work<Result>): Promise<Result> {
    if (this.#runningNames.has(name))
      throw new TypeError(
        `The step "${name}" is already running; give concurrent steps different names`,
      );
    this.#runningNames.add(name);
    const skipped = this.#skipped.splice(0);
    let reached: Entry | undefined;
    try {
      const digest = await this.#sounds.digest();
      const { entry, isResumed } = this.#reach(name, digest);
      reached = entry;
      for (const sound of isResumed ? [] : skipped) await sound.play();
      const [, , value, state] = entry;
      if (Array.isArray(state)) return await this.#run(entry, digest, state, isResumed, work);
      if (state !== undefined) throw Object.assign(new Error(), state);
      return structuredClone(value[0]) as Result;
    } finally {
      this.#runningNames.delete(name);
      for (const sound of skipped) sound.discard();
      if (reached?.[1] !== null) this.#sounds.reset();
    }
  }

  /** Must be called when an operation begins to take keys or speech from the party. */
  asks(): void {
    this.#outer?.asks();
  }

  /** Records a sound that the party is to hear before the next step. */
  add(sound: Sound): void {
    this.#sounds.add(sound);
  }

  /** Returns whether a replay skips a sound. A loop that waits for some event would never end, so it ends the replay. */
  skips(sound: Skipped): boolean {
    if (this.#skipped.length >= audioLimits.skippedMax) {
      for (const each of this.#skipped.splice(0)) each.discard();
      this.endReplay();
    }
    const isReplaying = this.#ahead.has(this.#entries.at(-1)!);
    if (isReplaying) this.#skipped.push(sound);
    return isReplaying;
  }

  /** Must be awaited before an operation that no replay skips. */
  async playSkipped(): Promise<void> {
    for (const sound of this.#skipped.splice(0)) await sound.play();
  }

  /** Must be called when the party has said something new, which the stored results do not take into account. */
  endReplay(): void {
    this.#outer?.course.endReplay();
    if (this.#ahead.size === 0) return;
    for (const entry of this.#ahead) this.#entries.splice(this.#entries.indexOf(entry), 1);
    this.#ahead.clear();
    this.#store();
  }

  #reach(name: string, digest: number): { entry: Entry; isResumed: boolean } {
    const known = this.#ahead.values().find(([other]) => other === name);
    if (known !== undefined && (known[1] ?? digest) === digest)
      return { entry: known, isResumed: this.#ahead.delete(known) };
    if (known !== undefined) this.endReplay();
    const entry: Entry = [name, null, [], []];
    this.#entries.push(entry);
    this.#store();
    return { entry, isResumed: false };
  }

  /** A failure is stored too, because the dialogue may have done something else in place of this work. */
  async #run<Result>(
    entry: Entry,
    digest: number,
    inner: Entry[],
    isResumed: boolean,
    work: Work<Result>,
  ): Promise<Result> {
    using stay = new Stay(this.dialog);
    await stay.begin();
    const save = (value: unknown): void => {
      entry[2] = [value];
      this.#store();
    };
    const asks = (): void => {
      entry[1] = digest;
      if (this.#outer === undefined) this.#store();
      else this.asks();
    };
    const course = new Course(this.dialog, inner, this.#store, { course: this, asks });
    try {
      const result = await course.follow(() => work({ isResumed, value: entry[2][0], save, stay }));
      // The first run gets the result as a later one would.
      entry[2] = JSON.parse(JSON.stringify(result === undefined ? [] : [result])) as Entry[2];
      entry.length = 3;
    } catch (error) {
      if (!(error instanceof AudioEndedError)) entry[3] = failureOf(error);
      throw error;
    } finally {
      this.#store();
    }
    if (hasMoved(this.dialog)) throw new AudioEndedError();
    return structuredClone(entry[2][0]) as Result;
  }
}

function failureOf(thrown: unknown): Failure {
  const error: NodeJS.ErrnoException =
    thrown instanceof Error ? thrown : new Error('The step has failed');
  return {
    name: error.name,
    message: error.message.slice(0, messageCharactersMax),
    code: error.code,
  };
}
