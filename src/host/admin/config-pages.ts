import { logLevels, type LogLevel } from '../../base/log-level.ts';
import type { ApiBody } from './openapi/shapes.ts';
import { json, type AdminRequest, type AuditLog, type Answer, type Route } from './route.ts';
import { objectOf } from './state-change.ts';

/** The result of reloading the configuration file. */
export type ReloadOutcome =
  | ({ readonly isTaken: true } & ApiBody<'Reloaded'>)
  | {
      readonly isTaken: false;
      /** One line per error in the configuration file, with its position. The old configuration stays in effect. */
      readonly faults: readonly string[];
    };

/** The response to `GET /config`. */
export type ConfigAnswer = Omit<ApiBody<'Config'>, 'config'> & { readonly config: object };

/** The configuration of the running peer. */
export interface ConfigSource {
  readonly shown: ConfigAnswer;
  readonly logLevel: LogLevel;
  /** Overrides the log level until the next reload or restart. */
  setLogLevel(level: LogLevel): void;
  /** @param isForced whether to remove a stamp key even if calls or sessions may need it */
  reload(isForced: boolean): Promise<ReloadOutcome>;
}

/** Returns the routes `GET /config`, `POST /reload`, `GET /log` and `PUT /log`. */
export function configPages(source: ConfigSource, audit: AuditLog): readonly Route[] {
  return [
    { method: 'GET', path: '/config', serve: () => json(200, source.shown) },
    {
      method: 'POST',
      path: '/reload',
      isForEach: true,
      serve: (request) => reload(source, audit, request),
    },
    { method: 'GET', path: '/log', serve: () => json(200, { level: source.logLevel }) },
    {
      method: 'PUT',
      path: '/log',
      isForEach: true,
      serve: (request) => setLevel(source, audit, request),
    },
  ];
}

async function reload(
  source: ConfigSource,
  audit: AuditLog,
  { by, query }: AdminRequest,
): Promise<Answer> {
  const isForced = query.get('force') === 'true';
  audit(`admin: ${isForced ? 'forced ' : ''}reload requested by ${by}`);
  const outcome = await source.reload(isForced);
  if (!outcome.isTaken) {
    const error =
      'the configuration is invalid and was not loaded; the previous one stays in effect';
    return json(422, { error, faults: outcome.faults });
  }
  const { changed, needsRestart, overruled, warnings } = outcome;
  return json(200, { changed, needsRestart, overruled, warnings });
}

async function setLevel(
  source: ConfigSource,
  audit: AuditLog,
  request: AdminRequest,
): Promise<Answer> {
  const { level, ...others } = objectOf(await request.body()) ?? {};
  if (!isLogLevel(level) || Object.keys(others).length > 0) {
    const error = `expected {"level": NAME}, where NAME is one of ${logLevels.join(', ')}`;
    return json(400, { error });
  }
  // Log the change at the more verbose of the two levels, so that the line is not filtered out.
  const writesMore = logLevels.indexOf(level) < logLevels.indexOf(source.logLevel);
  if (writesMore) source.setLogLevel(level);
  audit(`admin: log level ${level} set by ${request.by}`);
  source.setLogLevel(level);
  return json(200, { level });
}

function isLogLevel(value: unknown): value is LogLevel {
  return logLevels.some((level) => level === value);
}
