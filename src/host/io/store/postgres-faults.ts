import { StoreFault, type StoreFaultKind } from '../../../sessions/store/driver.ts';
import { formatCode, revisionCode, standbyCode } from './postgres-functions.ts';
import { formatFault } from './store-connection.ts';

const correctUrl = "correct the store's URL";
const rights = 'let the user own the database, or a schema in its search_path';

/** SQLSTATE codes or their classes, the most specific first. The server's messages for these never quote a value. */
const knownStates: readonly (readonly [RegExp, StoreFaultKind, remedy?: string])[] = [
  [/^53100/u, 'full'],
  [/^(?:28|3D)/u, 'unfit', correctUrl],
  [/^(?:42501|3F)/u, 'unfit', rights],
  [/^25006/u, 'unfit', 'the database is read-only, which some providers use for a full disk'],
  [/^42/u, 'unfit'],
  [/^(?:08|40|53|55|57|58)/u, 'unreachable'],
];

/**
 * The messages of `pg` and of poolers for a wrong URL. A pooler gives them the same SQLSTATE as its overload and its outages,
 * so only the text proves that waiting cannot help.
 */
const wrongUrl =
  /authentication failed|wrong password|password must be|no such (?:database|user)|tenant.*not found|no tenant|SSL (?:connection is )?required|connection is insecure|unsupported startup parameter/iu;

/** The SQLSTATE codes with which a server rejects the `options` of a URL. */
const wrongOptions = /^(?:22|55P02)/u;

const waitsForStandby =
  'an earlier commit is still waiting, usually for a synchronous standby; start that standby, or clear synchronous_standby_names';

const withoutTls = 'or add sslmode=disable on a trusted network';

/** The failures of TLS that only an operator can repair, by Node's error code or message, the most specific first. */
const tlsRemedies: readonly (readonly [RegExp, remedy: string])[] = [
  [
    /^ERR_TLS_CERT_ALTNAME/u,
    'use a host name that the certificate has, or set sslmode=verify-ca and sslrootcert=FILE',
  ],
  [
    /^CERT_(?:HAS_EXPIRED|NOT_YET)/u,
    "renew the server's certificate, or correct this host's clock",
  ],
  [
    /^(?:ERR_OSSL_|E(?:ACCES|ISDIR|NOENT|NOTDIR): )|PEM/u,
    'name readable PEM files in the URL, and in sslkey the key of sslcert without a passphrase',
  ],
  [
    /^ERR_SSL_.*ALERT_.*(?:CERTIFICATE|UNKNOWN_CA)/u,
    'name a client certificate that the server accepts in sslcert and sslkey',
  ],
  [
    /does not support SSL|^ERR_SSL_.*(?:PROTOCOL|HANDSHAKE_FAILURE)/u,
    `enable TLS 1.2 or later at the server, ${withoutTls}`,
  ],
  [
    /certificate/iu,
    `name the server's CA with sslrootcert=FILE in the URL, set NODE_OPTIONS=--use-system-ca for a CA of the system, ${withoutTls}`,
  ],
];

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
  if (isBehindOwnCommit(error as object)) return new StoreFault('unreachable', waitsForStandby);
  if (code === formatCode) return formatFault(message);
  if (code === revisionCode)
    return new StoreFault(
      'unfit',
      'it was restored from the backup of an earlier release; restart this peer',
    );
  if (['42883', '42P01'].includes(code)) return missingFault();
  return stateFault(code, message);
}

/** Names the cause of a failed login. The server has seen no data yet, so its message is always shown. */
export function loginFault(error: unknown): StoreFault {
  const { code = '', message, syscall } = error as NodeJS.ErrnoException;
  if ('severity' in (error as object)) {
    if (wrongOptions.test(code)) return new StoreFault('unfit', `${message}; ${correctUrl}`);
    const isKnown = code !== '08P01' && knownStates.some(([states]) => states.test(code));
    return isKnown ? stateFault(code, message) : connectionFault(message, undefined);
  }
  // A host's name, which may contain any word, is part of the message of a network error.
  const isNetwork = syscall === 'connect' || syscall === 'getaddrinfo';
  const [, remedy] = tlsRemedies.find(([cause]) => cause.test(code) || cause.test(message)) ?? [];
  if (isNetwork || remedy === undefined) return connectionFault(message || code, syscall);
  return new StoreFault('unfit', `TLS failed: ${message.trim()}; ${remedy}`);
}

/** Whether the lock of this process's row in `sailring_writers` has timed out. */
function isBehindOwnCommit({ code, where = '' }: { code?: string; where?: string }): boolean {
  return code === '55P03' && where.includes('relation "sailring_writers"');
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
  if (wrongUrl.test(message)) return new StoreFault('unfit', `${message}; ${correctUrl}`);
  const isSilent = syscall === undefined && /timeout/u.test(message);
  return new StoreFault('unreachable', isSilent ? 'the server does not respond' : message);
}
