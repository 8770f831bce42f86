import type { Counters } from '../../base/counters.ts';
import type { Log } from '../../base/log.ts';
import { commandOf, type CommandContext, type Description } from './commands.ts';
import type { Engine } from './engine.ts';
import type { Engines } from './engines.ts';
import { mediaLimits } from './limits.ts';
import type { NgFailure, NgResult } from './ng-client.ts';
import { bytesOf, dictionaryOf, errorOf, textOf, type Dictionary } from './ng-codec.ts';
import { findAt } from './queries.ts';
import { versionOf, withoutEdits, withoutMidExtension, withVersionStep } from './sdp-edits.ts';
import type { SessionChanges, SessionOfCall } from './session-changes.ts';
import { otherSide, type Session } from './session.ts';
import { readTransport, transportIn } from './transport.ts';

/*
 * Passes offers and answers through the engines, with one command each.
 *
 * The cookie of such a command is derived from the SIP message. The engine therefore executes it once, and a
 * retransmission through any peer gets the same SDP from the engine's cache.
 */

export interface SessionsParts {
  readonly engines: Engines;
  readonly changes: SessionChanges;
  readonly counters: Counters;
  readonly log: Log<'warn'>;
  readonly contextOf: (session: Session) => Pick<CommandContext, 'options' | 'unixMs'>;
}

/** The SDP for the receiver, or the reason why there is none. */
export type Relayed =
  | { readonly engine: Engine; readonly sdp: string }
  | NgFailure
  | 'no-session'
  | 'bad-sdp'
  | 'too-large'
  | 'error';

type Done = (result: Relayed) => void;

interface Wait {
  readonly timeoutMs: number;
  /** Set if no other engine can help, so that the command is repeated while the engine may only be paused. */
  readonly outlastsPause: boolean;
}

const patientWait: Wait = { timeoutMs: mediaLimits.answerMs, outlastsPause: true };

export interface Attempts {
  /** The name of the engine that should have the session. It is omitted for a new call. */
  readonly home?: string;
  /** Called for each engine that gets an offer, because a slow one creates the session too. */
  readonly trying?: (engine: Engine) => void;
}

export class Sessions {
  readonly #parts: SessionsParts;

  constructor(parts: SessionsParts) {
    this.#parts = parts;
  }

  /** Returns the name of the engine that has a session, given the one in the call's Record-Route. */
  homeOf(call: SessionOfCall, recorded: string): string {
    return this.#parts.changes.of(call)?.engine ?? recorded;
  }

