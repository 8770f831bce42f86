import type { z } from 'zod';
import type { KeyDigest } from '../../base/key-digest.ts';
import { isPoolKnown, poolOfInstance } from '../../cluster/routing/instance-pool.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { digestInPool, isSessionDigest } from '../../protocol/ring/index.ts';
import type { SessionCatalog } from '../../sessions/catalog/catalog.ts';
import { catalogLimits } from '../../sessions/catalog/limits.ts';
import { CatalogError } from '../../sessions/catalog/listings.ts';
import type { SessionChange } from '../../sessions/catalog/session-change.ts';
import { importErrorOf, type SessionData } from '../../sessions/catalog/session-data.ts';
import { shapeErrorText } from '../../sessions/catalog/shape.ts';
import { StoreFault } from '../../sessions/store/driver.ts';
import type { ApiBody, ShapeName } from './openapi/shapes.ts';
import { json, type AuditLog, type Route } from './route.ts';
import { objectOf } from './state-change.ts';
import { loadShapes } from './later-code.ts';

export interface SessionsSource {
  /** Undefined if this peer runs no module. */
  readonly catalog: SessionCatalog | undefined;
  readonly view: () => ClusterView;
  readonly keys: () => KeyDeriver;
}

type Serve<Name extends ShapeName> = (
  catalog: SessionCatalog,
  body: ApiBody<Name>,
  by: string,
) => Promise<unknown>;

/**
 * Returns the routes for a module's sessions. Routing keys and values are users' data, so even the routes that only
 * read use POST, which keeps keys out of URLs and needs the full token.
 */
export function sessionPages(source: SessionsSource, audit: AuditLog): readonly Route[] {
  const edit = async (
    catalog: SessionCatalog,
    { key, digest, pool }: ApiBody<'SessionAddress'>,
    change: SessionChange,
    by: string,
  ): Promise<SessionData> => {
    const found = sessionAt(source, { key, digest, pool });
    if (change.kind !== 'get')
      audit(`admin: ${change.kind} in session ${found.digest} requested by ${by}`);
    const data = await catalog.edit(found.digest, { name: found.name }, change);
    return { ...found, ...(data as SessionData) };
  };
  return [
    route(
      source,
      'list',
      'SessionQuery',
      async (catalog, { prefix = '', hasData = false, force, next }, by) => {
        if (hasData && next === undefined) audit(`admin: export of sessions requested by ${by}`);
        const listed = await catalog.listings.read(next, () =>
          catalog.pages({ prefix, hasData, force }),
        );
        const serving = [...source.view().instances.values()].flatMap(
          ({ name, sessions, status }) =>
            sessions === 'module' && status !== 'disabled' ? name : [],
        );
        return { ...listed, serving };
      },
    ),
    route(source, 'get', 'SessionAddress', (catalog, body, by) =>
      edit(catalog, body, { kind: 'get' }, by),
    ),
    route(source, 'set', 'SessionValue', (catalog, body, by) =>
      edit(catalog, body, { ...body, kind: 'set' }, by),
    ),
    route(source, 'delete', 'SessionDeletion', (catalog, body, by) =>
      edit(catalog, body, { ...body, kind: 'delete' }, by),
    ),
    route(source, 'import', 'SessionImport', async (catalog, body, by) => {
      const sessions = body.sessions;
      for (const [at, data] of sessions.entries()) {
        const error = importErrorOf(data);
        if (error !== undefined) throw new CatalogError(422, `sessions.${at}: ${error}`);
      }
      audit(`admin: import of ${sessions.length} sessions requested by ${by}`);
      return { outcomes: await catalog.import(sessions, body.overwrite === true) };
    }),
    route(source, 'move', 'SessionMove', async (catalog, order, by) => {
      const { from, to, after } = order;
      if (from === to) throw new CatalogError(400, '"from" and "to" must name different pools');
      if (after === undefined)
        audit(`admin: move of sessions from pool ${from} to ${to} requested by ${by}`);
      return catalog.move(order);
    }),
  ];
}

function route<Name extends ShapeName>(
  { catalog, view }: SessionsSource,
  action: string,
  shape: Name,
  serve: Serve<Name>,
): Route {
  return {
    method: 'POST',
    path: `/sessions/${action}`,
    serve: async (request) => {
      const { shapes } = await loadShapes();
      const text = await request.body(
        action === 'import' ? catalogLimits.messageBytesMax : undefined,
      );
      // A misspelt member must not turn the deletion of one value into that of the whole session.
      const body = (shapes[shape] as z.ZodObject).strict().safeParse(objectOf(text || '{}'));
      if (!body.success) return json(400, { error: shapeErrorText(body.error) });
      if (catalog === undefined) return json(409, { error: noModuleText(view()) });
      try {
        return json(200, await serve(catalog, body.data as ApiBody<Name>, request.by));
      } catch (error) {
        if (!(error instanceof CatalogError || error instanceof StoreFault)) throw error;
        return json(error instanceof CatalogError ? error.status : 503, { error: error.message });
      }
    },
  };
}

function noModuleText({ instances }: ClusterView): string {
  const other = [...instances.values()].find(({ sessions }) => sessions === 'module');
  const remedy = other === undefined ? '' : `; use the admin server of ${other.name}`;
  return `this peer runs no embedded module, and only modules have such sessions${remedy}`;
}

function sessionAt(
  { view, keys }: SessionsSource,
  { key, digest, pool }: Record<'key' | 'digest' | 'pool', string | undefined>,
): { readonly digest: KeyDigest; readonly name?: string } {
  if (key === undefined) {
    if (pool === undefined && digest !== undefined && isSessionDigest(digest)) return { digest };
    throw new CatalogError(
      400,
      'name the session by its routing key, or without a pool by a digest from "sailring sessions list"',
    );
  }
  if (key === '' || digest !== undefined)
    throw new CatalogError(400, 'name the session by either a routing key or a digest');
  const derived = keys().affinity(key);
  if (derived.kind === 'pending')
    throw new CatalogError(503, 'the routing key depends on an ENUM lookup; try again in a moment');
  const inPool = digestInPool(
    derived.digest,
    pool?.toLowerCase() ?? poolOfInstance(view(), view().instance),
  );
  if (!isPoolKnown(view(), inPool))
    throw new CatalogError(404, `unknown pool "${pool}"; see "sailring instance list"`);
  return { digest: inPool, name: keys().spellingOf(key) };
}
