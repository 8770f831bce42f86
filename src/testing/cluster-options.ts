import { inspect } from 'node:util';
import { exportFault, exportTypesOf } from '../host/features/script/tools.ts';
import type { ClusterOptions } from './interface.ts';

/** The test of each option's value, and the description of the values that pass. */
const expectations: Record<keyof ClusterOptions, [(value: unknown) => boolean, string]> = {
  peers: [(value) => Number.isInteger(value) && Number(value) > 0, 'a positive integer'],
  seed: [Number.isInteger, 'an integer'],
  rules: [(value) => typeof value === 'string', "text; use readFileSync(path, 'utf8')"],
  script: [(value) => typeof value === 'object' && value !== null, 'an object such as { sip }'],
  settings: [(value) => ['string', 'object'].includes(typeof value), 'YAML text or an object'],
  timing: [(value) => value === 'steady' || value === 'erratic', "'steady' or 'erratic'"],
  store: [(value) => value === 'database' || value === 'memory', "'database' or 'memory'"],
};

/** Rejects the arguments of `simulate` that would otherwise be ignored, since many tests are not type-checked. */
export function checkOptions(module: unknown, options: ClusterOptions): void {
  if (typeof module !== 'function')
    throw new TypeError(
      "simulate needs the module's function createApplication; to test only a script, pass one that answers in place of your servers",
    );
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(expectations, name)) {
      const known = Object.keys(expectations).join(', ');
      throw new TypeError(
        `simulate has no option "${name}"; its options are ${known}, and configuration keys belong in settings`,
      );
    }
    const [isValid, expected] = expectations[name as keyof ClusterOptions];
    if (value === undefined || isValid(value)) continue;
    const shown = inspect(value, { depth: -1 });
    throw new TypeError(`The option ${name} of simulate is ${shown}, but must be ${expected}`);
  }
  const fault = options.script && exportFault(exportTypesOf(options.script));
  if (fault !== undefined) throw new TypeError(`The option script of simulate ${fault}`);
}
