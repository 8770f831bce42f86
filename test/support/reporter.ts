/**
 * Node's `spec` reporter, with a cause for each test file whose process fails outside any test. Node lists such a file
 * only as "test failed", and the process's own message is lost among the thousands of lines before that list. For
 * the same reason, the tests that a starved machine has kept from being judged are repeated at the end.
 */
import { resolve } from 'node:path';
import { Readable } from 'node:stream';
import { spec, type TestEvent } from 'node:test/reporters';
import { notJudged } from './starvation.ts';

const stderrLinesMax = 20;
const unjudged: string[] = [];

async function* withCauses(events: AsyncIterable<TestEvent>): AsyncIterable<TestEvent> {
  const stderr = new Map<string, string[]>();
  for await (const event of events) {
    if (event.type === 'test:stderr') {
      const file = resolve(event.data.file);
      const lines = [...(stderr.get(file) ?? []), event.data.message.trimEnd()];
      stderr.set(file, lines.slice(-stderrLinesMax));
    } else if (event.type === 'test:pass' && String(event.data.skip).startsWith(notJudged)) {
      unjudged.push(`WARNING: "${event.data.name}" was ${String(event.data.skip)}\n`);
    } else if (event.type === 'test:fail') {
      const { error } = event.data.details;
      if ('exitCode' in error && 'signal' in error) {
        const end = typeof error.signal === 'string' ? error.signal : String(error.exitCode);
        const lines = stderr.get(resolve(event.data.file ?? '')) ?? [];
        const cause = new Error(
          [`the process of this file ended with ${end}`, ...lines].join('\n'),
        );
        cause.stack = cause.message;
        Object.assign(error, { cause });
      }
    }
    yield event;
  }
}

// eslint-disable-next-line eslint-js/no-restricted-syntax -- Node loads a reporter by its default export.
export default async function* report(events: AsyncIterable<TestEvent>): AsyncIterable<unknown> {
  for await (const text of Readable.from(withCauses(events)).compose(new spec())) yield text;
  yield* unjudged;
}
