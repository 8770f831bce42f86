import type { SessionData } from '../../sessions/catalog/session-data.ts';
import type { AdminOptions } from '../admin-client.ts';
import type { CliOutput } from '../output.ts';
import { jsonText } from './json-text.ts';

/** Prints the result of a command, as text or as JSON. */
export function report(result: object, text: string, { json }: AdminOptions, out: CliOutput): void {
  out.progress?.('');
  out.out(`${json === true ? jsonText(result) : text}\n`);
}

export function titleOf({ digest, name }: SessionData): string {
  return name === undefined ? digest : `${digest}  ${jsonText(name)}`;
}
