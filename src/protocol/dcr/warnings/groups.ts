import type { MatchRule } from './items.ts';
import { alphabet, otherCharacter, type Program } from './program.ts';
import type { Section } from './section.ts';

/** RE2 compiles alternatives such as `v1|v2` to a character class, so a class of this size still lists fixed words. */
const choicesMax = 4;

/** Checks that the first group of an expression is the one that its author means. */
export function wrongGroup(rule: MatchRule, { examples, result }: Section): string | undefined {
  const { program } = examples.automatonOf(rule);
  const { groupCount } = rule.pattern;
  if (groupCount === 0) return undefined;
  examples.spend(program.size * groupCount);
  if (isRepeated(program))
    return 'only the last repetition of the first group is returned; repeat inside the group, as in ([0-9]+)';
  if (varies(program, 1) || (result === 'pool' && namesResults(program))) return undefined;
  for (let group = 2; group <= groupCount; group++) {
    if (isValue(program, group))
      return 'only the first group is returned, which is a fixed word; write (?:…) for each group that is not the value';
  }
  return undefined;
}

/** Checks that the text which an expression returns varies between requests. */
export function fixedText(rule: MatchRule, { examples, result }: Section): string | undefined {
  const { program } = examples.automatonOf(rule);
  const { groupNumber } = rule.pattern;
  if (varies(program, groupNumber) || (groupNumber > 0 && namesResults(program))) return undefined;
  return `the ${result} is the fixed text that the expression matches; put a group such as ([0-9]+) around the part that varies, or set "return" to a variable or to constant.NAME`;
}

/** Whether a group has a character class, and so more than a list of fixed words. */
function varies(program: Program, group: number): boolean {
  return program.bodyOf(group).some((at) => {
    const characters = program.isClass(at) ? program.charactersOf(at)! : [];
    const isWide = characters.length > choicesMax || characters.includes(otherCharacter);
    return isWide && !isLoneDot(program, at);
  });
}

function isDot(program: Program, at: number): boolean {
  return program.charactersOf(at)?.length === alphabet.length;
}

/** A dot that is not repeated is nearly always the unescaped dot of a name. */
function isLoneDot(program: Program, at: number): boolean {
  const next = program.successorsOf(at)[0]!;
  return isDot(program, at) && program.charactersOf(next) !== undefined && !program.isClass(next);
}

/** A group such as (sales|support) names its results on purpose. So does (sales), if there is nothing else to return. */
function namesResults(program: Program): boolean {
  const body = program.bodyOf(1);
  const hasChoice = body.some((at) => program.isClass(at) || program.successorsOf(at).length > 1);
  return body.some((at) => isOfWord(program, at)) && (hasChoice || !varies(program, 0));
}

function isOfWord(program: Program, at: number): boolean {
  return program.charactersOf(at)?.some((it) => /[\p{L}\d+]/u.test(it)) === true;
}

function isRepeated(program: Program): boolean {
  const starts = new Set(program.startsOf(1));
  const ends = program.bodyOf(1).filter((at) => program.ends(at, 1));
  return program.reachableFrom(ends).some((at) => starts.has(at));
}

/** The group (.*), or one that begins with a delimiter, only skips the rest of a path or a port. */
function isValue(program: Program, group: number): boolean {
  const first = program.reachableFrom(
    program.startsOf(group),
    (at) => program.ends(at, group) || program.charactersOf(at) !== undefined,
  );
  return (
    varies(program, group) &&
    !(first.some((at) => program.ends(at, group)) && first.some((at) => isDot(program, at))) &&
    first.some((at) => isOfWord(program, at))
  );
}
