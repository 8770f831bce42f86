import { isPoolName } from '../../base/pool.ts';
import { json, type Answer } from './route.ts';

/** Reads the query parameter `pool`, which ignores case as the rules do. An invalid name yields a 400 response. */
export function poolParameter(query: ReadonlyMap<string, string>): string | undefined | Answer {
  const pool = query.get('pool')?.toLowerCase();
  if (pool === undefined || pool === '') return undefined;
  if (isPoolName(pool)) return pool;
  const error = `${JSON.stringify(pool)} is not a pool name; a name has up to 128 letters, digits, dots, hyphens and underscores`;
  return json(400, { error });
}
