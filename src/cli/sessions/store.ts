import { describeStore, memoryStore } from '../../base/store-address.ts';
import type { ApiBody } from '../../host/admin/index.ts';
import type { DatabaseCatalog } from '../../sessions/catalog/database-catalog.ts';
import { AdminClient, type AdminOptions } from '../admin-client.ts';
import { defaultConfigFile } from '../admin-target.ts';
import type { CliOutput } from '../output.ts';

export interface StoreOptions extends AdminOptions {
  readonly offline?: boolean;
}

/** The sessions of a running cluster, or of a database. */
export type Store = Pick<DatabaseCatalog, 'pages' | 'import' | 'move'> & { close(): Promise<void> };

/** @param needs `existing` makes a missing database an error, so that a mistyped one does not pass for an empty one */
export async function withStore<Result>(
  needs: 'existing' | 'any',
  options: StoreOptions,
  out: CliOutput,
  use: (store: Store) => Promise<Result>,
): Promise<Result> {
  const { offline = false, config = defaultConfigFile } = options;
  const store = offline
    ? await openDatabase(config, needs === 'existing', out)
    : clusterStore(options, out);
  return use(store).finally(() => store.close());
}

function clusterStore(options: AdminOptions, out: CliOutput): Store {
  const post = sessionRequests(options, out);
  return {
    async *pages(selection) {
      let listed: ApiBody<'Sessions'> | undefined;
      do {
        const next = listed?.next;
        listed = (await post('list', { ...selection, next })) as ApiBody<'Sessions'>;
        if (selection.hasData && next === undefined && listed.serving.length > 0)
          out.err(
            `sailring: warning: the file will lack later writes, because these instances are not disabled: ${listed.serving.join(', ')}\n`,
          );
        yield listed.sessions;
      } while (listed.next !== undefined);
    },
    import: async (sessions, overwrite) =>
      ((await post('import', { sessions, overwrite })) as ApiBody<'SessionsImported'>).outcomes,
    move: async (order) => (await post('move', order)) as ApiBody<'SessionsMoved'>,
    close: () => Promise.resolve(),
  };
}

/** Returns a function that posts to a route below `/sessions`, and throws the error that the client would print. */
export function sessionRequests(
  options: AdminOptions,
  out: CliOutput,
): (action: string, body: object) => Promise<unknown> {
  let error = '';
  const client = new AdminClient(options, { ...out, err: (text) => (error = text) });
  return async (action, body) => {
    const answer = await client.request('POST', `/sessions/${action}`, JSON.stringify(body));
    if (answer?.body !== undefined) return answer.body;
    throw new Error(
      error.replace('sailring: error: ', '').trim() || 'the response is not JSON; check --admin',
    );
  };
}

async function openDatabase(file: string, mustExist: boolean, out: CliOutput): Promise<Store> {
  const { formatProblem, loadConfig, storeOf } = await import('../../host/config/index.ts');
  const loaded = loadConfig(file);
  if (!loaded.ok) throw new Error(loaded.problems.map(formatProblem).join('; '));
  const { application } = loaded.config;
  const { storeOfFile } = await import('../../host/peer/earlier-store.ts');
  const { userOf } = await import('../../host/peer/peer-data.ts');
  const address = storeOf(loaded.config) ?? (await storeOfFile(userOf(loaded.config, file)));
  if (address === undefined || address === memoryStore || application.kind !== 'embedded')
    throw new Error(
      `${file} names no database in application.store or dataDir, and no default folder has one for it; run this as the peer's user, or leave out --offline to use a running peer`,
    );
  const { openStore } = await import('../../host/io/store/open-store.ts');
  const { DatabaseCatalog } = await import('../../sessions/catalog/database-catalog.ts');
  const created = (): void => out.err(`created a new session store (${describeStore(address)})\n`);
  const driver = await openStore(address, { mustExist, created });
  await driver.check().catch(async (error: unknown) => {
    await driver.close();
    throw new Error(
      `cannot use the session store (${describeStore(address)}): ${(error as Error).message}`,
    );
  });
  const catalog = new DatabaseCatalog({
    driver,
    idleMs: application.idleMs,
    unixMs: Date.now,
    random: Math.random,
  });
  return {
    pages: (selection) => catalog.pages(selection),
    import: (sessions, mayOverwrite) => catalog.import(sessions, mayOverwrite),
    move: (order) => catalog.move(order),
    close: () => driver.close(),
  };
}
