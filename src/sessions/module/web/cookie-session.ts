import type { KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import { digestOfCookie } from '../../../cluster/routing/routing-key.ts';
import {
  moduleCookieAttributes,
  moduleCookieField,
  moduleSessionOf,
  replacedCookie,
  type ModuleCookie,
} from '../../../proxy/http-proxy/module-cookie.ts';
import { hasRoom } from '../../replication/store.ts';
import type { KeyedSession } from '../dialogs/stored-dialog.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';
import type { Session } from '../interface.ts';
import type { SessionLabel } from '../session-entries.ts';
import { cookieValue } from '../session-values.ts';
import type { SessionParts } from '../session-view.ts';
import type { Visit } from '../visit.ts';

/*
 * The cookie `SAILRING` is a password, so it must not outlive the login for which it stands. Otherwise anybody who has
 * copied or planted it would get the next login of that browser (session fixation).
 *
 * - A cookie is valid while its session has a value. A request with any other cookie is served like one without.
 * - After `clear()`, the handler's next write begins a new session with a new cookie.
 * - A request that clears its session, or deletes the last value, replaces the cookie.
 *
 * The peer's own `cookieValue` keeps a cookie valid that was issued for only an alarm or a call. It also keeps a late write,
 * such as that of a slow handler, from reviving a replaced cookie.
 */

/** What the session of a request without a routing key needs to know. */
export interface CookieTerms {
  /** The cookie that has selected the session, if the request has one. */
  readonly brought: ModuleCookie | undefined;
  readonly pool: string;
  /** The name of a new cookie. */
  readonly name: string;
  readonly isHttps: boolean;
  /** Whether a cookie that the client has brought may be replaced; see `featureLevels.ownCookies`. */
  readonly mayReplace: boolean;
  /** Whether a replaced cookie stays in the browser as {@link replacedCookie}. */
  readonly keepsReplaced: () => boolean;
  readonly newSecret: () => string;
  /** Called with the key of the session whose cookie the response replaces. Its connections must end. */
  readonly retired: (key: KeyDigest) => void;
}

/** The progress of the request's handler. */
export interface HandlerState {
  /** The check at its start counts, so that a slow request does not replace the cookie of a login that has overtaken it. */
  hadValidCookie: boolean;
  /** Once it has ended, no response can carry a new cookie. */
  hasEnded: boolean;
}

/** Whether the cookie of a session is valid, as far as this instance knows without a gate. */
export function hasValidCookie(dialogs: StoredDialogs, key: KeyDigest): boolean {
  const values = dialogs.peek(key);
  return values.hasValues() && values.get(cookieValue) !== 'ended';
}

export function cookieLabel(secret: string, pool: string): SessionLabel {
  return { isCookie: true, hash: pool === defaultPool ? undefined : digestOfCookie(secret) };
}

/** The session of an HTTP request without a routing key. It stands for a new session once its cookie is renewed. */
export class CookieSession implements KeyedSession {
  readonly name = undefined;
  readonly #visit: Visit;
  readonly #terms: CookieTerms;
  readonly #parts: Pick<SessionParts, 'gates' | 'stored'>;
  readonly #dialogs: StoredDialogs;
  readonly #handler: HandlerState;
  #view: KeyedSession;
  /** The state of the cookie that the client has brought. It is `final` if this request will not replace it any more. */
  #state: 'unchecked' | 'valid' | 'cleared' | 'final';
  #newSecret: string | undefined;
  /** Whether this request has deleted the session's last value, and set none since. */
  #hasEmptied = false;
  /** The key of the valid session that this request has left. */
  #retiredKey: KeyDigest | undefined;

  constructor(
    visit: Visit,
    terms: CookieTerms,
    parts: Pick<SessionParts, 'gates' | 'stored'>,
    dialogs: StoredDialogs,
    handler: HandlerState,
  ) {
    this.#handler = handler;
    this.#visit = visit;
    this.#terms = terms;
    this.#parts = parts;
    this.#dialogs = dialogs;
    const state = handler.hadValidCookie ? 'valid' : 'unchecked';
    this.#state = terms.mayReplace ? state : 'final';
    this.#view =
      terms.brought === undefined ? this.#renew() : dialogs.session(visit.key, 'other', visit);
  }

  get key(): KeyDigest {
    return this.#checked().key;
  }

  get dialogs(): Session['dialogs'] {
    return this.#checked().dialogs;
  }

  get webSockets(): Session['webSockets'] {
    return this.#checked().webSockets;
  }

  get(name: string): unknown {
    return this.#checked().get(name);
  }

  list(prefix?: string): string[] {
    return this.#checked().list(prefix);
  }

  getAlarm(name: string): number | undefined {
    return this.#checked().getAlarm(name);
  }

  set(...[name, value, options]: Parameters<Session['set']>): void {
    const view = this.#forWriting(value);
    const hasValues = (): boolean => this.#dialogs.peek(view.key).hasValues();
    const isDeletion = value === undefined && hasValues();
    view.set(name, value, options);
    if (value !== undefined || isDeletion) this.#hasEmptied = isDeletion && !hasValues();
  }

  setAlarm(name: string, at: number | Date | undefined): void {
    this.#forWriting(at).setAlarm(name, at);
  }

  clear(): void {
    this.#checked().clear();
    if (this.#state === 'valid') this.#state = 'cleared';
  }

  sync(): Promise<void> {
    return this.#checked().sync();
  }

  /**
   * Must be called when the handler has returned its response. Returns the Set-Cookie headers that are due.
   * @param isCacheable whether a shared cache may store the response, which must then not repeat a valid secret
   */
  settle(isCacheable: () => boolean): readonly (readonly [name: string, value: string])[] {
    const { name, isHttps, brought, keepsReplaced } = this.#terms;
    this.#settleBrought(isCacheable);
    const secret = this.#newSecret;
    if (secret === undefined) return [];
    const { key } = this.#visit;
    const isUsed = this.#dialogs.hasSession(key);
    if (isUsed && !this.#dialogs.peek(key).hasValues())
      hasRoom(() => this.#view.set(cookieValue, 'blank'));
    if (!isUsed && this.#retiredKey === undefined) return [];
    const kept = brought && keepsReplaced() ? [{ ...brought, name: replacedCookie }] : [];
    const attributes = moduleCookieAttributes(isHttps);
    return [{ name, secret }, ...kept].map((cookie) => moduleCookieField(cookie, attributes));
  }

  /** Must be called when the response may leave. */
  committed(): void {
    if (this.#retiredKey !== undefined) this.#terms.retired(this.#retiredKey);
  }

  /** Replaces a cookie whose session the handler has ended, and gives any other its pool's own name. */
  #settleBrought(isCacheable: () => boolean): void {
    const { brought, name } = this.#terms;
    if (this.#state !== 'valid' && this.#state !== 'cleared') return;
    if (this.#state === 'cleared' || this.#hasEmptied) this.#retire();
    // Another request may have ended the session meanwhile, and set a new cookie of that name.
    else if (
      brought!.name !== name &&
      hasValidCookie(this.#dialogs, this.#visit.key) &&
      !isCacheable()
    )
      this.#newSecret = brought!.secret;
  }

  /** Returns the session after checking the cookie. That must wait while the database is down, and the values fail meanwhile. */
  #checked(): KeyedSession {
    const { key, copy } = this.#visit;
    if (this.#state !== 'unchecked' || copy?.isLoaded === false) return this.#view;
    // This read makes the response wait until the store has confirmed that the cookie is dead.
    const isEnded = this.#view.get(cookieValue) === 'ended';
    const hasValues = this.#dialogs.peek(key).hasValues() || this.#view.list().length > 0;
    if (hasValues && !isEnded) this.#state = 'valid';
    else this.#view = this.#renew();
    return this.#view;
  }

  #forWriting(content: unknown): KeyedSession {
    this.#checked();
    if (this.#state === 'cleared' && content !== undefined && !this.#handler.hasEnded)
      this.#retire();
    return this.#view;
  }

  #retire(): void {
    hasRoom(() => this.#view.set(cookieValue, 'ended'));
    this.#retiredKey = this.#visit.key;
    this.#view = this.#renew();
  }

  /** Begins a session with a new cookie, which the HTTP proxy uses as the client's routing key. */
  #renew(): KeyedSession {
    const { pool, newSecret } = this.#terms;
    const { gates, stored } = this.#parts;
    const visit = this.#visit;
    const secret = (this.#newSecret = newSecret());
    this.#state = 'final';
    gates.move(visit, moduleSessionOf(secret, pool), cookieLabel(secret, pool));
    stored?.enterNew(visit);
    return this.#dialogs.session(visit.key, 'new-cookie', visit);
  }
}
