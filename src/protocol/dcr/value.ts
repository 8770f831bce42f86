/**
 * The result of one evaluation step: a non-empty string, null for no value, or undefined while an ENUM lookup is
 * pending, which stops the evaluation immediately.
 */
export type Value = string | null | undefined;

/** Reads a value from the SIP or HTTP request that the rules evaluate (the subject). */
export type Read<Subject> = (subject: Subject) => Value;

/** Converts an absent or empty string to null. */
export function valueOf(text: string | undefined): string | null {
  return text === undefined || text === '' ? null : text;
}
