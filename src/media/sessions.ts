import type { Counters } from '../base/counters.ts';
import type { Log } from '../base/log.ts';
import { commandOf, sdpIn, type Description } from './commands.ts';
import type { Engine } from './engine.ts';
import type { Engines } from './engines.ts';
import { mediaLimits } from './limits.ts';
import type { NgFailure, NgResult } from './ng-client.ts';
import { bytesOf, dictionaryOf, textOf, type Dictionary } from './ng-codec.ts';
import { engineTag, otherSide, sessionsIn, type Session, type SessionState } from './session.ts';

/*
 * Finds, creates, changes and releases the sessions at the engines.
 *
 * Only the engine keeps the state of a session, and a peer queries it before each change. The cookies of these commands
 * are derived from the SIP message. The engine therefore executes them once, and a retransmission through any peer gets
 * the same SDP from the engine's cache.
 */

export interface SessionsParts {
  readonly engines: Engines;
  readonly counters: Counters;
  readonly log: Log<'warn'>;
  readonly unixMs: () => number;
}

/** The session that a message belongs to. */
export interface Search {
  readonly callId: string;
  /** The engine to query first. By default it is the one that a new call would get. */
  readonly engine?: string;
  /** The session, or a test for a message that does not name it. */
  readonly session: Session | ((state: SessionState) => boolean);
  /** The start of the cookies, if all copies of the message must get the same result. */
  readonly cookie?: string | undefined;
}

export interface Found extends SessionState {
  readonly engine: Engine;
}

/** The SDP for the receiver, or the reason why there is none. */
export type Relayed =
  { readonly engine: Engine; readonly sdp: string } | NgFailure | 'bad-sdp' | 'too-large' | 'error';

export interface Release {
  readonly isDue: (state: SessionState) => boolean;
  /** Whether the engine waits a moment, during which a further offer or answer keeps the session. */
  readonly lingers?: boolean;
  readonly released?: (found: Found) => void;
}

export class Sessions {
  readonly #parts: SessionsParts;

  constructor(parts: SessionsParts) {
    this.#parts = parts;
  }

  /** Queries one engine for a session. */
  findAt(
    engine: Engine,
    search: Search,
    timeoutMs: number,
    done: (found: Found | 'absent' | NgFailure) => void,
  ): void {
    const { callId, session, cookie } = search;
    const isTest = typeof session === 'function';
    const matches = isTest
      ? session
      : (state: SessionState): boolean => state.session.id === session.id;
    // Recent engines learn the answerer's tag only with the answer, so both tags are tried.
    const tags = isTest
      ? []
      : [session.callerSide, otherSide[session.callerSide]].map((side) => engineTag(session, side));
    const query = ([tag, ...others]: readonly string[]): void => {
      const read = (result: NgResult): void => {
        if (typeof result === 'string') return done(result);
        const state = sessionsIn(result).findLast(matches);
        if (state !== undefined) done({ ...state, engine });
        else if (others.length > 0 && textOf(result['result']) === 'ok') query(others);
        else done('absent');
      };
      const command = { command: 'query', 'call-id': bytesOf(callId), 'from-tag': tag };
      engine.send(command, timeoutMs, read, cookie && `${cookie}q${others.length}`);
    };
    query(tags);
  }

  /** Finds a session that may have moved. Other engines are queried only if the expected one does not have it. */
  find(search: Search, done: (found: Found | undefined) => void): void {
    const first = this.#firstOf(search);
    const others = this.#parts.engines.all.filter((it) => it !== first && it.state !== 'down');
    if (first === undefined) return this.#findAtAny(others, search, done);
    const mayHaveIt = first.state !== 'down' || others.length === 0;
    this.findAt(
      first,
      search,
      mayHaveIt ? mediaLimits.offerMs : mediaLimits.nextEngineMs,
      (found) => {
        if (typeof found !== 'string') return done(found);
        if (found !== 'absent') first.failed(found);
        this.#findAtAny(others, search, done);
      },
    );
  }

  /** Passes an SDP through a session that exists. */
  update(found: Found, description: Description, done: (result: Relayed) => void): void {
    if (description.sdp.length > mediaLimits.sdpBytesMax) return done('too-large');
    const command = this.#commandOf(description, found);
    this.#send(found.engine, command, description.cookie, mediaLimits.answerMs, done);
  }

