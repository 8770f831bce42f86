import { readStatistics } from '../../proxy/media/real-engine.ts';
import type { Engines, EngineStatus } from '../../proxy/media/engines.ts';
import { mediaLimits } from '../../proxy/media/limits.ts';
import type { NgResult } from '../../proxy/media/ng-client.ts';
import type { OverviewSource } from '../../observability/status/shape.ts';
import { json, type AdminRequest, type Answer, type AuditLog, type Route } from './route.ts';
import { objectOf } from './state-change.ts';

export interface EnginesSource {
  readonly engines: Engines;
  readonly status: object | undefined;
}

/** Returns the routes that drain and enable a media engine, and that follow its drain. */
export function enginePages(
  source: EnginesSource,
  overview: OverviewSource,
  audit: AuditLog,
): readonly Route[] {
  const { engines } = source;
  const statusOf = (name: string): EngineStatus | undefined =>
    engines.status.find((it) => it.name === name);
  const unknown = (name: string): Answer => {
    const names = engines.status.map((it) => it.name).join(', ') || 'none';
    return json(404, {
      error: `unknown media engine ${JSON.stringify(name.slice(0, 100))}; media.engines has ${names}`,
    });
  };
  // The count of the last health check may predate a call, so the engine is queried again.
  const get = async ({ rest: name }: AdminRequest): Promise<Answer> => {
    const row = (await overview({ hasHistory: false })).engines?.find((it) => it.name === name);
    const engine = engines.named(name);
    if (row === undefined || engine === undefined) return unknown(name);
    const reply = await new Promise<NgResult>((done) =>
      engine.send({ command: 'statistics' }, mediaLimits.pingMs, done),
    );
    const calls = typeof reply === 'string' ? undefined : readStatistics(reply).calls;
    return json(200, { ...row, calls: calls ?? null });
  };
  const put = async ({ rest: name, body, by }: AdminRequest): Promise<Answer> => {
    const { status, ...others } = objectOf(await body()) ?? {};
    if ((status !== 'draining' && status !== 'enabled') || Object.keys(others).length > 0)
      return json(400, { error: 'expected {"status": "draining"} or {"status": "enabled"}' });
    if (statusOf(name) === undefined) return unknown(name);
    engines.setDraining(name, status === 'draining');
    audit(`admin: media engine ${name} set to ${status} by ${by}`);
    return json(200, statusOf(name));
  };
  return [
    { method: 'GET', path: '/engines/', serve: get },
    { method: 'PUT', path: '/engines/', serve: put },
  ];
}
