import { type Logger, type redactOptions, pino, stdTimeFunctions } from 'pino';
import type { Config } from '../host/config/index.ts';
import type { BufferedOutput } from './buffered-output.ts';
import { inert, textLine } from './log-text.ts';

/** The names of log fields that are redacted, down to the third level of nesting. */
const secrets = ['secret', 'token', 'authorization', 'cookie', 'keys'];

/** The redaction options for pino, exported for tests. */
export const redact: redactOptions = {
  paths: secrets.flatMap((name) => [name, `*.${name}`, `*.*.${name}`]),
  censor: (value: unknown) => (isNames(value) ? value : '[secret]'),
};

/**
 * Creates the peer's log, which writes one line for each event to standard error, in the format of `log.format`.
 *
 * @param stderr the buffer that standard error is redirected to
 * @param terminal standard error, if it is a terminal
 * @param isForDeveloper whether the log is text in which a stack trace keeps its lines
 */
export function createLog(
  config: Config,
  stderr: BufferedOutput,
  terminal?: { hasColors(): boolean },
  isForDeveloper = false,
): Logger {
  const { format } = config.log;
  const isText =
    isForDeveloper || format === 'text' || (format === 'auto' && terminal !== undefined);
  const hasColours = terminal?.hasColors() === true;
  const formatted = (json: string): string =>
    isText ? textLine(json, hasColours, isForDeveloper) : inert(json.trimEnd());
  const log = pino(
    {
      level: config.log.level,
      base: { name: config.name },
      timestamp: stdTimeFunctions.isoTime,
      redact,
    },
    { write: (line) => stderr.write(Buffer.from(`${formatted(line)}\n`)) },
  );
  stderr.onRecovered = (dropped) =>
    log.warn(
      { dropped },
      'log lines were dropped because standard error was blocked or failed; check the log collector and its disk',
    );
  return log;
}

/**
 * Returns whether a log field's value is a list of strings. Such a `keys` field holds names, such as those of changed
 * configuration keys, and need not be redacted. Encryption keys are byte arrays, not strings.
 */
function isNames(value: unknown): boolean {
  return Array.isArray(value) && value.every((one) => typeof one === 'string');
}
