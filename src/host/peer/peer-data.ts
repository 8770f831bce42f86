import { randomBytes } from 'node:crypto';
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import { formatHostPort } from '../../base/network.ts';
import { isLoopback } from '../config/address.ts';
import { storeOf, usesDefaultStore, type Config } from '../config/index.ts';
import { findsOthers } from '../config/sections/discovery.ts';
import { generatedStampKeys } from '../config/sections/stamps.ts';
import { AlreadyRunning, openDefaultFolder } from '../io/state/default-folder.ts';
import type { DefaultFolder, FolderUser } from '../io/state/default-folder.ts';
import { storedStampSecret, withinTimeout } from '../io/state/secret-file.ts';
import { stateHome } from '../io/state/state-home.ts';
import { claimStore } from './earlier-store.ts';

/**
 * The data folder and the stamp key that a peer uses if its configuration names none. Only `sailring start` adds them to
 * a configuration, so no other command creates a file. Afterwards `config.dataDir` is the peer's folder. It is undefined
 * only in further worker processes, and if no folder can be created.
 */
export interface PeerData {
  readonly defaultFolder?: string;
  /** The secret of the generated stamp key, in base64url. */
  readonly secret: string;
  /** The {@link Config.memberSecret} of a peer that was meant to be alone when it started, or has been given one. */
  readonly memberSecret?: string | undefined;
}

export interface OpenPeerData extends PeerData, Pick<DefaultFolder, 'release'> {}

/** A supervisor passes its data to its worker processes in this variable, so they share one key even without a disk. */
const variable = 'SAILRING_PEER_DATA';

/** The containers of `docker-compose.yml` get their {@link Config.memberSecret} in this variable. `gossip.keys` replaces it. */
const memberVariable = 'SAILRING_MEMBER_SECRET';

export function workerEnvironment({
  defaultFolder,
  secret,
  memberSecret,
}: PeerData): NodeJS.ProcessEnv {
  return { [variable]: JSON.stringify({ defaultFolder, secret, memberSecret }) };
}

export function withPeerData(config: Config, data: PeerData): Config {
  const { defaultFolder, secret, memberSecret } = data;
  const { dataDir, stamps, application } = config;
  // Further worker processes have no `dataDir`, but share the store in it.
  const store = storeOf({ application, dataDir: dataDir ?? defaultFolder });
  return {
    ...config,
    ...(application.kind === 'embedded' &&
      usesDefaultStore(application) &&
      store !== undefined && { application: { ...application, store } }),
    ...(dataDir === undefined &&
      defaultFolder !== undefined && { dataDir: defaultFolder, hasDefaultDataDir: true }),
    ...(stamps.isRandom && {
      stamps: { ...stamps, keys: generatedStampKeys(Buffer.from(secret, 'base64url')) },
    }),
    ...(memberSecret !== undefined && { memberSecret }),
  };
}

function memberSecretOf(config: Config): string | undefined {
  const given = process.env[memberVariable] ?? '';
  if (given !== '' && config.gossip.keys.length === 0) return given;
  return isMeantToBeAlone(config) ? randomBytes(32).toString('base64url') : undefined;
}

/** Returns whether no setting shows that the peer joins others, or that it is the first peer of a cluster. */
export function isMeantToBeAlone({ gossip, link }: Config): boolean {
  const { seeds, keys, allow, discovery, insecure, label } = gossip;
  const isLocal = [gossip, link].every(
    ({ listen, advertise }) => isLoopback(listen.address) && advertise === undefined,
  );
  const namesOthers = seeds.length + keys.length + allow.length > 0 || findsOthers(discovery);
  return isLocal && !namesOthers && !insecure && label && link.tls === undefined;
}

/**
 * Finds a starting peer's data. If the disk fails, it warns once, and the peer runs without what is missing.
 *
 * @param file the configuration file, unless the peer is configured by options
 * @throws AlreadyRunning, or an error if the module's values seem to be in another folder
 */
export async function openPeerData(
  config: Config,
  file: string | undefined,
  isWorker: boolean,
  warn: (text: string) => void,
): Promise<OpenPeerData> {
  let folder: DefaultFolder | undefined;
  let secret = randomBytes(32).toString('base64url');
  const release = async (): Promise<void> => {
    await withinTimeout(folder?.release()).catch(() => undefined);
  };
  if (isWorker) return { secret, ...inheritedData(), release };
  try {
    if (config.dataDir === undefined) {
      const home = stateHome(process.env, process.platform, homedir);
      folder = await withinTimeout(openDefaultFolder(home, userOf(config, file)));
    }
    const damaged = (path: string): void =>
      warn(`${path} was damaged and has a new key, so earlier stamps are invalid`);
    if (config.stamps.isRandom)
      secret = await withinTimeout(
        storedStampSecret(config.dataDir ?? folder!.path, secret, damaged),
      );
  } catch (error) {
    if (error instanceof AlreadyRunning) throw error;
    warn(lossText(config, (config.dataDir ?? folder) !== undefined, error as Error));
  }
  await claimStore(config, userOf(config, file), folder?.path).catch(async (error: unknown) => {
    await release();
    throw error;
  });
  if (folder?.orphan !== undefined)
    warn(
      `this peer begins with an empty data folder; if it ran with the same file at another path before, stop it and set dataDir: ${folder.orphan}`,
    );
  const memberSecret = memberSecretOf(config);
  return { ...(folder && { defaultFolder: folder.path }), secret, memberSecret, release };
}

function inheritedData(): Partial<PeerData> {
  const inherited = JSON.parse(process.env[variable] ?? '{}') as Partial<PeerData>;
  // A program that a module starts must not inherit the secret.
  Reflect.deleteProperty(process.env, variable);
  return inherited;
}

export function userOf(config: Config, file: string | undefined): FolderUser {
  const { name, cluster, admin, instances, rules, application } = config;
  const { address, port } = admin.listen;
  const servers = file === undefined ? instances.list : [];
  return {
    peer: name,
    cluster: cluster.name,
    admin: port === 0 ? '' : formatHostPort(address, port),
    file: file && resolve(file),
    module: application.kind === 'embedded' ? application.module : undefined,
    // The options name each server after its address.
    marks: servers.map((server) => `server ${server.name} ${rules.file ?? ''}`),
  };
}

function lossText({ stamps }: Config, hasFolder: boolean, { message }: Error): string {
  const sessions = 'the affinity of calls and HTTP sessions';
  if (hasFolder)
    return `cannot store the stamp key (${message}), so a restart loses ${sessions}; set stamps.keys, or set dataDir to a writable folder`;
  return `cannot create a data folder (${message}), so a restart of all peers loses runtime overrides and other stored data${stamps.isRandom ? `, and ${sessions}` : ''}; set dataDir to a writable folder`;
}
