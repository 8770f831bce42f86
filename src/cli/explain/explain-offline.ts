import { defaultPool } from '../../base/pool.ts';
import { parseHostPort } from '../../host/config/address.ts';
import { findsOthers, loadEnvFile, type Config } from '../../host/config/index.ts';
import { openTrial, type ExplainAt } from '../../host/features/script/tools.ts';
import {
  explain,
  locateText,
  type Explanation,
  type KnownPeer,
} from '../../observability/diagnostics/explain/index.ts';
import { printError, type CliOutput } from '../output.ts';
import { readConfig } from '../read-config.ts';
import type { ExplainOptions, LocateOptions, SourceOptions } from './explain-options.ts';
import { explainedText, locatedText } from './explained-text.ts';
import { createOfflinePeer } from './offline-peer.ts';

/* Runs `explain` and `locate` with a configuration file in place of a running peer. This loads most of a peer's code. */

/** Explains the request in `text`, which was read from `file`, and returns the exit code. */
export async function explainWithConfig(
  config: string,
  { file, text }: { readonly file: string; readonly text: string },
  options: ExplainOptions,
  out: CliOutput,
): Promise<number> {
  const { from, listener } = options;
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

/** Locates a routing key, and returns the exit code. */
export async function locateWithConfig(
  config: string,
  key: string,
  options: LocateOptions,
  out: CliOutput,
): Promise<number> {
  const { pool } = options;
  const known = await offlinePeerOf(config, options, out);
  if (known === undefined) return 1;
  const spelling = known.sip.keys().spellingOf(key);
  const located = locateText(spelling, pool ?? defaultPool, known.sip.view(), undefined);
  print(located, (it) => locatedText(it, config), options, out);
  return 0;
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
