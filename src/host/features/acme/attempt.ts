import type { KeyObject } from 'node:crypto';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { isoText } from '../../../base/time-text.ts';
import { acmeLimits } from './limits.ts';
import { chainOf, isResumable, newKey, validatedOrder, type KeyType } from './order.ts';
import { CaError, readDirectory, Session, type CaTransport } from './session.ts';
import type { AcmeStore, Issued } from './store.ts';
import { coveredCount, lifetimeMsOf, renewalIdOf } from './x509.ts';

export interface AttemptParts {
  readonly self: string;
  readonly settings: {
    readonly directory: string;
    readonly email?: string;
  };
  readonly store: AcmeStore;
  readonly clock: { readonly now: () => number; readonly unixMs: () => number };
  /** The monotonic time at which this peer has started. */
  readonly startedMs: number;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn'>;
  readonly connect: () => CaTransport;
}

/** A certificate that a listener needs. */
export interface CertificateSpec {
  readonly names: readonly string[];
  readonly keyType: KeyType;
}

export interface Wanted extends CertificateSpec {
  readonly id: string;
}

/**
 * Makes one attempt to get a certificate. The wait that follows a failure is stored before the first request, and the
 * order before the CA issues for it, so that neither a crash nor a restart causes a further order.
 */
export async function attempt(
  wanted: Wanted,
  accountKey: KeyObject,
  parts: AttemptParts,
): Promise<void> {
  const { self, store, clock, counters, log, startedMs } = parts;
  const { id, names } = wanted;
  const { firstRetryMs, retryStepMs, retryMsMax, unstoredMs } = acmeLimits;
  const count = store.attempts(id).count + 1;
  const waitMs = Math.min(firstRetryMs * 4 ** (count - 1), retryStepMs * count, retryMsMax);
  const beganUnixMs = clock.unixMs();
  const isStored = await store.changeAttempts(id, {
    count,
    peer: self,
    beganUnixMs,
    nextUnixMs: beganUnixMs + waitMs,
    ...(count % acmeLimits.resumesMax === 0 && { order: undefined }),
  });
  try {
    if (!isStored && clock.now() - startedMs < unstoredMs)
      throw new Error(`${self} cannot write to its dataDir`);
    await share(wanted, await order(wanted, accountKey, parts), parts);
  } catch (thrown) {
    const error = errorText(thrown);
    const retryAfterMs = thrown instanceof CaError ? (thrown.retryAfterMs ?? 0) : 0;
    const nextUnixMs = clock.unixMs() + Math.max(waitMs, retryAfterMs);
    counters.count('acme', 'failed');
    log.warn(
      { names, error, nextAttempt: isoText(nextUnixMs) },
      'the order of a certificate failed',
    );
    // Another peer may have taken over while this one was paused.
    if (store.attempts(id).peer === self)
      await store.changeAttempts(id, {
        peer: undefined,
        error,
        nextUnixMs,
        isPostponed: retryAfterMs > 0,
      });
  }
}

async function order(wanted: Wanted, accountKey: KeyObject, parts: AttemptParts): Promise<Issued> {
  const { id, names } = wanted;
  const { settings, store, clock, connect } = parts;
  const transport = connect();
  const session = new Session(
    await readDirectory(settings.directory, transport),
    transport,
    accountKey,
  );
  await session.logIn(settings.email);
  const { url, key } = (await resumed(id, session, store)) ?? (await begun(wanted, session, parts));
  const issued = store.readIssued(await chainOf(session, url, names, key), key);
  const isUsable =
    issued !== undefined &&
    coveredCount(issued.certificate, names) === names.length &&
    issued.certificate.validToDate.getTime() > clock.unixMs();
  if (isUsable) return issued;
  if (issued === undefined) return rejectDamaged(id, parts);
  await store.changeAttempts(id, { order: undefined });
  const text = `the new certificate lacks a name, or has expired by the clock of ${parts.self}`;
  // The CA counts this certificate too.
  throw new CaError(text, 200, acmeLimits.duplicatesMs / acmeLimits.duplicatesMax);
}

/**
 * A CA may give both sides of a partition the same order, so the first unusable certificate is soon replaced. The CA
 * counts each one, so further ones cause a long wait.
 */
async function rejectDamaged(id: string, { store, clock }: AttemptParts): Promise<never> {
  const { duplicatesMax, duplicatesMs } = acmeLimits;
  const { damagedUnixMs = -Infinity } = store.attempts(id);
  await store.changeAttempts(id, { order: undefined, damagedUnixMs: clock.unixMs() });
  const text = 'the new certificate is damaged, or has the key of another peer';
  const isRepeated = clock.unixMs() - damagedUnixMs < duplicatesMs;
  throw isRepeated ? new CaError(text, 200, duplicatesMs / duplicatesMax) : new Error(text);
}

interface OpenOrder {
  readonly url: string;
  readonly key: KeyObject;
}

async function resumed(
  id: string,
  session: Session,
  store: AcmeStore,
): Promise<OpenOrder | undefined> {
  const { url = '', key: sealed } = store.attempts(id).order ?? {};
  const key = store.open(sealed);
  return key !== undefined && (await isResumable(session, url)) ? { url, key } : undefined;
}

async function begun(
  { id, names, keyType }: Wanted,
  session: Session,
  { store }: AttemptParts,
): Promise<OpenOrder> {
  // A CA may fail only the orders that name the former certificate, so every second attempt is a plain order.
  const isPlain = store.attempts(id).count % 2 === 0;
  const former = isPlain ? undefined : store.issued(id)?.certificate;
  const url = await validatedOrder(session, names, former && renewalIdOf(former));
  const key = await newKey(keyType);
  await store.changeAttempts(id, { order: { url, key: store.seal(key) } });
  return { url, key };
}

/** A wrong clock or wrong advice can make each new certificate due at once, so successes are limited too. */
async function share({ id, names }: Wanted, issued: Issued, parts: AttemptParts): Promise<void> {
  const { store, clock, counters, log } = parts;
  const { duplicatesMax, duplicatesMs } = acmeLimits;
  const issuedUnixMs = [...store.attempts(id).issuedUnixMs, clock.unixMs()].slice(-duplicatesMax);
  const periodMs = Math.min(duplicatesMs, lifetimeMsOf(issued.certificate));
  const nextUnixMs = issuedUnixMs.length < duplicatesMax ? 0 : Math.min(...issuedUnixMs) + periodMs;
  const ended = { count: 0, peer: undefined, error: undefined, order: undefined };
  await store.setIssued(id, issued);
  await store.changeAttempts(id, { ...ended, issuedUnixMs, nextUnixMs });
  counters.count('acme', 'issued');
  if (nextUnixMs > clock.unixMs()) counters.count('acme', 'duplicates');
  log.info({ names, expires: issued.certificate.validToDate }, 'the CA has issued a certificate');
}

/** The text may come from the CA or from the server that it has reached, and appears in terminals. */
export function errorText(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  return text.slice(0, acmeLimits.errorCharactersMax).replaceAll(/[\p{C}\s]+/gu, ' ');
}
