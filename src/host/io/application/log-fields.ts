import type { KeyDigest } from '../../../base/key-digest.ts';
import { isKeyDigest } from '../../../protocol/ring/index.ts';
import { clipped } from '../../../observability/diagnostics/logs/line.ts';
import { shownPath } from '../../../observability/diagnostics/trace/http-trace-buffer.ts';
import type { Dialog } from '../../../sessions/module/interface.ts';
import { Visit, type Subject } from '../../../sessions/module/visit.ts';

/** The fields by which a log line names the work of a module. They have the names of the access log and of `trace`. */
export interface LogFields {
  callId?: string;
  /** The digest of the session's routing key. The routing key itself is never logged, because it may be a credential. */
  keyDigest?: string;
  method?: string;
  path?: string;
}

export interface LogFieldSources {
  readonly dialogsOf: (key: KeyDigest) => readonly Dialog[];
  /** Removes session IDs from a path. */
  readonly redactPath: ((path: string) => string) | undefined;
}

/** Describes a visit, or its subject alone. A module may have passed any value as a dialog. */
export function logFieldsOf(
  about: Visit | Subject | undefined,
  sources: LogFieldSources,
): LogFields {
  const { callId, session, http } = (about instanceof Visit ? about.subject : about) ?? {};
  const key = session?.key ?? (about instanceof Visit ? about.key : undefined);
  const fields = fieldOf('keyDigest', key);
  if (http === undefined)
    return { ...fieldOf('callId', callId ?? onlyCallOf(key, sources)), ...fields };
  const path = shownPath(http.target, sources.redactPath);
  return { ...fields, ...fieldOf('method', http.method), ...fieldOf('path', path) };
}

function fieldOf(name: keyof LogFields, value: unknown): LogFields {
  return typeof value === 'string' && value !== '' ? { [name]: clipped(value) } : {};
}

/** `alarm` and `resumed` get only a session. If that has one call or one bridge, the Call-ID is what an operator searches for. */
function onlyCallOf(key: unknown, { dialogsOf }: LogFieldSources): string | undefined {
  if (typeof key !== 'string' || !isKeyDigest(key)) return undefined;
  const [first, ...others] = dialogsOf(key).filter(({ method }) => method === 'INVITE');
  return others.every((other) => other === first!.partner) ? first?.callId : undefined;
}
