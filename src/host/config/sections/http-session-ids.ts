import { RE2JS } from 're2js';
import { z } from 'zod';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { parameterName, type Parsed } from '../values.ts';

const headerName = z
  .string()
  .regex(
    /^[\w!#$%&'*+.^`|~-]{1,128}$/u,
    'is not a valid header name; write the name without a colon',
  );
const expression = z.string().min(1).max(1_024);

const entry = z.strictObject({
  response: z
    .strictObject({
      header: z.exactOptional(headerName).describe('Response header that holds the ID.'),
      json: z
        .exactOptional(z.string().min(1).max(256))
        .describe(
          'Member of a JSON response body that holds the ID. Write `data.token` for a nested member.',
        ),
      match: z
        .exactOptional(expression)
        .describe(
          'Regular expression (RE2) whose first group extracts the ID from that value. By default, the whole value is the ID.',
        ),
    })
    .describe('Where a backend issues the ID. Set either `header` or `json`.'),
  request: z
    .strictObject({
      header: z.exactOptional(headerName).describe('Request header that holds the ID.'),
      path: z
        .exactOptional(expression)
        .describe(
          'Regular expression (RE2) whose first group extracts the ID from the path, without the query.',
        ),
      parameter: z.exactOptional(parameterName).describe('Query parameter that holds the ID.'),
    })
    .describe('Where a client returns the ID. Set one of `header`, `path` and `parameter`.'),
});

export const sessionIds = z
  .array(entry)
  .max(16)
  .default([])
  .describe(
    'Session IDs that backends issue to clients without cookies. A request with such an ID goes to the instance that issued it. `Mcp-Session-Id` needs no entry. Use the same list on all peers.',
  );

/** Checks that each entry of `http.sessionIds` names one place on each side, and that its expressions are usable. */
export function sessionIdErrors(entries: readonly Parsed<typeof entry>[]): ConfigError[] {
  return entries.flatMap(({ response, request }, at) => {
    const path = ['http', 'sessionIds', at];
    return [
      ...placeErrors([...path, 'response'], response, ['header', 'json']),
      ...placeErrors([...path, 'request'], request, ['header', 'path', 'parameter']),
      ...expressionErrors([...path, 'response', 'match'], response.match),
      ...expressionErrors([...path, 'request', 'path'], request.path),
    ];
  });
}

function placeErrors(path: KeyPath, side: object, places: readonly string[]): ConfigError[] {
  const count = places.filter((place) => place in side).length;
  if (count === 1) return [];
  const message = `the session ID must be in one place, but ${count} are named`;
  return [valueError(path, message, `set exactly one of ${places.join(', ')}`)];
}

function expressionErrors(path: KeyPath, text: string | undefined): ConfigError[] {
  if (text === undefined) return [];
  let compiled: RE2JS;
  try {
    compiled = RE2JS.compile(text);
  } catch (error) {
    const message = `the regular expression is invalid: ${(error as Error).message}`;
    return [
      valueError(path, message, 'use RE2 syntax, which has no look-around or back-references'),
    ];
  }
  if (compiled.programSize() > httpLimits.issuedIdPatternProgramMax) {
    return [valueError(path, 'the regular expression is too large', 'use smaller {n,m} counts')];
  }
  if (compiled.groupCount() > 0) return [];
  const remedy = 'put parentheses around the session ID, as in /files/([^/?]+)';
  return [valueError(path, 'the regular expression has no capturing group', remedy)];
}
