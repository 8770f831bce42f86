import { describeStore, isPostgresUrl } from '../../base/store-address.ts';
import { storeOf, type Config } from '../../host/config/index.ts';
import { openStore } from '../../host/io/store/open-store.ts';
import { finding, type Finding } from './finding.ts';

const check = 'session store';

/**
 * Asks PostgreSQL for the settings with which it can lose an acknowledged write. It creates nothing.
 *
 * @param config undefined if the file cannot be loaded, as when only the service has the variable with the URL
 * @param running the name of the running peer's store
 */
export async function storeFindings(config: Config | undefined, running = ''): Promise<Finding[]> {
  if (config === undefined && running.startsWith('PostgreSQL'))
    return [finding('skipped', check, `the URL of ${running} cannot be read from the file`)];
  const address = (config && storeOf(config)) ?? '';
  if (!isPostgresUrl(address)) return [];
  const [name, store] = [describeStore(address), await openStore(address, { mustExist: true })];
  try {
    const risks = await store.check();
    if (risks.length === 0) return [finding('ok', check, `${name} commits durably`)];
    return risks.map((risk) => finding('warning', check, `${name}: ${risk}`));
  } catch (error) {
    return [finding('failed', check, `${name}: ${(error as Error).message}`)];
  } finally {
    await store.close();
  }
}
