import type { OverviewSource } from '../../observability/status/shape.ts';
import { json, type Route } from './route.ts';

/** Returns the route `GET /overview`. */
export function overviewPages(source: OverviewSource): readonly Route[] {
  const serve: Route['serve'] = async ({ query }) => {
    const history = query.get('history') ?? '0';
    if (history !== '0' && history !== '1') return json(400, { error: 'expected history=1 or 0' });
    return json(200, await source({ hasHistory: history === '1' }));
  };
  return [{ method: 'GET', path: '/overview', serve }];
}
