import { dcrLimits } from '../limits.ts';
import { Automaton, initialState } from './automaton.ts';
import type { MatchRule } from './items.ts';
import { Program } from './program.ts';

/** Ends the search for mistakes in a file that has used up `dcrLimits.warningStepsMax`. */
export class TooManySteps extends Error {}

/** RE2 takes about this many of its steps in the time of one step of a search. */
const engineStepsPerStep = 8;

/** A text, and the states to which it leads. An excluded automaton must fail on all paths, so it has a set of states. */
interface Position {
  readonly text: string;
  readonly ofForm: number;
  readonly ofWanted: number;
  readonly ofExcluded: readonly (readonly number[])[];
}

interface Search {
  /** The texts that a request can have. */
  readonly form: Automaton;
  readonly wanted: Automaton;
  readonly excluded?: readonly Automaton[];
}

/** Finds texts that the expressions of one rule file match, and limits the work that the file can cause. */
export class Examples {
  readonly #automata = new Map<MatchRule, Automaton>();
  #steps = 0;

  /** Grants the full amount of work again, so that one costly kind of search does not prevent the others. */
  renew(): void {
    this.#steps = 0;
  }

  /** @throws TooManySteps */
  spend(steps: number): void {
    this.#steps += steps;
    if (this.#steps > dcrLimits.warningStepsMax) throw new TooManySteps();
  }

  /** Returns the automaton for the texts to which a rule applies. */
  automatonOf(rule: MatchRule): Automaton {
    return this.#automata.getOrInsertComputed(rule, () => {
      const { expression, groupNumber } = rule.pattern;
      const program = new Program(expression);
      this.spend(program.size);
      return new Automaton(program, rule.isCondition ? undefined : groupNumber);
    });
  }

  /** Returns a shortest text that satisfies a search, by a breadth-first walk of the product of its automata. */
  find(search: Search): string | undefined {
    const ofExcluded = search.excluded?.map(() => [initialState]) ?? [];
    const first = { text: '', ofForm: initialState, ofWanted: initialState, ofExcluded };
    const positions = new Map<string, Position>([['', first]]);
    for (const position of positions.values()) {
      if (isFound(search, position)) {
        // The caller runs expressions on the text, in a time that grows with both of their sizes.
        this.spend((position.text.length * search.wanted.program.size) / engineStepsPerStep);
        return position.text;
      }
      for (const next of this.#successorsOf(search, position)) {
        const name = `${next.ofForm} ${next.ofWanted} ${next.ofExcluded.join(' ')}`;
        if (!positions.has(name)) positions.set(name, next);
      }
    }
    return undefined;
  }

  *#successorsOf({ form, wanted, excluded = [] }: Search, from: Position): Generator<Position> {
    const { moves, steps } = wanted.stateOf(from.ofWanted);
    for (const { characters: allowed, to: ofForm } of form.stateOf(from.ofForm).moves) {
      this.spend(steps);
      for (const { characters, to: ofWanted } of moves) {
        for (const character of common(characters, allowed)) {
          const ofExcluded = excluded.map((it, at) =>
            this.#step(it, from.ofExcluded[at]!, character),
          );
          yield { text: from.text + character, ofForm, ofWanted, ofExcluded };
          // Only an excluded automaton can tell the characters of one move apart.
          if (excluded.length === 0) break;
        }
      }
    }
  }

  #step(automaton: Automaton, states: readonly number[], character: string): readonly number[] {
    const reached = new Set<number>();
    this.spend(1);
    for (const id of states) {
      const { moves } = automaton.stateOf(id);
      this.spend(moves.length);
      for (const { characters, to } of moves) if (characters.includes(character)) reached.add(to);
    }
    return [...reached].toSorted((a, b) => a - b);
  }
}

function* common(one: readonly string[], other: readonly string[]): Generator<string> {
  const [few, many] = one.length < other.length ? [one, other] : [other, one];
  for (const character of few) if (many.includes(character)) yield character;
}

function isFound({ form, wanted, excluded = [] }: Search, position: Position): boolean {
  return (
    form.stateOf(position.ofForm).accepts &&
    wanted.stateOf(position.ofWanted).accepts &&
    !excluded.some((it, at) => position.ofExcluded[at]!.some((id) => it.stateOf(id).accepts))
  );
}
