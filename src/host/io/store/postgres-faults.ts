import { StoreFault, type StoreFaultKind } from '../../../sessions/store/driver.ts';
import { formatCode, standbyCode } from './postgres-schema.ts';
import { formatFault } from './store-connection.ts';

const rights = 'let the user own the database, or a schema in its search_path';

/** SQLSTATE codes or their classes, the most specific first. The server's messages for these never quote a value. */
const knownStates: readonly (readonly [RegExp, StoreFaultKind, remedy?: string])[] = [
  [/^53100/u, 'full'],
  [/^(?:28|3D)/u, 'unfit', "correct the store's URL"],
  [/^(?:42501|3F)/u, 'unfit', rights],
  [/^25006/u, 'unfit', 'the database is read-only, which some providers use for a full disk'],
  [/^42/u, 'unfit'],
  [/^(?:08|40|53|55|57|58)/u, 'unreachable'],
];

/** The messages of `pg` and of PgBouncer for a wrong URL, which have no SQLSTATE of their own. */
const wrongUrl = /authentication failed|no such (?:database|user)|password must be|SSL required/iu;
const wrongTls = /does not support SSL|certificate|PEM/iu;

export function standbyFault(): StoreFault {
  return new StoreFault(
    'unfit',
    'the server is a standby, whose data may be stale; name the primary server in application.store',
  );
}

export function missingFault(): StoreFault {
  return new StoreFault(
    'unfit',
    "the database does not have Sailring's tables and functions; restore them, or start a peer to create an empty store",
  );
}

/** Names the cause of an error. A message that may quote a module's data is replaced by its SQLSTATE. */
export function postgresFault(error: unknown): StoreFault {
  if (error instanceof StoreFault) return error;
  const { code = '', message, syscall } = error as NodeJS.ErrnoException;
  if (!('severity' in (error as object)) || code === '08P01')
    return connectionFault(message || code, syscall);
  if (code === standbyCode) return standbyFault();
  if (code === formatCode) return formatFault(message);
  if (['42883', '42P01'].includes(code)) return missingFault();
  return stateFault(code, message);
}

function stateFault(code: string, message: string): StoreFault {
  const [, kind, remedy] = knownStates.find(([states]) => states.test(code)) ?? [];
  if (kind !== undefined) return new StoreFault(kind, remedy ? `${message}; ${remedy}` : message);
  return new StoreFault(
    /^(?:2[23]|54)/u.test(code) ? 'data' : 'unreachable',
    `the server has rejected an operation with SQLSTATE ${code}; its log has the details`,
  );
}

function connectionFault(message: string, syscall: string | undefined): StoreFault {
  if (wrongUrl.test(message)) return new StoreFault('unfit', `${message}; correct the store's URL`);
  if (syscall === 'open' || (syscall === undefined && wrongTls.test(message)))
    return new StoreFault(
      'unfit',
      `TLS failed: ${message}; name the server's CA with sslrootcert=FILE in the URL, or add sslmode=disable on a trusted network`,
    );
  const isSilent = syscall === undefined && /timeout/u.test(message);
  return new StoreFault('unreachable', isSilent ? 'the server does not respond' : message);
}
