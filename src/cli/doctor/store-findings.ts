import { describeStore, isPostgresUrl } from '../../base/store-address.ts';
import { storeOf, type ConfigResult } from '../../host/config/index.ts';
import { openStore } from '../../host/io/store/open-store.ts';
import type { OwnPeer } from './cluster.ts';
import { finding, type Finding } from './finding.ts';

const check = 'session store';

/** Asks PostgreSQL for the settings with which it can lose an acknowledged write. It creates nothing. */
export async function storeFindings(loaded: ConfigResult, { status }: OwnPeer): Promise<Finding[]> {
  if (!loaded.ok) {
    // The URL may be in an environment variable that only the service has.
    const running = status.body?.sessionStore?.name ?? '';
    const text = `the URL of ${running} cannot be read from the file`;
    return running.startsWith('PostgreSQL') ? [finding('skipped', check, text)] : [];
  }
  const address = storeOf(loaded.config) ?? '';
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
