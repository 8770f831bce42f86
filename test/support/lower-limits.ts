import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';

type NumbersOf<Limits> = {
  readonly [Name in keyof Limits as Limits[Name] extends number ? Name : never]?: number;
};

/**
 * Lowers members of an object from a `limits.ts` until the test ends, so that the test reaches them with little work.
 * Call it once for each member, before you build the code under test. A module that copies a limit while it loads keeps
 * the real value. Tests that run concurrently, or that judge time or memory at the real size, must not use this.
 */
export function lowerLimits<Limits extends object>(
  t: Pick<TestContext, 'after'>,
  limits: Limits,
  lowered: NoInfer<NumbersOf<Limits>>,
): void {
  for (const [name, value] of Object.entries(lowered)) {
    const real: unknown = Reflect.get(limits, name);
    assert.ok(Number(value) < Number(real), `${name} is already ${String(real)}`);
    Object.assign(limits, { [name]: value });
    t.after(() => void Object.assign(limits, { [name]: real }));
  }
}
