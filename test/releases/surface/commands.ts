import { mock } from 'node:test';
import { Command, type Argument, type Option } from 'commander';
import type * as Program from '../../../src/cli/program.ts';
import { demand } from '../facts.ts';
import { importFrom } from './tree.ts';

/** Returns the commands with their arguments and options. */
export async function commandFacts(tree: string): Promise<string[]> {
  const { runProgram } = await importFrom<typeof Program>(tree, 'src/cli/program.ts');
  // No release exports its command tree, so it is taken from the call that would run a command.
  const parse = mock.method(Command.prototype, 'parseAsync', () => Promise.resolve());
  const ignore = (): void => undefined;
  await runProgram([], { out: ignore, err: ignore, readStdin: () => Promise.resolve(Buffer.of()) });
  parse.mock.restore();
  return factsOf('command sailring', parse.mock.calls[0]!.this as Command);
}

function factsOf(subject: string, command: Command): string[] {
  const { commands, options, registeredArguments } = command;
  const exists = `${subject}: exists`;
  const required = registeredArguments.filter((argument) => argument.required).length;
  return [
    exists,
    ...command.aliases().map((alias) => `${subject}: is also called ${alias}`),
    ...(required === 0 ? [] : [demand(exists, `at least ${required} arguments`)]),
    ...options.filter((it) => it.mandatory).map(({ long }) => demand(exists, `option ${long!}`)),
    ...registeredArguments.flatMap((it, at) => valueFacts(`${subject} argument ${at + 1}`, it)),
    ...options.flatMap((option) => optionFacts(`${subject} ${option.long!}`, option)),
    ...commands.flatMap((inner) => factsOf(`${subject} ${inner.name()}`, inner)),
  ];
}

function optionFacts(subject: string, option: Option): string[] {
  const { short, envVar, required, optional } = option;
  return [
    ...(required ? [] : [`${subject}: may stand alone`]),
    ...(required || optional ? valueFacts(subject, option) : []),
    ...(short === undefined ? [] : [`${subject}: is also called ${short}`]),
    ...(envVar === undefined ? [] : [`${subject}: is also read from $${envVar}`]),
  ];
}

function valueFacts(subject: string, value: Argument | Option): string[] {
  const kinds = value.argChoices?.map((word) => JSON.stringify(word)) ?? ['string'];
  // Where a command applies a default itself, only the help states it.
  const stated = /\(default: ([\w.-]+)\)/u.exec(value.description)?.[1];
  const preset = (value.defaultValue as string | number | undefined) ?? stated;
  return [
    ...kinds.map((kind) => `${subject}: may be ${kind}`),
    ...(value.variadic ? [`${subject}: takes several values`] : []),
    ...(preset === undefined ? [] : [`${subject}: defaults to ${preset}`]),
  ];
}
