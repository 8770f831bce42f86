/**
 * A reporter that lists only the failed tests, each with the start of its message. A suite prints this list last,
 * because a CI service may show only the end of a long log.
 */
import { relative } from 'node:path';
import type { TestEvent } from 'node:test/reporters';

const messageLinesMax = 12;

// eslint-disable-next-line no-restricted-syntax -- Node loads a reporter by its default export.
export default async function* summarise(events: AsyncIterable<TestEvent>): AsyncIterable<string> {
  for await (const event of events) {
    if (event.type !== 'test:fail') continue;
    const { name, file = '', details } = event.data;
    const { error } = details;
    if ('failureType' in error && error.failureType === 'subtestsFailed') continue;
    const { message } = error.cause instanceof Error ? error.cause : error;
    const lines = message.split('\n').filter((line) => line.trim() !== '');
    yield `${relative('.', file)}: ${name}\n`;
    for (const line of lines.slice(0, messageLinesMax)) yield `  ${line}\n`;
  }
}
