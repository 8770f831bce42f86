import type { Engine } from './engine.ts';
import type { Engines } from './engines.ts';
import { mediaLimits } from './limits.ts';
import type { NgFailure, NgResult } from './ng-client.ts';
import { bytesOf, textOf } from './ng-codec.ts';
import { engineTag, otherSide, sessionsIn, type Session, type SessionState } from './session.ts';

/*
 * Finds sessions with the command `query`. Its reply exceeds the usual MTU, and some networks drop IP fragments, so no
 * message of an ordinary call waits for it.
 */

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

/** Queries one engine for a session. */
export function findAt(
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
export function find(
  engines: Engines,
  search: Search,
  done: (found: Found | undefined) => void,
): void {
  const first = firstOf(engines, search);
  const others = engines.withTwins.filter((it) => it !== first && it.state !== 'down');
  if (first === undefined) return findAtAny(others, search, done);
  const mayHaveIt = first.state !== 'down' || others.length === 0;
  findAt(first, search, mayHaveIt ? mediaLimits.offerMs : mediaLimits.nextEngineMs, (found) => {
    if (typeof found !== 'string') done(found);
    else findAtAny(others, search, done);
  });
}

export function firstOf(engines: Engines, { engine, callId }: Search): Engine | undefined {
  return engine === undefined ? engines.ranked(callId)[0] : engines.named(engine);
}

function findAtAny(
  engines: readonly Engine[],
  search: Search,
  done: (found: Found | undefined) => void,
): void {
  let pending = engines.length;
  if (pending === 0) return done(undefined);
  for (const engine of engines)
    findAt(engine, search, mediaLimits.offerMs, (found) => {
      if (pending === 0) return;
      pending = typeof found === 'string' ? pending - 1 : 0;
      if (pending === 0) done(typeof found === 'string' ? undefined : found);
    });
}
