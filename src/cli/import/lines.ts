import type { Setting } from './setting.ts';

type Scalar = string | number;

/** A value in the generated file, and the input setting that it came from. */
export interface Value {
  readonly value: Scalar | readonly Scalar[];
  readonly from: Setting | undefined;
}

/**
 * A line of the generated YAML file. It records the Restcomm setting that each of its values came from, so that an
 * error in a value can be reported at that setting's line in the Restcomm file.
 */
export interface Line {
  readonly text: string;
  readonly origins: readonly { readonly column: number; readonly from: Setting }[];
}

/** A template tag that builds a line of YAML and quotes its values where necessary. */
export function line(parts: TemplateStringsArray, ...values: readonly (Value | Scalar)[]): Line {
  let text = parts[0]!;
  const origins: Line['origins'][number][] = [];
  values.forEach((entry, at) => {
    const { value, from } = typeof entry === 'object' ? entry : { value: entry, from: undefined };
    if (from !== undefined) origins.push({ column: text.length + 1, from });
    text += typeof value === 'object' ? `[${value.map(scalar).join(', ')}]` : scalar(value);
    text += parts[at + 1]!;
  });
  return { text, origins };
}

/** Concatenates pieces into one line. */
export function joined(...pieces: readonly Line[]): Line {
  return pieces.reduce((whole, { text, origins }) => ({
    text: whole.text + text,
    origins: [
      ...whole.origins,
      ...origins.map(({ column, from }) => ({ column: column + whole.text.length, from })),
    ],
  }));
}

/** Comments a line out and keeps its indentation. */
export function comment({ text }: Line): Line {
  return { text: text.replace(/^ */u, (blanks) => `${blanks}# `), origins: [] };
}

/**
 * Returns the Restcomm setting from which the value at a position in the generated YAML file was derived. If no value
 * is at that column, the nearest earlier value on the line is used.
 */
export function originOf(lines: readonly Line[], row: number, column: number): Setting | undefined {
  const origins = lines[row - 1]?.origins ?? [];
  return (origins.findLast((origin) => origin.column <= column) ?? origins[0])?.from;
}

/** Converts digits to a number. Other text is kept, so that validation rejects it with its position. */
export function numberOf(text: string): Scalar {
  return /^\d+$/u.test(text) ? Number(text) : text;
}

/** The words that YAML 1.1 or 1.2 reads as a boolean or null unless they are quoted. */
const noText = /^(?:true|false|null|yes|no|on|off|y|n)$/iu;

function scalar(value: Scalar): string {
  if (typeof value === 'number') return String(value);
  const isPlain = /^(?:\d+(?:\.\d+){3}(?:\/\d+)?|[a-z][\w-]*(?:\.[a-z]+)*)$/iu.test(value);
  if (isPlain && !noText.test(value)) return value;
  return /^[\x20-\x7e]*$/u.test(value) ? `'${value.replaceAll("'", "''")}'` : JSON.stringify(value);
}
