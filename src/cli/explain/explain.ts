import { lenientText } from '../../base/file-text.ts';
import { defaultPool } from '../../base/pool.ts';
import { parseHostPort } from '../../host/config/address.ts';
import { readRequestArgument } from './request-argument.ts';
import { adminLimits } from '../../host/admin/limits.ts';
import { openTrial, type ExplainAt } from '../../host/features/script/tools.ts';
import { findsOthers, loadEnvFile, type Config } from '../../host/config/index.ts';
import {
  explain,
  locateText,
  type Explanation,
  type KnownPeer,
  type LocatedKey,
} from '../../observability/diagnostics/explain/index.ts';
import { AdminClient, type AdminOptions } from '../admin-client.ts';
import { createOfflinePeer, type OfflineMember } from './offline-peer.ts';
import { readConfig } from '../read-config.ts';
import { explainedText, locatedText } from './explained-text.ts';
import { printError, type CliOutput } from '../output.ts';

/** The options that choose whether a running peer or a configuration file is used to explain the routing. */
export interface SourceOptions extends AdminOptions {
  /** The `--peer` option: the URL of a peer's admin server. It is an alias of `--admin` and takes precedence. */
  readonly peer?: string;
  /** A configuration file to evaluate offline instead of querying a running peer. */
  readonly config?: string;
  readonly members?: readonly OfflineMember[];
}

export interface LocateOptions extends SourceOptions {
  readonly pool?: string;
}

export interface ExplainOptions extends SourceOptions {
  readonly runScript?: boolean;
  /** The client's `host:port`. */
  readonly from?: string;
  /** The name of the listener at which the request arrives. */
  readonly listener?: string;
}

/**
 * Runs `sailring explain MESSAGE`.
 *
 * @param file the file with the request, a URL, a SIP URI, or `-` for standard input
 * @returns the exit code, which is 0 if the request was explained
 */
export async function explainFile(
  file: string,
  options: ExplainOptions,
  out: CliOutput,
): Promise<number> {
  let text: string;
  try {
    text = lenientText(await readRequestArgument(file, out));
  } catch (error) {
    printError(out, `${file} cannot be read: ${(error as Error).message}`);
    return 1;
  }
  const { from, listener, config } = options;
  if (config === undefined) {
    if (Buffer.byteLength(text) > adminLimits.bodyBytesMax) {
      printError(
        out,
        `${file} is larger than the ${adminLimits.bodyBytesMax} bytes that a running peer accepts; save only the request`,
      );
      return 1;
    }
    const client = clientOf(options, out);
    const stated = new URLSearchParams({ ...(from && { from }), ...(listener && { listener }) });
    const query = stated.size === 0 ? '' : `?${stated.toString()}`;
    const call = { method: 'POST', path: `/explain${query}`, body: text } as const;
    return client.send(call, (body) => explainedText(body as Explanation));
  }
  const known = await offlinePeerOf(config, options, out);
  if (known === undefined) return 1;
  const source = from === undefined ? undefined : parseHostPort(from);
  const sender = source && { address: source.host, port: source.port };
  const explainAt: ExplainAt = (peer) => explain(text, sender, peer, listener);
  const explained = await explainOffline(known, explainAt, options, out);
  if (typeof explained === 'string') {
    printError(out, `${file === '-' ? 'standard input' : file}: ${explained}`);
    return 1;
  }
  print(explained, (it) => explainedText(it, config), options, out);
  return 0;
}

/** Explains a request, with the decision of the routing script if that is wanted, or returns why it cannot. */
async function explainOffline(
  known: OfflinePeer,
  explainAt: ExplainAt,
  { runScript }: ExplainOptions,
  out: CliOutput,
): Promise<Explanation | string> {
  if (runScript !== true) return explainAt(known);
  const {
    rules: { script, scriptTimeoutMs },
    application,
  } = known.config;
  if (script === undefined) return 'the configuration has no rules.script; remove --run-script';
  loadEnvFile(application);
  const trial = await openTrial(script).catch((error: unknown) => (error as Error).message);
  try {
    return typeof trial === 'string'
      ? trial
      : await trial.explain(known, scriptTimeoutMs, explainAt);
  } finally {
    if (typeof trial !== 'string') await trial.close();
    out.exitSoon?.();
  }
}

/** Runs `sailring locate KEY` and returns the exit code. */
export async function locateKey(
  key: string,
  options: LocateOptions,
  out: CliOutput,
): Promise<number> {
  const { config, pool } = options;
  if (config === undefined) {
    const path = `/locate?key=${encodeURIComponent(key)}${pool === undefined ? '' : `&pool=${pool}`}`;
    return clientOf(options, out).show(path, (body) => locatedText(body as LocatedKey));
  }
  const known = await offlinePeerOf(config, options, out);
  if (known === undefined) return 1;
  const spelling = known.sip.keys().spellingOf(key);
  const located = locateText(spelling, pool ?? defaultPool, known.sip.view(), undefined);
  print(located, (it) => locatedText(it, config), options, out);
  return 0;
}

function clientOf({ peer, ...options }: SourceOptions, out: CliOutput): AdminClient {
  return new AdminClient({ ...options, admin: peer ?? options.admin }, out);
}

function print<Found>(
  found: Found,
  text: (found: Found) => string,
  { json }: SourceOptions,
  out: CliOutput,
): void {
  out.out(`${json === true ? JSON.stringify(found) : text(found)}\n`);
}

type OfflinePeer = KnownPeer & { readonly config: Config };

/** Builds an offline peer from a configuration file. On failure it prints the errors and returns undefined. */
async function offlinePeerOf(
  file: string,
  { members }: SourceOptions,
  out: CliOutput,
): Promise<OfflinePeer | undefined> {
  const config = await readConfig(file, out);
  if (config === undefined) return undefined;
  if (members === undefined && joinsOthers(config)) {
    const list =
      config.application.kind === 'none' ? ' alone if no other peer has an application' : ',…';
    printError(
      out,
      `${file} does not list the other instances of its cluster; pass --members ${config.name}${list}, or query a running peer with --admin and --token-file instead of --config`,
    );
    return undefined;
  }
  return { ...(await createOfflinePeer(config, members ?? [])), config };
}

function joinsOthers({ gossip }: Config): boolean {
  return gossip.seeds.length > 0 || findsOthers(gossip.discovery);
}
