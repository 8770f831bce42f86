import { defaultPool } from '../../base/pool.ts';
import { parseHostPort } from '../config/address.ts';
import type {
  Explanation,
  LocatedKey,
  Source,
} from '../../observability/diagnostics/explain/index.ts';
import { poolParameter } from './pool-parameter.ts';
import { json, type AdminRequest, type Answer, type Route } from './route.ts';

/** Computes routing decisions for requests and routing keys without side effects. */
export interface ExplainSource {
  /**
   * Returns the explanation, or an error message.
   *
   * @param text a SIP or HTTP request copied from a file, log or capture
   * @param client the client address; if undefined, it is taken from the text
   * @param listener the name of the listener at which the request arrives
   */
  explain(
    text: string,
    client: Source | undefined,
    listener?: string,
  ): Promise<Explanation | string>;
  locate(key: string, pool: string): Promise<LocatedKey>;
}

/** `POST /explain?from=HOST:PORT&listener=NAME` with a request as its body, and `GET /locate?key=KEY&pool=NAME`. */
export function explainPages(source: ExplainSource): readonly Route[] {
  return [
    {
      method: 'POST',
      path: '/explain',
      isReading: true,
      serve: (request) => explained(source, request),
    },
    { method: 'GET', path: '/locate', serve: ({ query }) => located(source, query) },
  ];
}

async function explained(source: ExplainSource, { query, body }: AdminRequest): Promise<Answer> {
  const from = query.get('from');
  const parsed = from === undefined ? undefined : parseHostPort(from);
  if (from !== undefined && parsed === undefined) {
    return json(400, { error: 'expected /explain?from=HOST:PORT, the client address' });
  }
  const client = parsed && { address: parsed.host, port: parsed.port };
  const found = await source.explain(await body(), client, query.get('listener'));
  return typeof found === 'string' ? json(422, { error: found }) : json(200, found);
}

async function located(source: ExplainSource, query: AdminRequest['query']): Promise<Answer> {
  const key = query.get('key');
  if (key === undefined || key === '') return json(400, { error: 'expected /locate?key=KEY' });
  const pool = poolParameter(query) ?? defaultPool;
  return typeof pool === 'string' ? json(200, await source.locate(key, pool)) : pool;
}
