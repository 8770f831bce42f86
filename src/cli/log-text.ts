import { styleText } from 'node:util';
import { isRecord } from '../base/is-record.ts';

/**
 * The characters that a terminal or an editor acts on instead of showing them: controls, which include the line ends
 * and the start of escape sequences, the line and paragraph separators, and the bidirectional controls.
 */
const active = /[\p{Cc}\u2028\u2029\p{Bidi_Control}]/gu;

/** Escapes those characters as JSON does, so that a JSON text stays valid and keeps its value. */
export function inert(text: string): string {
  return text.replaceAll(active, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

type Colour = Parameters<typeof styleText>[0];

/** The names and colours of pino's numeric levels. */
const levels = new Map<unknown, readonly [name: string, colour: Colour]>([
  [10, ['TRACE', 'gray']],
  [20, ['DEBUG', 'gray']],
  [30, ['INFO', 'green']],
  [40, ['WARN', 'yellow']],
  [50, ['ERROR', 'red']],
  [60, ['FATAL', 'red']],
]);

/**
 * Turns a JSON line of the log into text for people: time, level, peer, message and then the other fields.
 * @param keepsLines whether a message or a stack trace may take several lines; otherwise the result is one line
 */
export function textLine(json: string, hasColours: boolean, keepsLines = false): string {
  const { time, level, name, msg = '', ...fields } = JSON.parse(json) as Record<string, unknown>;
  const [label, colour] = levels.get(level) ?? ['LOG', 'gray'];
  const paint = (style: Colour, text: string): string =>
    hasColours ? styleText(style, text, { validateStream: false }) : text;
  const valueText = (value: unknown): string => {
    const stack = stackOf(value);
    if (stack === undefined) return shown(value);
    return keepsLines ? indented(stack) : shown(stack.replaceAll(/\n\s+at /gu, ' < '));
  };
  const pairs = Object.entries(fields).map(
    ([key, value]) => ` ${paint('dim', `${shown(key)}=`)}${valueText(value)}`,
  );
  const message = typeof msg === 'string' ? (keepsLines ? indented : inert)(msg) : shown(msg);
  const head = `${paint('dim', shown(time))} ${paint(colour, label.padEnd(5))} ${shown(name)}`;
  // The fields follow the first line, because they would be overlooked at the end of a stack trace.
  const [first, ...rest] = message.split('\n');
  return [`${head}: ${first}${pairs.join('')}`, ...rest].join('\n');
}

/** Quotes every value that could be mistaken for further fields. */
function shown(value: unknown): string {
  const isPlain = typeof value === 'string' && /^[\w.:/@+[\]-]+$/u.test(value);
  return isPlain ? value : inert(JSON.stringify(value ?? null));
}

/** An error is reduced to its stack trace, which begins with its type and message. */
function stackOf(value: unknown): string | undefined {
  const stack = isRecord(value) ? value['stack'] : undefined;
  return typeof stack === 'string' && stack !== '' ? stack : undefined;
}

/** Indents all lines but the first, so that none can be mistaken for another entry of the log. */
function indented(text: string): string {
  return text
    .split(/\n {0,4}/u)
    .map(inert)
    .join('\n    ');
}
