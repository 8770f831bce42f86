import { describeStore } from '../../base/store-address.ts';
import type { Notice } from '../../observability/status/notice.ts';
import type { DatabaseStatus } from '../../sessions/store/session-database.ts';
import { storeOf, type Config } from '../config/index.ts';
import type { PeerStatus } from './status.ts';

/** The word for each kind of outage, and its remedy. A database that keeps rejecting operations needs an operator too. */
const outages = {
  unreachable: ['down', 'Start the database, or check the network to it.'],
  full: ['full', 'Give the database more disk space.'],
  unfit: ['unfit', 'Correct that cause.'],
  data: ['unfit', "Read the database's log."],
} as const;

export const outageCauses = ['down', 'full', 'unfit'] as const;

/** Returns the member `sessionStore` of a peer's status, which only a peer with a module has. */
export function storeStatus(
  config: Config,
  database: DatabaseStatus | undefined,
): Pick<PeerStatus, 'sessionStore'> {
  if (config.application.kind !== 'embedded') return {};
  const { outage, loaded = 0, waiting = 0 } = database ?? {};
  const failure = outage && { outage: { cause: outages[outage.kind][0], text: outage.cause } };
  return { sessionStore: { name: describeStore(storeOf(config)!), loaded, waiting, ...failure } };
}

export function storeNotices(config: Config, database: DatabaseStatus | undefined): Notice[] {
  if (database === undefined) return [];
  const { outage, rewindAgeMs: ageMs } = database;
  const store = `the session store (${describeStore(storeOf(config)!)})`;
  const notices: Notice[] = [];
  if (outage !== undefined) {
    const [word, remedy] = outages[outage.kind];
    const advice = `Running calls go on, but requests that need stored values fail. ${remedy}`;
    const text = `${store} is ${word}: ${outage.cause}`;
    notices.push({ severity: 'critical', kind: 'other', text, advice });
  }
  if (ageMs !== undefined) {
    const advice = `It has lost writes that it had confirmed. Unless you have restored a backup, make its standby synchronous.`;
    const text = `saw ${store} go back in time`;
    notices.push({ severity: 'warning', kind: 'disk', text, ageMs, advice });
  }
  return notices;
}
