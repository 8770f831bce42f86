import type { Server } from '../../base/server.ts';
import { registration, registrationKeys } from './sections/instances.ts';
import { shapeErrors } from './shape-errors.ts';

/** Validates the settings that a remote server sends when it registers itself. An error includes a remedy. */
export function readRegistration(
  name: string,
  configured: Readonly<Record<string, unknown>>,
): { readonly ok: true; readonly server: Server } | { readonly ok: false; readonly error: string } {
  const result = registration.safeParse(configured, { reportInput: true });
  if (result.success) return { ok: true, server: { name, ...result.data } };
  const [issue] = result.error.issues;
  if (issue?.code === 'unrecognized_keys') {
    const known = registrationKeys.join(', ');
    return {
      ok: false,
      error: `unknown key "${issue.keys[0]!}"; valid keys: ${known}`,
    };
  }
  const [found] = shapeErrors([issue!]);
  return { ok: false, error: `${found!.message}; ${found!.remedy}` };
}
