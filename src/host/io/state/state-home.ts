import { isAbsolute, join } from 'node:path';

/** The folder that contains a user's or a service's default data folders. */
export interface StateHome {
  readonly folder: string;
  /** Whether systemd has provided the folder for one unit, so that its peer may use the folder itself. */
  readonly isOfUnit: boolean;
}

/**
 * Returns the platform's place for a program's state. Relative paths are ignored, as the XDG Base Directory
 * Specification demands.
 *
 * @param home returns the user's home folder, or throws if there is none
 * @throws Error if the user has no such place
 */
export function stateHome(
  env: NodeJS.ProcessEnv,
  platform: NodeJS.Platform,
  home: () => string,
): StateHome {
  // systemd separates the folders of `StateDirectory=` with colons.
  const [ofUnit = ''] = (env['STATE_DIRECTORY'] ?? '').split(':');
  if (isAbsolute(ofUnit)) return { folder: ofUnit, isOfUnit: true };
  const chosen = env['XDG_STATE_HOME'] ?? '';
  const usual = platform === 'darwin' ? 'Library/Application Support' : '.local/state';
  const parent = isAbsolute(chosen) ? chosen : join(home(), usual);
  if (!isAbsolute(parent)) throw new Error('this user has no home folder');
  return { folder: join(parent, 'sailring'), isOfUnit: false };
}

/** The `StateDirectory` of `deploy/sailring.service`. */
const shippedUnit = { STATE_DIRECTORY: '/var/lib/sailring' };

/** Returns this process's state home, and then those that a start from a shell or by the shipped unit would have. */
export function stateHomes(
  env: NodeJS.ProcessEnv,
  platform: NodeJS.Platform,
  home: () => string,
): StateHome[] {
  return [env, { XDG_STATE_HOME: env['XDG_STATE_HOME'] }, {}, shippedUnit].flatMap((variables) => {
    try {
      return stateHome(variables, platform, home);
    } catch {
      // A service's user may have no home folder.
      return [];
    }
  });
}
