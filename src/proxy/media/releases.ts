import type { Engine } from './engine.ts';
import type { Engines } from './engines.ts';
import { mediaLimits } from './limits.ts';
import { bytesOf } from './ng-codec.ts';
import { findAt, firstOf, type Found, type Search } from './queries.ts';
import type { SessionChanges } from './session-changes.ts';
import { engineTag, sides, type Session, type SessionState, type Side } from './session.ts';

export interface Release {
  readonly isDue: (state: SessionState) => boolean;
  /** Whether the session also ends if its state is unknown, because the network loses the reply to a query. */
  readonly isDueWithoutQuery?: boolean;
  /** Whether the engine waits a moment, during which a further offer or answer keeps the session. */
  readonly lingers?: boolean;
  readonly released?: (found: Found) => void;
}

/** Deletes sessions at the engines, after a query has shown that this is due. No SIP message waits for it. */
export class Releases {
  readonly #engines: Engines;
  readonly #changes: SessionChanges;

  constructor(engines: Engines, changes: SessionChanges) {
    this.#engines = engines;
    this.#changes = changes;
  }

  /** Releases the session of a call that has ended, wherever it is. */
  release(search: Search, wanted: Release): void {
    const released = (found: Found): void => {
      this.#changes.forget({ callId: search.callId, session: found.session });
      wanted.released?.(found);
    };
    const release = { ...wanted, released };
    const first = firstOf(this.#engines, search);
    const everywhere = (except?: Engine): void => {
      for (const engine of this.#engines.withTwins)
        if (engine !== except) this.releaseAt(engine, search, release);
    };
    const { callId, session } = search;
    const hasMoved =
      typeof session !== 'function' && this.#changes.of({ callId, session })?.engine !== undefined;
    // An engine that the call has left may resume with the former session, or restore it from Redis.
    if (first === undefined || first.state === 'down' || hasMoved) return everywhere();
    if (first.losesFragments) return this.releaseAt(first, search, release);
    findAt(first, search, mediaLimits.nextEngineMs, (found) => {
      if (typeof found !== 'string') deleteIfDue(found, search, release);
      else everywhere(found === 'absent' ? first : undefined);
    });
  }

  releaseAt(engine: Engine, search: Search, release: Release): void {
    const { callId, session } = search;
    const named = typeof session === 'function' ? undefined : session;
    const deleteWithoutQuery = (): boolean => {
      if (!engine.losesFragments || named === undefined || release.isDueWithoutQuery !== true)
        return false;
      for (const side of sides) deleteAt(engine, callId, named, side, release);
      return true;
    };
    if (deleteWithoutQuery()) return;
    findAt(engine, search, mediaLimits.releaseMs, (found) => {
      if (typeof found !== 'string') deleteIfDue(found, search, release);
      else if (found !== 'absent') deleteWithoutQuery();
    });
  }
}

function deleteIfDue(found: Found, { callId }: Search, release: Release): void {
  if (!release.isDue(found)) return;
  deleteAt(found.engine, callId, found.session, found.knownSides[0]!, release);
  release.released?.(found);
}

function deleteAt(
  engine: Engine,
  callId: string,
  session: Session,
  side: Side,
  { lingers = false }: Pick<Release, 'lingers'>,
): void {
  const command = {
    command: 'delete',
    'call-id': bytesOf(callId),
    'from-tag': engineTag(session, side),
    'delete-delay': lingers ? mediaLimits.lingerSeconds : 0,
  };
  // The reply is as large as that to a query.
  const timeoutMs = engine.losesFragments ? mediaLimits.nextEngineMs : mediaLimits.releaseMs;
  engine.send(command, timeoutMs, () => undefined);
}
