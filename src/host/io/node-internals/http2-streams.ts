import type { Http2Session } from 'node:http2';
import { isMap, isSet } from 'node:util/types';
import { isTestedNode } from './tested-versions.ts';

interface SessionState {
  streams?: unknown;
  pendingStreams?: unknown;
}

/**
 * Replaces the collections in which Node keeps a session's streams with copies. Like any long-lived `Map`, they keep
 * deleted entries alive until a full garbage collection (see `TransientMap`).
 *
 * @returns whether the collections were replaced
 */
export function copyStreamTables(session: Http2Session): boolean {
  if (!isTestedNode) return false;
  const key = Object.getOwnPropertySymbols(session).find((it) => it.description === 'state');
  const state = key && (Reflect.get(session, key) as SessionState | undefined);
  if (!isMap(state?.streams) || !isSet(state.pendingStreams)) return false;
  state.streams = new Map(state.streams);
  state.pendingStreams = new Set(state.pendingStreams);
  return true;
}
