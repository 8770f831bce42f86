import { flushCompileCache } from 'node:module';
import { resolve } from 'node:path';
import { setTimeout as passed } from 'node:timers/promises';
import type { Logger } from 'pino';
import { Counters } from '../../base/counters.ts';
import type { Notice } from '../../observability/status/notice.ts';
import { nextTokenReader } from '../../host/config/next-token.ts';
import { cliLimits } from '../limits.ts';
import { processConfig, type Config } from '../../host/config/index.ts';
import type { PeerAddresses, PeerOutputs, ReadConfig, RunningPeer } from '../../host/peer/peer.ts';
import type { BufferedOutput } from '../buffered-output.ts';
import { readConfig, readConfigWithTls, type ConfigSource } from '../read-config.ts';
import { createLog } from '../log.ts';
import { tryPort } from '../local-cluster/free-ports.ts';
import type { LocalPeer } from '../local-cluster/local-peer.ts';
import { printError, type CliOutput } from '../output.ts';
import { loadModuleCheck, watchFiles } from './file-watch.ts';
import { loadAdminPages } from '../../host/admin/later-code.ts';
import { configFromOptions, type ServerOptions } from './options-config.ts';
import {
  isMeantToBeAlone,
  openPeerData,
  withPeerData,
  workerEnvironment,
  type PeerData,
} from '../../host/peer/peer-data.ts';
import { bufferProcessOutput, exitProcess } from './process-output.ts';
import { supportsProcesses, processCount, Processes, processStarts } from './processes.ts';
import { openRecordOutputs } from './record-outputs.ts';
import { restartText } from '../restart-text.ts';
import { OptionError } from './server-address.ts';
import { describeStartFailure, placeOfFailure } from './start-failure.ts';
import { stopSignal, type StopSignal } from './stop-signals.ts';

/*
 * `sailring start` runs a peer in the foreground and connects it to the signals of a service manager.
 *
 * With one process, the peer runs in this process. With several, this process only supervises: it starts each worker as
 * `sailring start --process N`, restarts workers that crash, and forwards signals to them.
 *
 * SIGTERM or SIGINT drains the peer and a second one ends it immediately. SIGHUP reloads the configuration, and SIGUSR2
 * restarts the workers one at a time. The handlers are installed before the configuration is read, so that an early
 * signal is not fatal. A reload or restart with an invalid file is rejected and leaves the running peer unchanged. A
 * failed start prints the cause and exits with code 1.
 */

export interface StartOptions extends ServerOptions {
  /** The configuration file. Without it, the configuration is made from the server options. */
  readonly config?: string;
  /** The number of worker processes, which overrides the configuration. */
  readonly processes?: number | 'auto';
  /** Runs only the worker process with this number, counted from 1. */
  readonly process?: number;
  /** Print the addresses as one JSON line instead of text. */
  readonly json?: boolean;
  /** Stop when standard input ends. */
  readonly exitWithParent?: boolean;
  /** Take the configuration from `sailring cluster`, which has started this process. */
  readonly localPeer?: boolean;
}

/**
 * Runs one peer until a stop signal arrives.
 *
 * @returns the exit code, with which the caller must end the process
 */
export async function start(options: StartOptions, out: CliOutput): Promise<number> {
  const counters = new Counters();
  const local =
    options.localPeer === true
      ? new (await import('../local-cluster/local-peer.ts')).LocalPeer()
      : undefined;
  const streams = bufferProcessOutput(counters, local?.name);
  const reload = new DeferredReload();
  // Install the handlers first. A service manager may send SIGHUP right after the start, which would kill the process.
  const signal = stopSignal(
    (exitCode) => void exitProcess(exitCode),
    () => reload.request(),
  );
  // SIGUSR2 is meant for the supervisor, and its default action would kill a worker that also receives it.
  process.on('SIGUSR2', () => undefined);
  const first = await Promise.race([
    local === undefined ? readFirst(options, out) : local.readFirst(out),
    signal,
  ]);
  if (typeof first === 'string') return 0;
  if (first === undefined) return 1;
  const { config, source } = first;
  const { process: number } = options;
  const count = processCount(config, options.processes);
  const data = await openPeerData(config, options.config, number !== undefined, (text) =>
    printWarning(out, text),
  ).catch((error: unknown) => printError(out, describeStartFailure(error, config, source)));
  if (data === undefined) return 1;
  const run = { signal, reload, out, data };
  const asProcess = (whole: Config): Config => {
    const complete = withPeerData(whole, data);
    return number === undefined ? complete : processConfig(complete, number, count);
  };
  const exitCode = await (number === undefined && count > 1 && typeof source === 'string'
    ? runAll(count, config, { ...options, config: source }, run)
    : runOne(config, asProcess, options, { ...run, source, counters, local, ...streams }));
  await data.release();
  return exitCode;
}

