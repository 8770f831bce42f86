import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { checkShape } from '../../../src/host/config/schema.ts';
import { shapeErrors } from '../../../src/host/config/shape-errors.ts';

/** Returns the errors in health settings, which must be the same at the top level and in a pool. */
function errorsOf(health: object): string {
  const [top, ofPool] = [{ health }, { pools: { a: { health } } }].map((content) => {
    const result = checkShape(content);
    const errors = result.ok ? [] : shapeErrors(result.issues);
    return errors.map(({ message, remedy }) => `${message}; ${remedy}`).join('\n');
  });
  assert.equal(ofPool!.replaceAll('pools.a.', ''), top);
  return top!;
}

describe('The settings of an HTTP health check', () => {
  it('accept statuses as other load balancers write them', () => {
    for (const expectedStatuses of [200, '200', '2XX', '200-399', '200, 204', [200, '3xx', 401]])
      assert.equal(errorsOf({ expectedStatuses }), '');
  });

  for (const [health, error] of [
    [{ expectedStatuses: [] }, /expectedStatuses is empty/],
    [{ expectedStatuses: 'ok' }, /"ok" is neither an HTTP status nor a range/],
    [{ expectedStatuses: '200,' }, /neither an HTTP status nor a range/],
    [{ expectedStatuses: [200, '399-200'] }, /\[1\] "399-200" .* write 200-399/],
    [{ expectedStatuses: '1xx' }, /from 200 to 599/],
    [{ expectedStatuses: 600 }, /from 200 to 599/],
    [{ host: 'https://shop.example.com' }, /neither host nor host:port/],
    [{ host: 'a\r\nCookie: b' }, /neither host nor host:port/],
    [{ port: 0 }, /port must be at least 1/],
    [{ fall: 0 }, /fall must be at least 1/],
  ] as const) {
    it(`reject ${JSON.stringify(health)}`, () => assert.match(errorsOf(health), error));
  }
});
