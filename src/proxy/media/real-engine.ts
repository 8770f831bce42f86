import type { Log } from '../../base/log.ts';
import type { Engine } from './engine.ts';
import type { MediaSettings } from './settings.ts';
import { mediaLimits } from './limits.ts';
import { NgClient, type NgClientParts, type NgResult } from './ng-client.ts';
import { dictionaryOf, listOf, numberOf, textOf, type Dictionary } from './ng-codec.ts';
import { makeTrialCall } from './trial-call.ts';
import { TwinEngine } from './twin-engine.ts';

export interface EngineParts extends NgClientParts {
  readonly log: Log<'info' | 'warn'>;
  /** Returns a cookie that no peer has used. */
  readonly newCookie: () => string;
  /** Connects to the host of an address. Even a refusal shows that it runs. */
  readonly probeHost: (address: string, done: (isUp: boolean | undefined) => void) => void;
}

/** What an engine reports about itself. */
export interface EngineStatistics {
  readonly calls: number | undefined;
  readonly interfaces: readonly string[];
  /** The free ports of the interface that has the fewest. */
  readonly freePorts: number | undefined;
}

/** One rtpengine, and its health as this process sees it. */
export class RealEngine implements Engine {
  readonly name: string;
  readonly address: string;
  readonly client: NgClient;
  readonly real = this;
  readonly twin: Engine;
  state: Engine['state'] = 'unknown';
  cause: string | undefined;
  isDead = false;
  statistics: EngineStatistics | undefined;
  /** The reason for which the engine has rejected the latest trial call. It still serves the calls that it has. */
  rejection: string | undefined;
  canBundle: boolean | undefined;
  failingSinceMs = -Infinity;
  readonly #parts: EngineParts;
  #failedAtMs = -Infinity;
  #statisticsDueMs = -Infinity;
  #lostStatistics = 0;
  #pongAtMs = -Infinity;
  #trialDueMs = -Infinity;

  constructor(name: string, address: string, parts: EngineParts) {
    this.name = name;
    this.address = address;
    this.client = new NgClient(parts);
    this.twin = new TwinEngine(this);
    this.#parts = parts;
  }

  get losesFragments(): boolean {
    return this.#lostStatistics >= mediaLimits.lostStatisticsMin;
  }

  get mayBePaused(): boolean {
    const silentMs = this.#parts.clock.now() - this.#pongAtMs;
    const { pingMs, nextEngineMs, pauseMsMax } = mediaLimits;
    return !this.isDead && silentMs > pingMs + nextEngineMs && silentMs < pauseMsMax;
  }

  send(
    command: Dictionary,
    timeoutMs: number,
    done: (result: NgResult) => void,
    cookie?: string,
  ): void {
    this.client.send(cookie ?? this.#parts.newCookie(), command, timeoutMs, done);
  }

  /** @param trial the settings for a trial call, if the engine is meant to take new calls */
  probe(trial: MediaSettings | undefined): void {
    const { name: engine, address } = this;
    // An engine that is too slow for new calls must not return to them.
    const timeoutMs = this.state === 'down' ? mediaLimits.nextEngineMs : mediaLimits.pingMs;
    this.send({ command: 'ping' }, timeoutMs, (result) => {
      if (typeof result === 'string') {
        this.failed(result);
        return this.#probeHost();
      }
      if (this.state !== 'up') this.#parts.log.info({ engine, address }, 'a media engine is up');
      this.state = 'up';
      this.#pongAtMs = this.#parts.clock.now();
      this.isDead = false;
      this.cause = undefined;
      this.#queryStatistics();
      if (trial !== undefined) this.#makeTrialCall(trial);
    });
  }

  suspect(): void {
    if (this.rejection === undefined) this.#trialDueMs = -Infinity;
  }

  failed(failure: keyof typeof causes): void {
    const { name: engine, address } = this;
    const cause = (this.cause = causes[failure]);
    if (this.state !== 'down')
      this.#parts.log.warn(
        { engine, address, cause },
        'a media engine is down; check that rtpengine runs, its listen-ng address, and your firewall',
      );
    this.state = 'down';
    const nowMs = this.#parts.clock.now();
    if (nowMs - this.#failedAtMs > mediaLimits.steadyMs) this.failingSinceMs = nowMs;
    this.#failedAtMs = nowMs;
    this.isDead ||= failure === 'refused';
    this.statistics = undefined;
    // It may return with another configuration or version.
    this.rejection = this.canBundle = undefined;
    this.#trialDueMs = -Infinity;
    if (!this.losesFragments) this.#lostStatistics = 0;
  }

  #probeHost(): void {
    if (this.isDead) return;
    this.#parts.probeHost(this.address, (isUp) => {
      this.isDead ||= isUp !== true && this.state === 'down';
    });
  }

  #makeTrialCall(settings: MediaSettings): void {
    const { clock, log, newCookie } = this.#parts;
    if (clock.now() < this.#trialDueMs) return;
    this.#trialDueMs = clock.now() + mediaLimits.trialMs;
    const [send, callId] = [this.send.bind(this), `sailring-trial-${newCookie()}`];
    makeTrialCall(send, callId, settings, this.canBundle !== false, (trial) => {
      if (trial === undefined) return;
      const { rejection: reason, canBundle } = trial;
      if (reason !== undefined && this.rejection === undefined)
        log.warn(
          { engine: this.name, reason },
          "a media engine rejects calls; see rtpengine's log",
        );
      if (reason === undefined) this.canBundle = canBundle;
      this.rejection = reason;
    });
  }

  #queryStatistics(): void {
    const nowMs = this.#parts.clock.now();
    if (nowMs < this.#statisticsDueMs) return;
    this.#statisticsDueMs = nowMs + mediaLimits.statisticsMs - mediaLimits.tickMs;
    this.send({ command: 'statistics' }, mediaLimits.pingMs, (result) => {
      this.statistics = typeof result === 'string' ? undefined : readStatistics(result);
      this.#lostStatistics = result === 'timeout' ? this.#lostStatistics + 1 : 0;
    });
  }
}

const causes = {
  timeout: 'no reply',
  refused: 'port closed or address unreachable',
  'too-many': 'too many commands are waiting',
} as const;

export function readStatistics(reply: Dictionary): EngineStatistics {
  const all = dictionaryOf(reply['statistics']);
  const interfaces = listOf(all['interfaces']).map(dictionaryOf);
  const free = interfaces.flatMap(({ ports }) => numberOf(dictionaryOf(ports)['free']) ?? []);
  return {
    calls: numberOf(dictionaryOf(all['currentstatistics'])['sessionsown']),
    interfaces: interfaces.map(({ name }) => textOf(name)),
    freePorts: free.length === 0 ? undefined : Math.min(...free),
  };
}
