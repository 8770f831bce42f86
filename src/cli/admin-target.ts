import { statSync } from 'node:fs';
import { readBoundedFileSync } from '../host/config/bounded-file.ts';
import { configLimits } from '../host/config/limits.ts';
import { defaultPorts } from '../host/config/ports.ts';
import { formatProblem } from '../host/config/problem.ts';

/*
 * Finds the admin server and its token for a command. Options take precedence over environment variables, and these
 * over the configuration file at the default location.
 */

/** The environment variable with the admin server's address. */
export const adminVariable = 'SAILRING_ADMIN';
/** The environment variable with the token. */
export const tokenVariable = 'SAILRING_ADMIN_TOKEN';
/** The configuration file that the systemd unit and the container image use. */
export const defaultConfigFile = '/etc/sailring/peer.yaml';

const defaultUrl = `http://127.0.0.1:${defaultPorts.admin}`;

export interface TargetOptions {
  /** The URL of the peer's admin server, from `--admin` or the environment. */
  readonly admin?: string | undefined;
  readonly tokenFile?: string;
  /** The peer's configuration file. */
  readonly config?: string;
}

export interface AdminTarget {
  readonly url: string;
  readonly token: string | undefined;
  /** The next step to print if the server cannot be reached. */
  readonly addressRemedy: string;
  /** The next step to print if the server rejects the token. */
  readonly tokenRemedy: string;
}

/** @throws if `--token-file` or `--config` names a file that cannot be used */
export async function findAdminTarget(
  options: TargetOptions,
  defaultFile: string = defaultConfigFile,
): Promise<AdminTarget> {
  const { admin, config, tokenFile } = options;
  const optionToken = tokenFile === undefined ? undefined : await readToken(tokenFile);
  const plain: AdminTarget = {
    url: admin ?? defaultUrl,
    token: optionToken ?? process.env[tokenVariable],
    addressRemedy: `check that the peer is running, and pass its configuration with --config, or set --admin or ${adminVariable} to its admin.listen address`,
    tokenRemedy: `pass the token with --token-file or ${tokenVariable}`,
  };
  if (config !== undefined) {
    const found = await targetIn(config, plain);
    if (typeof found === 'string') throw new Error(found);
    return {
      ...(admin === undefined ? found : plain),
      token: optionToken ?? found.token ?? plain.token,
    };
  }
  return isAbsent(defaultFile) ? plain : withDefaultFile(defaultFile, admin, plain);
}

async function withDefaultFile(
  file: string,
  admin: string | undefined,
  plain: AdminTarget,
): Promise<AdminTarget> {
  const found = await targetIn(file, plain);
  if (typeof found === 'string')
    return admin === undefined ? { ...plain, addressRemedy: found, tokenRemedy: found } : plain;
  // The user has not named this file, so its token is never sent to another server than its own.
  if (admin !== undefined && new URL(admin).origin !== new URL(found.url).origin) return plain;
  return { ...found, token: plain.token ?? found.token };
}

/** Returns the admin server that a configuration file describes, or an error message. */
async function targetIn(file: string, plain: AdminTarget): Promise<AdminTarget | string> {
  // Loading the schema takes time, so it happens only if there is a file to read.
  const { loadAdminAccess } = await import('../host/config/admin-access.ts');
  const access = loadAdminAccess(file);
  if (!access.ok)
    return `cannot take the admin address from the configuration (you may need sudo): ${formatProblem(access.problem)}`;
  const { address, token, tokenProblem } = access;
  return {
    url: `http://${address}`,
    token,
    addressRemedy: `this address is admin.listen in ${file}; check that the peer is running, and if you changed that key, restart the peer or pass its old address with --admin`,
    tokenRemedy:
      tokenProblem === undefined
        ? `if you changed admin.token in ${file}, check that file and run "sailring reload" with it, or send SIGHUP if you removed the token; otherwise ${plain.tokenRemedy}`
        : `${formatProblem(tokenProblem)}; or ${plain.tokenRemedy}`,
  };
}

/** A file in a folder that this user may not enter does not count as absent, so that errors can mention it. */
export function isAbsent(file: string): boolean {
  try {
    return statSync(file, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}

async function readToken(file: string): Promise<string> {
  const { lenientText } = await import('../base/file-text.ts');
  try {
    return lenientText(readBoundedFileSync(file, configLimits.secretFileBytesMax)).trim();
  } catch (error) {
    throw new Error(`cannot read --token-file: ${(error as Error).message}`, { cause: error });
  }
}