/** Reads the configuration from the file or the options. On failure it prints the errors and returns undefined. */
async function readFirst(
  options: StartOptions,
  out: CliOutput,
): Promise<{ config: Config; source: ConfigSource } | undefined> {
  try {
    const { load: source, warnings } =
      options.config === undefined
        ? await configFromOptions(options)
        : { load: options.config, warnings: [] };
    const config = await readConfig(source, out);
    if (config === undefined) return undefined;
    for (const text of warnings) printWarning(out, text);
    return { config, source };
  } catch (error) {
    if (!(error instanceof OptionError)) throw error;
    printError(out, error.message);
    return undefined;
  }
}

function printWarning(out: CliOutput, text: string): void {
  out.err(`sailring: warning: ${text}\n`);
}

/** Several worker processes need a file, because each of them reads the configuration itself. */
type FileOptions = StartOptions & { readonly config: string };

/** The context that the single-process and the multi-process mode share. */
interface Run {
  readonly signal: Promise<StopSignal>;
  readonly reload: DeferredReload;
  readonly out: CliOutput;
  readonly data: PeerData;
}

interface PeerRun extends Run {
  readonly source: ConfigSource;
  readonly counters: Counters;
  readonly local: LocalPeer | undefined;
  readonly stdout: BufferedOutput;
  readonly stderr: BufferedOutput;
}

async function runAll(
  count: number,
  config: Config,
  options: FileOptions,
  { signal, reload, out, data }: Run,
): Promise<number> {
  const report = (message: string): void => printError(out, message);
  if (!supportsProcesses(count, config, options.config, out)) return 1;
  try {
    await checkSharedPorts(config);
  } catch (error) {
    report(describeStartFailure(error, config, options.config));
    return 1;
  }
  const processes = new Processes(
    processStarts(count, config.name, resolve(options.config), workerEnvironment(data)),
    report,
  );
  try {
    const lines = await Promise.race([processes.start(), signal]);
    if (typeof lines !== 'string') {
      const [first, ...others] = lines.map((line) => JSON.parse(line) as ReadyLine);
      const { pid, ...addresses } = first!;
      const pids = [pid, ...others.map((other) => other.pid)];
      const text = `${asText(addresses)} processes ${count}`;
      const json = JSON.stringify({ pid: process.pid, ...addresses, processes: pids });
      out.out(`${options.json === true ? json : text}\n`);
      reload.canBegin(processes);
      process.on('SIGUSR2', () => void restart(processes, { count, config }, options, out));
      await signal;
    }
    return 0;
  } catch (error) {
    report(error instanceof Error ? error.message : String(error));
    return 1;
  } finally {
    await processes.stop();
  }
}

/** Restarts the worker processes one at a time, unless the current configuration file would keep them from starting. */
async function restart(
  processes: Processes,
  { count, config: inForce }: { readonly count: number; readonly config: Config },
  options: FileOptions,
  out: CliOutput,
): Promise<void> {
  const config = await readConfigWithTls(options.config, out, inForce);
  if (config === undefined || !supportsProcesses(count, config, options.config, out)) {
    printError(out, 'no worker process was restarted, because the configuration is invalid');
    return;
  }
  if (processCount(config, options.processes) !== count)
    printError(
      out,
      `the peer keeps its ${count} processes; stop and start it to change the number`,
    );
  if (isMeantToBeAlone(inForce) && !isMeantToBeAlone(config))
    printError(out, 'the peer still accepts no members; stop and start it to form a cluster');
  try {
    await processes.restart(restartText(options.json, out));
  } catch (error) {
    printError(out, `the rolling restart was aborted: ${String(error)}`);
  }
}

/**
 * Checks that the shared ports are free, because SO_REUSEPORT would silently share them with an unrelated process.
 * Rejects with the bind error.
 */
async function checkSharedPorts({ sip, http, processPorts }: Config): Promise<void> {
  if (processPorts === 'own') return;
  for (const { transport, address, port } of sip.listeners)
    await tryPort(transport === 'udp' ? 'udp' : 'tcp', address, port);
  for (const { address, port } of http.listeners) await tryPort('tcp', address, port);
}

/** The JSON line that a worker process prints when it is ready: its addresses and its process ID. */
type ReadyLine = PeerAddresses & { readonly pid: number };

