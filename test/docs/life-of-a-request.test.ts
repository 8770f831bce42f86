import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';

const root = new URL('../../', import.meta.url);
const page = readFileSync(new URL('internals/life-of-a-request.md', root), 'utf8');
const steps = page.split('\n').filter((line) => /^\d+\. /.test(line));

/** Whether a source file defines a function or method with this name. A call of it does not count. */
function defines(source: string, name: string): boolean {
  const modifiers = '(?:export |async |protected |override |readonly )*(?:function )?';
  return new RegExp(`^ *${modifiers}${name}(?: = )?\\((?:.*\\{)?$`, 'm').test(source);
}

describe('The page "The life of a request"', () => {
  it('has its steps in the form that is checked here', () => {
    assert.ok(steps.length > 30);
  });

  for (const step of steps) {
    const [, path, name] = /^\d+\. `(.+?)` `(.+?)`: /.exec(step) ?? [];
    it(`leads to ${path ?? step} ${name ?? ''}`, () => {
      assert.ok(path !== undefined && name !== undefined, 'a step is `file` `function`: text');
      const source = readFileSync(new URL(`src/${path}`, root), 'utf8');
      assert.ok(defines(source, name), `src/${path} has no function ${name}`);
    });
  }
});
