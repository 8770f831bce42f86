import { isIPv6 } from 'node:net';
import type { ProbeResult } from '../../../base/health.ts';
import { LimitWarning } from '../../../base/limit-warning.ts';
import type { Log } from '../../../base/log.ts';
import { formatHostPort } from '../../../base/network.ts';
import { withoutUrlSecrets } from '../../../base/secret-text.ts';
import type { UpstreamHttpConfig } from '../../config/config.ts';
import { defaultProbePath } from '../../config/sections/health.ts';
import { httpTimeouts } from '../../../protocol/http/limits.ts';
import {
  hasGrpcType,
  HeaderBlock,
  type RequestHead,
  type ResponseReceiver,
} from '../../../protocol/http/index.ts';
import { emptyEnvelope } from '../../../cluster/routing/envelope.ts';
import type { Admission, Ejection } from '../../../cluster/availability/ejection.ts';
import type { HttpHealth, Verdict } from '../../../cluster/availability/http-health.ts';
import { announcedQuota } from './announced-quota.ts';
import { UpstreamExchange, verdictOfReset } from './exchange.ts';
import { grpcHealthPath, grpcHealthRequest, GrpcHealthResponse } from './grpc-health.ts';

export interface UpstreamHttpProbeOptions {
  readonly config: Pick<UpstreamHttpConfig, 'host' | 'port' | 'protocol' | 'timeouts'>;
  readonly instance?: string | undefined;
  readonly log: Log<'warn'>;
  readonly health: HttpHealth;
  readonly ejection: Ejection;
  readonly count: (reason: string) => void;
  /** Sends an exchange to a port of the server. */
  readonly dispatch: (exchange: UpstreamExchange, port: number) => void;
}

const errorPassesMessage =
  'Upstream HTTP server responds to its health check with an error, which passes because the probe may miss the health page';

const drainMessage =
  'Upstream HTTP server responds to its health check with one of health.drainStatuses, so it gets no new sessions';

interface Running {
  readonly exchange: UpstreamExchange;
  readonly sinceMs: number;
  admission: Admission;
}

/**
 * Sends the probes that {@link HttpHealth} asks for, one at a time. Probes also serve as the trial requests of an
 * ejected server, so that no client request is put at risk.
 */
export class UpstreamHttpProbe {
  readonly #options: UpstreamHttpProbeOptions;
  readonly #limitWarning: LimitWarning;
  last: ProbeResult | undefined;
  #warning: string | undefined;
  #running: Running | undefined;
  /** The latest probe, whose response body may still be arriving. */
  #latest: UpstreamExchange | undefined;
  #nowMs = 0;

  constructor(options: UpstreamHttpProbeOptions) {
    this.#options = options;
    this.#limitWarning = new LimitWarning(options.log, () => this.#nowMs);
  }

  /** A sentence for the operator while the probes seem to miss the health page. */
  get warning(): string | undefined {
    const { health, instance, config } = this.#options;
    if (this.last === undefined || !health.lacksPage) return this.#warning;
    return `the health check of ${instance ?? config.host} gets no response, although the server works; correct health.path or health.port`;
  }

  /** Discards the running probe and the warning, because they belong to settings that a reload has replaced. */
  cancel(): void {
    if (this.#running !== undefined) this.#ends(this.#running, 'unjudged');
    this.#latest?.reset('cancelled');
    this.#warning = undefined;
  }

  /**
   * Starts a probe if one is due, or fails a probe that has timed out. Call it each time the pool updates its clock and
   * before the pool admits more client requests, so that a probe tests the server's recovery before any client request
   * does.
   */
  sweep(nowMs: number): void {
    const pausedMs = nowMs - this.#nowMs;
    this.#nowMs = nowMs;
    const running = this.#running;
    if (running === undefined) {
      if (this.#options.health.startsProbe(nowMs)) this.#sendProbe();
      return;
    }
    // If the next test of the server's recovery becomes due while a probe is running, that probe counts as the test.
    if (running.admission === 'last') running.admission = this.#admission();
    const { timeoutMs } = this.#options.health.rules;
    if (nowMs - running.sinceMs < timeoutMs) return;
    const stallMs = Math.max(timeoutMs / 2, 2 * httpTimeouts.sweepIntervalMs);
    // The server is not to blame if the probe had to wait for a connection, or if this process was stalled.
    const { waiting, hasMetFullServer = false } = running.exchange;
    const isExcused = waiting !== undefined || hasMetFullServer || pausedMs >= stallMs;
    this.#ends(running, isExcused ? 'unjudged' : 'silent');
    running.exchange.reset('timeout');
  }

  #admission(): Admission {
    return this.#options.ejection.admit(this.#nowMs, true) ?? 'last';
  }

  #request(port: number, isGrpc: boolean): RequestHead {
    const { config, health } = this.#options;
    const { path = defaultProbePath, host = formatHostPort(config.host, port) } = health.rules;
    const headers = HeaderBlock.of([
      ['Host', isIPv6(host) ? `[${host}]` : host],
      ['User-Agent', 'sailring-health-check'],
      ['Accept', '*/*'],
    ]);
    if (isGrpc) {
      return {
        method: 'POST',
        target: grpcHealthPath,
        headers: headers.followedBy('Content-Type: application/grpc\r\nTE: trailers\r\n'),
        framing: { kind: 'chunked' },
      };
    }
    return {
      method: 'GET',
      target: path,
      // A probe may use a connection beyond `connectionsMax`, which client requests must not take over afterwards.
      headers: config.protocol === 'http2' ? headers : headers.followedBy('Connection: close\r\n'),
      framing: { kind: 'none' },
    };
  }

