import { alphabet, type Program } from './program.ts';

interface Move {
  readonly characters: readonly string[];
  readonly to: number;
}

interface State {
  readonly moves: readonly Move[];
  /** Whether the text may end here. */
  readonly accepts: boolean;
  /** The number of instructions that were visited to find the moves. */
  readonly steps: number;
}

/** The states outside the expression. Any other state is twice an instruction, plus 1 once the group has a character. */
export const initialState = -1;
const beforeMatch = -2;
const afterMatch = -3;

/** A nondeterministic automaton for the texts in which an expression occurs. It ignores word boundaries. */
export class Automaton {
  readonly program: Program;
  readonly #group: ReadonlySet<number> | undefined;
  readonly #states = new Map<number, State>();

  /** @param group a capturing group that must not be empty */
  constructor(program: Program, group?: number) {
    this.program = program;
    this.#group = group === undefined ? undefined : new Set(program.bodyOf(group));
  }

  stateOf(id: number): State {
    return this.#states.getOrInsertComputed(id, () => this.#create(id));
  }

  #create(id: number): State {
    if (id >= 0) return this.#follow(Math.floor(id / 2), id % 2 === 1, false);
    if (id === afterMatch) return { moves: [skipTo(afterMatch)], accepts: true, steps: 1 };
    const { start } = this.program;
    const state = this.#follow(start, this.#group === undefined, id === initialState);
    const isAnchored = this.program.asserts(start, 'start');
    return isAnchored ? state : { ...state, moves: [...state.moves, skipTo(beforeMatch)] };
  }

  /** Follows the instructions that consume no character. */
  #follow(from: number, hasValue: boolean, isAtStart: boolean): State {
    const { program } = this;
    const stops = (at: number): boolean =>
      program.charactersOf(at) !== undefined || (!isAtStart && program.asserts(at, 'start'));
    const atEnd = program.reachableFrom([from], stops);
    const beforeEnd = program.reachableFrom(
      [from],
      (at) => stops(at) || program.asserts(at, 'end'),
    );
    const isMatch = (at: number): boolean => hasValue && program.ends(at, 0);
    const moves = beforeEnd.flatMap((at) => {
      const characters = program.charactersOf(at);
      if (characters === undefined) return isMatch(at) ? skipTo(afterMatch) : [];
      const isFilled = hasValue || this.#group?.has(at) === true;
      return { characters, to: 2 * program.successorsOf(at)[0]! + Number(isFilled) };
    });
    return { moves, accepts: atEnd.some(isMatch), steps: atEnd.length };
  }
}

function skipTo(state: number): Move {
  return { characters: alphabet, to: state };
}
