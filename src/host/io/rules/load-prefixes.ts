import { subtle } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { decodeFile } from '../../../base/file-text.ts';
import { readBoundedFile } from '../../config/bounded-file.ts';
import type { Config } from '../../config/index.ts';
import { formatProblem } from '../../config/problem.ts';
import { declaredPools } from '../../config/sections/pools.ts';
import {
  formatRuleError,
  nationalWarnings,
  readPrefixes,
  type PrefixTable,
  type RuleError,
} from '../../../protocol/dcr/index.ts';
import { dcrLimits } from '../../../protocol/dcr/limits.ts';

export interface LoadedPrefixes {
  readonly table: PrefixTable;
  /** Names the columns from which the prefixes were read. */
  readonly source: string;
  /** The SHA-256 of the file in base64url. */
  readonly digest: string;
}

/** The event loop runs after this many rows, which take about a millisecond, so that a reload delays no call. */
const rowsPerTurn = 250;

/**
 * Loads the table of `rules.prefixes`, if there is one. Rejects with one line for each error in the file.
 * @param warn receives the warnings. A running peer omits it, because the search for national numbers would delay calls.
 */
export async function loadPrefixes(
  config: Config,
  warn?: (warning: RuleError) => void,
): Promise<LoadedPrefixes | undefined> {
  const { prefixes: file } = config.rules;
  if (file === undefined) return undefined;
  const bytes = await readBoundedFile(file, dcrLimits.prefixFileBytesMax).catch(
    (error: unknown) => {
      throw new Error(`${file}: error: the file cannot be read: ${(error as Error).message}`);
    },
  );
  // Unlike `createHash`, this function runs in the thread pool.
  const digest = Buffer.from(await subtle.digest('SHA-256', bytes as Buffer<ArrayBuffer>)).toString(
    'base64url',
  );
  if (/^(?:504b0304|d0cf11e0)$/u.test(bytes.toString('hex', 0, 4)))
    throw new Error(`${file}: error: the file is a workbook and not text; save it as "CSV UTF-8"`);
  const decoded = decodeFile(bytes);
  const remedy = 'save the file as UTF-8, which Excel calls "CSV UTF-8"';
  if (!decoded.ok) throw new Error(formatProblem({ file, ...decoded.problem, remedy }));
  const reader = readPrefixes(decoded.text, file, declaredPools(config));
  for (let rows = 0; ; rows++) {
    if (rows % rowsPerTurn === 0) await setImmediate();
    const { done, value } = reader.next();
    if (done !== true) continue;
    if (!value.ok) throw new Error(value.errors.map(formatRuleError).join('\n'));
    if (warn !== undefined) {
      const countries = new Set(config.trunks.flatMap(({ numbers }) => numbers?.country ?? []));
      [...value.warnings, ...nationalWarnings(value.withoutPlus, [...countries])].forEach(warn);
    }
    return { table: value.table, source: value.source, digest };
  }
}