  /**
   * Passes an SDP through the first engine that accepts it. Any engine accepts an offer, and creates the session if it
   * lacks it. Only an engine that has the session accepts an answer.
   *
   * If all fail, the SDP waits for the first engine that may only be paused. All peers choose the same one, so the copies
   * of a request that enter at several peers get one session.
   */
  relay(description: Description, { home: name = '', trying }: Attempts, done: Done): void {
    const { engines, counters } = this.#parts;
    const home = engines.named(name);
    const isOffer = description.type === 'offer';
    const attempt = (engine: Engine, wait: Wait, failed: Done): void => {
      trying?.(engine);
      const read: Done = (result) => {
        if (typeof result !== 'string' && isOffer && !(description.isLater && engine === home))
          counters.count('media_sessions', description.isLater ? 'moved' : 'created');
        const isFinal =
          typeof result !== 'string' || result === 'bad-sdp' || result === 'too-large';
        (isFinal ? done : failed)(result);
      };
      if (name === '') this.#create(engine, description, wait, 0, read);
      else this.sendTo(engine, description, read, wait);
    };
    const tryNext = (list: readonly Engine[], silentCount: number, failure: Relayed): void => {
      const [engine, ...others] = list;
      if (engine === undefined || silentCount >= mediaLimits.attemptsMax) {
        const paused = this.#candidates(description.callId, home).find((it) => it.mayBePaused);
        return paused === undefined ? done(failure) : attempt(paused, patientWait, done);
      }
      const timeoutMs = timeoutOf(description, engine, engine === home, others);
      attempt(engine, { timeoutMs, outlastsPause: false }, (result) => {
        if (isOffer && others.length > 0) counters.count('media_sessions', 'next-engine');
        tryNext(others, silentCount + Number(result === 'timeout'), result);
      });
    };
    tryNext(this.#candidates(description.callId, home), 0, 'error');
  }

  /** Passes an SDP through one engine. */
  sendTo(
    engine: Engine,
    description: Description,
    done: Done,
    { timeoutMs, outlastsPause }: Wait = patientWait,
  ): void {
    const { engines, changes, contextOf } = this.#parts;
    const { type, session, sdp, from, cookie } = description;
    if (sdp.length > mediaLimits.sdpBytesMax) return done('too-large');
    const command = commandOf(description, {
      ...contextOf(session),
      settings: engines.settings,
      receiver: readTransport(changes.transportOf(description, otherSide[from])),
      canBundle: engine.canBundle === true,
    });
    const read = (reply: NgResult): void => {
      if (typeof reply !== 'string') return done(this.#read(engine, description, reply));
      if (reply === 'timeout' && outlastsPause && engine.mayBePaused)
        return engine.send(command, mediaLimits.pingMs, read, cookie);
      if (type === 'offer') engine.failed(reply);
      done(reply);
    };
    engine.send(command, timeoutMs, read, cookie);
  }

  #candidates(callId: string, home: Engine | undefined): Engine[] {
    const ranked = this.#parts.engines.ranked(callId);
    return home === undefined
      ? ranked
      : [home, ...ranked.filter((it) => it !== home && it.twin !== home)];
  }

  /**
   * Creates the session of an initial INVITE. A cached reply may name ports that are closed: the rejection of an earlier
   * copy of the INVITE has released them, but has not reached the caller. Each copy therefore gives its SDP another
   * version. A reply with a foreign version is a cached one, and if its session is gone, the next cookie is used.
   */
  #create(engine: Engine, offer: Description, wait: Wait, copy: number, done: Done): void {
    const { unixMs } = this.#parts.contextOf(offer.session);
    const sdp = withVersionStep(offer.sdp, Math.floor(unixMs) % mediaLimits.versionStepMax);
    const verify: Done = (result) => {
      if (typeof result === 'string' || engine.losesFragments) return done(result);
      if (versionOf(result.sdp) === versionOf(sdp)) return done(result);
      const { callId, session } = offer;
      findAt(engine, { callId, session }, mediaLimits.nextEngineMs, (found) => {
        if (found !== 'absent') done(result);
        else if (copy >= mediaLimits.copiesMax) done('error');
        else this.#create(engine, offer, wait, copy + 1, done);
      });
    };
    this.sendTo(engine, { ...offer, sdp, cookie: `${offer.cookie}${copy}` }, verify, wait);
  }

  #read(engine: Engine, description: Description, reply: Dictionary): Relayed {
    const { type, callId, from, isLater } = description;
    const sdp = withoutEdits(textOf(reply['sdp']));
    if (sdp !== '' && type === 'offer')
      return { engine, sdp: isLater ? withoutMidExtension(sdp) : sdp };
    if (sdp !== '') {
      // An answer shows what its sender has accepted, and the engine's version of it shows the same for the receiver.
      this.#parts.changes.setTransport(description, from, transportIn(description.sdp));
      this.#parts.changes.setTransport(description, otherSide[from], transportIn(sdp));
      return { engine, sdp };
    }
    const reason = errorOf(reply);
    if (/Unknown call-id/iu.test(reason)) return 'no-session';
    this.#parts.log.warn(
      { engine: engine.name, command: type, reason },
      "a media engine has rejected an SDP; see rtpengine's log",
    );
    if (!/parse SDP|Incomplete SDP/u.test(reason)) {
      engine.suspect();
      return 'error';
    }
    if (type === 'offer') deleteIfEmpty(engine, callId);
    return 'bad-sdp';
  }
}

/** A running call waits longer for its own engine, and so does any call for the last engine that may help. */
function timeoutOf(
  { type, isLater }: Description,
  { state }: Engine,
  isHome: boolean,
  others: readonly Engine[],
): number {
  const { nextEngineMs, offerMs, answerMs } = mediaLimits;
  if (state === 'down' && others.length > 0) return nextEngineMs;
  if (others.every((it) => it.state === 'down')) return isLater ? answerMs : offerMs;
  if (!isHome) return nextEngineMs;
  return type === 'offer' ? offerMs : answerMs;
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
