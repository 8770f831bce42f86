import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { Counters } from '../../base/counters.ts';
import type { Config } from '../../host/config/index.ts';
import { printError, type CliOutput } from '../output.ts';
import { readConfig } from '../read-config.ts';
import { restartText } from '../restart-text.ts';
import { bufferProcessOutput, exitProcess } from '../start/process-output.ts';
import { stopSignal } from '../start/stop-signals.ts';
import { type ClusterPlan, defaultRules, isOnThisMachine, localConfig } from './cluster-config.ts';
import { type ClusterOptions, planOf } from './cluster-options.ts';
import { clusterText } from './cluster-text.ts';
import { RunningCluster } from './running-cluster.ts';
import { nextChange, startFiles } from './watched-files.ts';

/*
 * `sailring cluster` runs a complete cluster on 127.0.0.1, for the demo and for the development of a module.
 *
 * Each peer is a child process, so that it can be killed like a real node. This process runs a layer-4 sprayer in front
 * of the peers. It prints the addresses only after all peers see each other.
 *
 * A peer that dies is reported and not restarted, which lets the user watch the failover. With `--watch`, each change of
 * a file replaces all processes, because only a new process is free of the former version's timers and connections.
 */

/**
 * Runs the cluster until a stop signal arrives.
 *
 * @returns the exit code, with which the caller must end the process
 */
export async function cluster(options: ClusterOptions, out: CliOutput): Promise<number> {
  bufferProcessOutput(new Counters());
  const folder = mkdtempSync(join(tmpdir(), 'sailring-'));
  let launcher: Launcher | undefined;
  // Remove the peers and their temporary files on every exit path.
  process.once('exit', () => {
    launcher?.running.kill();
    rmSync(folder, { recursive: true, force: true });
  });
  const signal = stopSignal(
    (exitCode) => void exitProcess(exitCode),
    () => launcher?.running.reload(),
  );
  process.on('SIGUSR2', () => launcher?.restart());
  try {
    launcher = new Launcher(await planOf(options, folder), options, out);
    const end = options.watch === true ? launcher.follow() : launcher.run();
    return await Promise.race([end, signal.then(() => 0)]);
  } catch (error) {
    printError(out, messageOf(error));
    return 1;
  } finally {
    await launcher?.stop();
  }
}

const never = new Promise<never>(() => undefined);

/** Starts and restarts the cluster, and tells the user what happens. */
class Launcher {
  readonly running: RunningCluster;
  readonly #plan: ClusterPlan;
  readonly #options: ClusterOptions;
  readonly #out: CliOutput;
  readonly #allEnded = Promise.withResolvers<undefined>();
  /** The start or restart that is in progress. */
  #change: Promise<unknown> | undefined;
  #hasStarted = false;
  #isStopping = false;

  constructor(plan: ClusterPlan, options: ClusterOptions, out: CliOutput) {
    this.#plan = plan;
    this.#options = options;
    this.#out = out;
    this.running = new RunningCluster({
      plan,
      mode: options.sprayer,
      // With `--json`, standard output is for programs, so it must not carry what a module prints.
      outputFd: options.json === true ? 2 : 1,
      onRestart: restartText(options.json, out),
      onPaused: (name) =>
        this.#tell(`the restart waits for ${name}; if it is at a breakpoint, let it continue`),
      onExit: (text, runningCount) => {
        const rest = plan.isWatched ? 'it returns at the next change' : 'it is not restarted';
        this.#report(`${text}; ${runningCount > 0 ? 'the other peers keep running' : rest}`);
        if (runningCount === 0) this.#allEnded.resolve(undefined);
      },
    });
  }

  /** Starts the peers once. Resolves with the exit code if they do not start, or when all have exited. */
  async run(): Promise<number> {
    if (!(await this.#inTurn(() => this.#deploy(never)))) return 1;
    await this.#allEnded.promise;
    this.#report('all peers have exited');
    return 1;
  }

  /** Starts the peers, and again after each change of their files. It never ends. */
  async follow(): Promise<never> {
    for (;;) {
      const change = nextChange(await startFiles(this.#plan));
      let isOutdated = false;
      const outdated = change.then(() => void (isOutdated = true));
      const isDeployed = await this.#inTurn(() => this.#deploy(outdated));
      const state = this.running.isServing ? 'the former version keeps serving' : 'no peer runs';
      if (!isDeployed && !(isOutdated as boolean)) this.#tell(`${state}; waiting for a change`);
      this.#tell(`${relative(process.cwd(), await change)} has changed`);
    }
  }

  /** Performs a rolling restart, unless a start or restart is in progress. */
  restart(): void {
    if (this.#change !== undefined) return;
    void this.#inTurn(async () => {
      if (this.#plan.isWatched) {
        await this.#deploy(never);
        return;
      }
      await this.running.restart().catch((error: unknown) => {
        this.#report(`the rolling restart was aborted: ${messageOf(error)}`);
        if (!this.running.isServing) this.#allEnded.resolve(undefined);
      });
    });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.running.stop();
  }

  async #inTurn<Result>(change: () => Promise<Result>): Promise<Result> {
    await this.#change;
    try {
      return await (this.#change = change());
    } finally {
      this.#change = undefined;
    }
  }

  /** Returns whether the peers now run the files. Otherwise it has printed the reason, unless they are outdated. */
  async #deploy(outdated: Promise<void>): Promise<boolean> {
    try {
      const { result, ignoredKeys } = localConfig(this.#plan, this.#plan.ports.peers[0]!);
      const config = await readConfig(() => result, this.#out);
      if (config === undefined || !(await this.running.deploy(outdated))) return false;
      if (!this.#hasStarted) this.#out.out(await this.#readyText(config, ignoredKeys));
      return (this.#hasStarted = true);
    } catch (error) {
      this.#report(messageOf(error));
      return false;
    }
  }

  async #readyText(config: Config, ignoredKeys: readonly string[]): Promise<string> {
    const { addresses } = this.running;
    if (this.#options.json === true) return `${JSON.stringify(addresses)}\n`;
    const { application, rules, trunks } = config;
    const isDemo = application.kind === 'embedded' && application.module === 'demo';
    return clusterText(addresses, {
      mode: this.#options.sprayer,
      trial: isDemo ? { rules: rules.file!, home: await homeOf(addresses.http) } : undefined,
      store: application.kind === 'embedded' ? application.store : undefined,
      hasOwnRules: rules.file !== defaultRules,
      isWatched: this.#plan.isWatched,
      ignoredKeys,
      remoteTrunks: trunks.filter((it) => !it.gateways.every(isOnThisMachine)).map((it) => it.name),
    });
  }

  #tell(text: string): void {
    if (!this.#isStopping) this.#out.err(`sailring: ${text}\n`);
  }

  #report(message: string): void {
    if (!this.#isStopping) printError(this.#out, message);
  }
}

/** Returns the name of the peer that hosts conference 42 of the demo. */
async function homeOf(http: string): Promise<string | undefined> {
  const { headers } = await fetch(`${http}/phone?ConferenceName=42`, { method: 'HEAD' });
  return headers.get('x-served-by') ?? undefined;
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
