import { errorText } from '../../../../sessions/module/module-error-log.ts';
import type { Config } from '../../../config/index.ts';
import { surviveUncaughtErrors } from '../../../io/application/uncaught-errors.ts';
import type { FeatureHost, HostedPart, Service } from '../../feature.ts';
import type { RoutingScript } from '../interface.ts';
import { scriptLimits } from '../limits.ts';
import type { ScriptRouting } from '../routing.ts';
import { loadScript, type LoadedScript } from './load-script.ts';
import { withinTime } from './within-time.ts';

/** Loads the file of `rules.script` before the sockets are bound, and again at each reload that finds it changed. */
export async function hostScript(routing: ScriptRouting, peer: FeatureHost): Promise<HostedPart> {
  const host = new ScriptHost(routing, peer);
  (await host.prepareReload(peer.node.config))();
  return host;
}

/** Closes each script that it has imported exactly once: when it is replaced, when its reload is rejected, or at the stop. */
class ScriptHost implements HostedPart {
  readonly services: readonly Service[] = [
    {
      start: () => undefined,
      stop: () => this.#stop(),
      notices: () => this.#routing.runner.notices(),
    },
  ];
  readonly #routing: ScriptRouting;
  readonly #peer: FeatureHost;
  #running: LoadedScript | undefined;
  /** The scripts that have been in force and are not closed yet. */
  readonly #open = new Set<RoutingScript>();

  constructor(routing: ScriptRouting, peer: FeatureHost) {
    this.#routing = routing;
    this.#peer = peer;
  }

  get rulesDigest(): string | undefined {
    return this.#running?.digest;
  }

  async prepareReload({ rules }: Config, undo?: DisposableStack): Promise<() => string[]> {
    const next = rules.script === undefined ? undefined : await this.#load(rules.script);
    if (next === this.#running) return () => [];
    if (next !== undefined) undo?.defer(() => void this.#close(next.script));
    return () => {
      this.#use(next);
      return ['rules.script'];
    };
  }

  async #load(file: string): Promise<LoadedScript> {
    const { log, node } = this.#peer;
    const { counters } = node.world;
    surviveUncaughtErrors(log, counters);
    try {
      return await loadScript(file, (script) => void this.#close(script), this.#running);
    } catch (error) {
      counters.count('script_faults', 'load');
      throw error;
    }
  }

  #use(next: LoadedScript | undefined): void {
    const former = this.#running;
    this.#running = next;
    this.#routing.use(next?.script);
    if (next !== undefined) this.#open.add(next.script);
    if (former === undefined) return;
    // The former script closes when its last run must have ended.
    const waitMs = this.#peer.node.config.rules.scriptTimeoutMs + scriptLimits.claimGraceMs;
    setTimeout(() => void this.#retire(former.script), waitMs).unref();
  }

  async #stop(): Promise<void> {
    await Promise.all([...this.#open].map((script) => this.#retire(script)));
  }

  async #retire(script: RoutingScript): Promise<void> {
    if (this.#open.delete(script)) await this.#close(script);
  }

  /** The promise never rejects. */
  async #close(script: RoutingScript): Promise<void> {
    const { log, node } = this.#peer;
    const { closeMs } = scriptLimits;
    try {
      const closed = Promise.try(() => script.close?.());
      await withinTime(closed, closeMs, `it has not finished within ${closeMs} ms`);
    } catch (error) {
      node.world.counters.count('script_faults', 'close');
      log.warn(
        { problem: errorText(error) },
        'the function close of the routing script has failed, so its connections may stay open',
      );
    }
  }
}