  #sendProbe(): void {
    const { config, health, count, dispatch } = this.#options;
    const { port = config.port, path = defaultProbePath, timeoutMs } = health.rules;
    const grpcBody = config.protocol === 'http2' ? grpcHealthRequest(path) : undefined;
    const request = this.#request(port, grpcBody !== undefined);
    let grpcResponse: GrpcHealthResponse | undefined;
    // A response that never ends would otherwise hold one more connection for each probe.
    this.#latest?.reset('cancelled');
    const response: ResponseReceiver = {
      head: (head) => {
        if (head.status >= 200)
          health.probeResponded(head.status, announcedQuota(head.headers), this.#nowMs);
        if (grpcBody !== undefined && head.status === 200 && hasGrpcType(head))
          grpcResponse = new GrpcHealthResponse(head);
        else if (head.status >= 200) this.#responded(running, head.status, port, false);
      },
      data: (chunk) => grpcResponse?.data(chunk),
      end: (trailers) => {
        if (grpcResponse !== undefined)
          this.#responded(running, grpcResponse.end(trailers), port, true);
      },
      reset: (code) => {
        const wasQueued = code === 'refused' && exchange.hasMetFullServer === true;
        const isUnsent = code === 'limit' || wasQueued || (code === 'timeout' && !exchange.wasSent);
        this.#ends(running, isUnsent ? 'unjudged' : verdictOfReset(code));
      },
      pause: () => undefined,
      resume: () => undefined,
    };
    const admission = this.#admission();
    // A probe is judged by its final status, so the exchange's own verdict is ignored.
    const judge = (): void => undefined;
    const exchange = new UpstreamExchange(request, emptyEnvelope, response, admission, judge);
    exchange.isProbe = true;
    // The server's own response timeout may be shorter than that of the probe, which `sweep` enforces.
    exchange.timeouts = { ...config.timeouts, responseMs: 2 * timeoutMs };
    const running: Running = { exchange, sinceMs: this.#nowMs, admission };
    this.#running = running;
    this.#latest = exchange;
    count('probe');
    dispatch(exchange, port);
    if (grpcBody !== undefined) exchange.data(grpcBody);
    exchange.end([]);
  }

  #responded(running: Running, status: number, port: number, isGrpc: boolean): void {
    const { config, health, instance, log } = this.#options;
    const verdict = isGrpc ? health.verdictOfGrpcProbe(status) : health.verdictOf(status, true);
    this.#warning = undefined;
    if (health.meansDrain(status)) {
      if (!health.isDraining) log.warn({ instance, host: config.host, status }, drainMessage);
    } else if (status >= 400 && verdict === 'answered' && health.lacksExpectedStatuses) {
      const path = withoutUrlSecrets(running.exchange.request.target);
      this.#warnOfError(status, path, port, remedyFor(status, isGrpc));
    }
    this.#ends(running, verdict, status);
  }

  /** An error usually shows that the probe misses the health endpoint, so that it would not detect a failure there. */
  #warnOfError(status: number, path: string, port: number, remedy: string): void {
    const { instance, config } = this.#options;
    const { host } = config;
    this.#limitWarning.warn({ instance, host, port, path, status, remedy }, errorPassesMessage);
    this.#warning = `the health check of ${instance ?? host} gets status ${status} from ${formatHostPort(host, port)}${path}, which counts as passed; ${remedy}`;
  }

  #ends(running: Running, verdict: Verdict, status = 0): void {
    if (this.#running !== running) return;
    this.#running = undefined;
    if (verdict !== 'unjudged') this.last = { status, atMs: this.#nowMs };
    if (verdict !== 'answered' && verdict !== 'unjudged') this.#options.count('probe-failed');
    this.#options.health.probed(running.admission, verdict, this.#nowMs, status);
  }
}

function remedyFor(status: number, isGrpc: boolean): string {
  if (status === 429)
    return "exempt that page from the server's rate limit, because the peer now probes it less often";
  if (isGrpc)
    return 'let the server offer the gRPC health service without credentials, or correct the service name in health.path';
  if (status === 415) return `for a gRPC server, set health.path to ${grpcHealthPath}`;
  return status >= 500
    ? 'set health.path to a page that responds with 200, so that this status ejects the server'
    : 'correct health.path or health.port, let that page be read without a login, or set health.host to a name that the server accepts';
}
