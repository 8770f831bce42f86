import { type EnvFile, variablesIn } from './env-file.ts';
import type { Problem } from './problem.ts';
import type { ConfigWorld } from './resolve.ts';

/*
 * Finds the lines of an env file that do not take effect as they were typed. The parser skips or shortens such lines in
 * silence, so each line is compared with its result. A warning quotes nothing, because any part of a line may be a secret.
 */

type Warning = Pick<Problem, 'message' | 'remedy'>;

/** A file of another format would otherwise get a warning for each line. */
const warningsMax = 100;

/** A line with its line end, extended to the closing quote of a value that spans several lines. */
const lines = /(?:[^\n#=]*=[ \t]*(["'`])[^]*?\1)?[^\n]*\n?/gu;

/** Node reads these variables before any program runs. */
const startVariables =
  /^(?:NODE_(?:OPTIONS|EXTRA_CA_CERTS|USE_ENV_PROXY|USE_SYSTEM_CA|PATH|DEBUG|NO_WARNINGS|ICU_DATA|COMPILE_CACHE)|SSL_CERT_(?:FILE|DIR)|OPENSSL_CONF|UV_THREADPOOL_SIZE)$/u;

/** @param env the environment of the process, without the variables of the file */
export function envFileWarnings([file, text]: EnvFile, env: ConfigWorld['env']): Problem[] {
  const variables = variablesIn(text);
  const problems: Problem[] = [];
  let line = 1;
  for (const [typed] of text.replaceAll(/\r\n?/gu, '\n').matchAll(lines)) {
    const warning = warningOf(typed.trim(), variables, env);
    if (warning !== undefined) problems.push({ file, line, column: 1, ...warning });
    line += typed.split('\n').length - 1;
  }
  return problems.slice(0, warningsMax);
}

function warningOf(
  line: string,
  variables: ReadonlyMap<string, string>,
  env: ConfigWorld['env'],
): Warning | undefined {
  if (line === '' || line.startsWith('#')) return undefined;
  const [[name, value] = []] = variablesIn(line);
  if (name === undefined || value === undefined)
    return {
      message: 'this line is ignored, because it does not have the form NAME=value',
      remedy: 'use only letters, digits and _ in a name, and quote a value of several lines',
    };
  const misread = misreading(line.slice(line.search(/[=:]/u) + 1), value);
  if (misread !== undefined) return misread;
  if (variables.get(name) !== value)
    return {
      message: 'another line replaces or changes the value on this line',
      remedy: 'set each variable once, and begin its value on the same line',
    };
  if (!startVariables.test(name) || env[name] !== undefined) return undefined;
  return {
    message: `${name} has no effect in this file, because Node reads it before the peer starts`,
    remedy: "set it in the peer's own environment, such as its systemd unit or container",
  };
}

/** Compares the text after the equals sign with the value that the parser has made of it. */
function misreading(typed: string, value: string): Warning | undefined {
  const [quote] = /^["'`]/u.exec(typed.trimStart()) ?? [];
  if (quote === undefined)
    return /^[^#]*(?<!\s)#/u.test(typed)
      ? { message: 'the value ends at #, which begins a comment', remedy: 'quote the value' }
      : undefined;
  const expanded = quote === '"' ? typed.replaceAll('\\n', '\n') : typed;
  if (expanded.trimStart().startsWith(quote + value + quote) && !value.includes(`\\${quote}`))
    return undefined;
  return {
    message: 'the quotes of this value do not match, and a backslash does not escape them',
    remedy: 'enclose the whole value in a kind of quote that it does not contain: ", \' or `',
  };
}