async function runOne(
  whole: Config,
  asProcess: (config: Config) => Config,
  options: StartOptions,
  { source, signal, reload, out, data, counters, local, stdout, stderr }: PeerRun,
): Promise<number> {
  const config = asProcess(whole);
  const log = createLog(
    config,
    stderr,
    process.stderr.isTTY ? process.stderr : undefined,
    local !== undefined,
  );
  const records = openRecordOutputs(config.log, stdout, { log, counters });
  const notices = (): Notice[] => [
    ...stderr.failure.notices('Log lines are being lost.', 'its log to standard error'),
    ...records.notices(),
  ];
  const read = readAgain(source, whole, asProcess, out);
  const stopRequest =
    options.exitWithParent === true
      ? Promise.race([signal, stopWithParent(options.process !== undefined)])
      : signal;
  let peer: RunningPeer | undefined;
  try {
    peer = await startUnless(stopRequest, config, log, read, {
      counters,
      records,
      notices,
      development: local,
      tokenFolder: whole.dataDir ?? data.defaultFolder,
      isAlone: isMeantToBeAlone(whole),
      nextToken: typeof source === 'string' ? nextTokenReader(source) : undefined,
    });
    if (peer === undefined) {
      log.info({ reason: await stopRequest }, 'stopped before it was ready');
      return 0;
    }
    void passed(cliLimits.laterCodeMs, undefined, { ref: false })
      .then(loadAdminPages)
      .then(loadModuleCheck)
      .catch((err: unknown) => log.warn({ err }, 'the package has changed; restart this peer'));
  } catch (error) {
    log.debug({ err: error }, 'start failed');
    printError(out, describeStartFailure(error, config, source));
    out.err(await placeOfFailure(error));
    return 1;
  }
  watchFiles(source, whole, out, (faults, valid) =>
    peer.filesChecked(faults, valid && asProcess(valid)),
  );
  if (local === undefined)
    out.out(`${options.json === true ? asJson(peer) : asText(peer.addresses)}\n`);
  else local.ready();
  reload.canBegin(peer);
  if (options.process === undefined) {
    const hint =
      'SIGUSR2 was ignored: a rolling restart needs several worker processes, and this peer has one';
    process.on('SIGUSR2', () => printError(out, hint));
  }
  const end = await stopRequest;
  log.info({ reason: end }, 'stopping');
  if (end !== 'parent gone') await peer.drain();
  await peer.stop();
  return 0;
}

/** Defers a reload that is requested during start-up until the peer is ready. */
class DeferredReload {
  #peer: Pick<RunningPeer, 'reload'> | undefined;
  #isRequested = false;

  request(): void {
    this.#isRequested = true;
    void this.#peer?.reload();
  }

  canBegin(peer: Pick<RunningPeer, 'reload'>): void {
    this.#peer = peer;
    if (this.#isRequested) void peer.reload();
  }
}

/** Returns the function that reloads the file. It collects errors and warnings for the log and the admin response. */
function readAgain(
  source: ConfigSource,
  first: Config,
  asProcess: (config: Config) => Config,
  out: CliOutput,
): ReadConfig {
  let last = first;
  return async () => {
    let output = '';
    const err = (text: string): void => {
      output += text;
    };
    const config = await readConfigWithTls(source, { ...out, err }, last);
    const lines = output.split('\n').slice(0, -1);
    if (config === undefined) return { ok: false, faults: lines };
    last = config;
    return { ok: true, config: asProcess(config), warnings: lines };
  };
}

/**
 * Starts the peer, or returns undefined if a stop is requested before it is ready. Such a peer has no traffic to drain,
 * so it only announces its departure. Steps that hang are abandoned after a timeout.
 */
async function startUnless(
  stopRequest: Promise<string>,
  config: Config,
  log: Logger,
  read: ReadConfig,
  outputs: PeerOutputs,
): Promise<RunningPeer | undefined> {
  const stopping = new AbortController();
  const ended = stopRequest.then(() => {
    stopping.abort();
    return passed(cliLimits.stopTimeoutMs, undefined);
  });
  try {
    const { startPeer } = await import('../../host/peer/peer.ts');
    // Node would write its cache only at an orderly exit. Writing it now delays no traffic.
    flushCompileCache();
    return await Promise.race([startPeer(config, log, stopping.signal, read, outputs), ended]);
  } catch (error) {
    if (stopping.signal.aborted && error === stopping.signal.reason) return undefined;
    throw error;
  }
}

/**
 * Requests a stop when the parent process has exited, and ends this process if that stop takes too long. A worker process
 * exits at once instead, because its peer has crashed. If it left the cluster, its server would lose its sessions.
 */
async function stopWithParent(isWorker: boolean): Promise<'parent gone'> {
  await new Promise((resolve) => {
    for (const event of ['end', 'close', 'error']) process.stdin.once(event, resolve);
    process.stdin.resume();
  });
  if (isWorker) return exitProcess(1);
  setTimeout(() => void exitProcess(0), cliLimits.stopTimeoutMs).unref();
  return 'parent gone';
}

function asJson(peer: RunningPeer): string {
  return JSON.stringify({ pid: process.pid, ...peer.addresses });
}

function asText(addresses: PeerAddresses): string {
  const { name, sip, http, admin, gossip, link } = addresses;
  const listeners = Object.entries(sip).map(([transport, where]) => [`sip ${transport}`, where]);
  const others = Object.entries({ http, admin, gossip, link });
  const parts = [...listeners, ...others].filter(([, where]) => where !== undefined);
  return `sailring ${name} ready ${parts.map(([what, where]) => `${what} ${where}`).join(' ')}`;
}
