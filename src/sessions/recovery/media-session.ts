import type { Engine } from '../../proxy/media/engine.ts';
import type { Engines } from '../../proxy/media/engines.ts';
import type { Releases } from '../../proxy/media/releases.ts';
import type { Session } from '../../proxy/media/session.ts';
import type { SessionChanges } from '../../proxy/media/session-changes.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import { readAnchors } from '../../proxy/sip-proxy/media/anchor.ts';
import type { RecoveryParts } from './parts.ts';
import type { Call } from './saved-calls.ts';

export interface MediaParts extends RecoveryParts {
  readonly engines: Pick<Engines, 'named' | 'ranked' | 'all'>;
  readonly changes: Pick<SessionChanges, 'of' | 'add'>;
  readonly releases: Pick<Releases, 'releaseAt'>;
  /** Whether this peer finds that an engine's calls must leave it. */
  readonly isEngineLost: (engine: Engine) => boolean;
  readonly stamper: Stamper;
}

export interface Anchored {
  readonly engine: Engine;
  readonly callId: string;
  readonly session: Session;
}

/** Returns the media session of a call, with the engine that has it now. */
export function sessionOf({ answer }: Call, parts: MediaParts): Anchored | undefined {
  const { engines, changes, stamper } = parts;
  const callId = Buffer.from(answer.callId).toString('latin1');
  const [anchor] = readAnchors(answer.routes.slice(0, 1), callId, stamper);
  if (anchor === undefined) return undefined;
  const { session } = anchor;
  const engine = engines.named(changes.of({ callId, session })?.engine ?? anchor.engine);
  return engine && { engine, callId, session };
}
