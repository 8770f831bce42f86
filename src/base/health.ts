/**
 * The health of an instance's application, as seen by the peers that send it requests.
 *
 * - `up`: the application responds.
 * - `avoided`: the instance keeps its sessions but gets no new ones. The application has briefly stopped responding, or
 *   has asked for no new sessions.
 * - `gone`: the application refuses connections or has not responded for a long time. Its existing sessions fail over.
 */
export type Health = 'up' | 'avoided' | 'gone';

/** The state of an instance that gets no new sessions, and the reason for it. */
export interface Unavailability {
  readonly health: Exclude<Health, 'up'>;
  /** A short name in kebab case, such as `calls-max` or `sip-silent`. */
  readonly cause: string;
}

/**
 * How far the trouble of an `avoided` instance reaches, unless it rejects calls or is full. With `suspicion`, it has
 * only been silent for a short time. With `http`, only its HTTP server fails. In both cases a caller still joins the
 * calls of its routing key there.
 */
export type Extent = 'suspicion' | 'http';

/** The current health of a server, with its cause and the time at which it began. */
export interface HealthState {
  readonly health: Health;
  /** A short name in kebab case, such as `http-status`; undefined while the server is up. */
  readonly cause: string | undefined;
  readonly sinceUnixMs: number;
}

/** The result of a server's latest health probe. */
export interface ProbeResult {
  /** 0 if there was no response. */
  readonly status: number;
  readonly atMs: number;
  /** The time at which a SIP probe last got a 2xx. */
  readonly acceptedAtMs?: number | undefined;
}

/** Returns the worst of several health values of one application. Undefined values are ignored. */
export function worstOf(...parts: readonly (Health | undefined)[]): Health {
  if (parts.includes('gone')) return 'gone';
  return parts.includes('avoided') ? 'avoided' : 'up';
}
