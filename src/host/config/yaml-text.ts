import { decodeFile } from '../../base/file-text.ts';
import type { Problem } from './problem.ts';

export type YamlText =
  | { readonly ok: true; readonly text: string }
  | { readonly ok: false; readonly problem: Problem };

/**
 * Decodes a YAML file and converts all line ends to LF (YAML 1.2 section 5.4).
 * @param file the name shown in the error
 */
export function decodeYaml(bytes: Uint8Array, file: string): YamlText {
  const decoded = decodeFile(bytes);
  if (!decoded.ok) return { ok: false, problem: { file, ...decoded.problem } };
  return { ok: true, text: decoded.text.replaceAll(/\r\n?/gu, '\n') };
}
