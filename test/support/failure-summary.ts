/**
 * A reporter that lists only the failed tests, each with the start of its error. The full suite prints this list last,
 * because a CI service may show only the end of a long log. `reporter.ts` receives the same events first, and adds the
 * cause to the event of a crashed file.
 */
import { relative } from 'node:path';
import type { TestEvent } from 'node:test/reporters';
import { inspect } from 'node:util';

/** This leaves room for all lines that `reporter.ts` keeps of a crash. */
const linesMax = 24;
const lineLengthMax = 300;
/** These types of failure only follow from the failure of another test. */
const consequences: readonly unknown[] = ['subtestsFailed', 'cancelledByParent'];
const emptyLineOrStackFrame = /^\s*$|^\s+at /u;

// eslint-disable-next-line eslint-js/no-restricted-syntax -- Node loads a reporter by its default export.
export default async function* summarise(events: AsyncIterable<TestEvent>): AsyncIterable<string> {
  for await (const event of events) {
    if (event.type !== 'test:fail') continue;
    const { name, file = '', details, skip, todo } = event.data;
    const { error } = details;
    if (skip !== undefined || todo !== undefined) continue;
    if ('failureType' in error && consequences.includes(error.failureType)) continue;
    const lines = inspect(Object.hasOwn(error, 'cause') ? error.cause : error)
      .split('\n')
      .filter((line) => !emptyLineOrStackFrame.test(line));
    yield `${relative('.', file)}: ${name}\n`;
    for (const line of lines.slice(0, linesMax)) yield `  ${line.slice(0, lineLengthMax)}\n`;
  }
}