  /**
   * Creates a session at the first engine that accepts its offer.
   * @param trying called for each engine that gets the offer, because a slow one creates the session too
   */
  create(
    offer: Description,
    trying: (engine: Engine) => void,
    done: (result: Relayed) => void,
  ): void {
    const { engines, counters } = this.#parts;
    if (offer.sdp.length > mediaLimits.sdpBytesMax) return done('too-large');
    const tryNext = ([engine, ...others]: readonly Engine[], failure: Relayed): void => {
      if (engine === undefined) return done(failure);
      const isLastHope =
        engine.state === 'down'
          ? others.length === 0
          : others.every(({ state }) => state === 'down');
      trying(engine);
      this.#createAt(
        engine,
        offer,
        isLastHope ? mediaLimits.offerMs : mediaLimits.nextEngineMs,
        0,
        (result) => {
          if (typeof result !== 'string')
            counters.count('media_sessions', offer.isLater ? 'moved' : 'created');
          if (typeof result !== 'string' || result === 'bad-sdp') return done(result);
          if (result !== 'error' && result !== 'too-large') engine.failed(result);
          if (others.length > 0) counters.count('media_sessions', 'next-engine');
          tryNext(others, result);
        },
      );
    };
    tryNext(engines.ranked(offer.callId).slice(0, mediaLimits.attemptsMax), 'error');
  }

  /** Releases a session wherever it is. No SIP message waits for this. */
  release(search: Search, release: Release): void {
    const first = this.#firstOf(search);
    const everywhere = (except?: Engine): void => {
      for (const engine of this.#parts.engines.all)
        if (engine !== except) this.releaseAt(engine, search, release);
    };
    // The call may have left an engine that is down, and that engine may still resume with the former session.
    if (first === undefined || first.state === 'down') return everywhere();
    this.findAt(first, search, mediaLimits.nextEngineMs, (found) => {
      if (typeof found !== 'string') this.#delete(found, search, release);
      else everywhere(found === 'absent' ? first : undefined);
    });
  }

  releaseAt(engine: Engine, search: Search, release: Release): void {
    this.findAt(engine, search, mediaLimits.releaseMs, (found) => {
      if (typeof found !== 'string') this.#delete(found, search, release);
    });
  }

  #firstOf({ engine, callId }: Search): Engine | undefined {
    const { engines } = this.#parts;
    return engine === undefined ? engines.ranked(callId)[0] : engines.named(engine);
  }

  #findAtAny(
    engines: readonly Engine[],
    search: Search,
    done: (found: Found | undefined) => void,
  ): void {
    let pending = engines.length;
    if (pending === 0) return done(undefined);
    for (const engine of engines)
      this.findAt(engine, search, mediaLimits.offerMs, (found) => {
        if (pending === 0) return;
        pending = typeof found === 'string' ? pending - 1 : 0;
        if (pending === 0) done(typeof found === 'string' ? undefined : found);
      });
  }

  /**
   * A cached reply may name ports that are closed: the rejection of an earlier copy of the INVITE has released them, but
   * has not reached the caller. The offer is then repeated with the next cookie.
   */
  #createAt(
    engine: Engine,
    offer: Description,
    timeoutMs: number,
    copy: number,
    done: (result: Relayed) => void,
  ): void {
    const { callId, session, cookie, from } = offer;
    this.#send(engine, this.#commandOf(offer), `${cookie}${copy}`, timeoutMs, (result) => {
      if (result === 'bad-sdp') deleteIfEmpty(engine, callId);
      const isInInvite = !offer.isLater && from === session.callerSide;
      if (typeof result === 'string' || !isInInvite) return done(result);
      this.findAt(engine, { callId, session }, mediaLimits.nextEngineMs, (found) => {
        if (found !== 'absent') done(result);
        else if (copy >= mediaLimits.copiesMax) done('error');
        else this.#createAt(engine, offer, timeoutMs, copy + 1, done);
      });
    });
  }

  #commandOf(description: Description, state?: SessionState): Dictionary {
    const { engines, unixMs } = this.#parts;
    return commandOf(description, state, engines.settings, unixMs());
  }

  #send(
    engine: Engine,
    command: Dictionary,
    cookie: string,
    timeoutMs: number,
    done: (result: Relayed) => void,
  ): void {
    const read = (reply: Dictionary): Relayed => {
      const sdp = sdpIn(reply);
      if (sdp !== '') return { engine, sdp };
      const reason = textOf(reply['error-reason']).slice(0, 200);
      this.#parts.log.warn(
        { engine: engine.name, command: command['command'], reason },
        "a media engine has rejected an SDP; see rtpengine's log",
      );
      return /parse SDP|Incomplete SDP/u.test(reason) ? 'bad-sdp' : 'error';
    };
    engine.send(
      command,
      timeoutMs,
      (result) => done(typeof result === 'string' ? result : read(result)),
      cookie,
    );
  }

  #delete(found: Found, { callId }: Search, { isDue, lingers = false, released }: Release): void {
    if (!isDue(found)) return;
    const command = {
      command: 'delete',
      'call-id': bytesOf(callId),
      'from-tag': engineTag(
        found.session,
        found.labels.outside.party === '' ? 'inside' : 'outside',
      ),
      'delete-delay': lingers ? mediaLimits.lingerSeconds : 0,
    };
    found.engine.send(command, mediaLimits.releaseMs, () => undefined);
    released?.(found);
  }
}

/** Recent engines create the call before they parse its offer, and never time out a call without parties. */
function deleteIfEmpty(engine: Engine, callId: string): void {
  const call = { 'call-id': bytesOf(callId) };
  engine.send({ command: 'query', ...call }, mediaLimits.nextEngineMs, (result) => {
    if (typeof result === 'string' || textOf(result['result']) !== 'ok') return;
    if (Object.keys(dictionaryOf(result['tags'])).length > 0) return;
    // A corrected offer that arrives meanwhile cancels a delayed deletion.
    const command = { command: 'delete', ...call, 'delete-delay': mediaLimits.lingerSeconds };
    engine.send(command, mediaLimits.tickMs, () => undefined);
  });
}
