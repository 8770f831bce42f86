import type { Logger } from 'pino';
import { certificateLimits } from '../config/limits.ts';
import { expiresSoon, type Validity } from '../config/certificate-pair.ts';
import { plainNotice, type Notice } from '../../observability/status/notice.ts';
import type { ShownCertificate } from '../io/certificate-files.ts';

/** The components that present TLS certificates, by the name that the log and the status use. */
export type CertificateUses = Readonly<
  Record<'link' | 'sip' | 'http', { readonly certificates: readonly ShownCertificate[] }>
>;

interface CertificateInUse extends ShownCertificate {
  readonly use: string;
}

/** Warns once a day about each certificate in use that has expired or expires soon. */
export class CertificateWatch {
  readonly #uses: CertificateUses;
  readonly #log: Pick<Logger, 'warn'>;
  readonly #now: () => number;
  /** The time of the last warning for each certificate. */
  readonly #warnedMs = new Map<string, number>();
  #timer: NodeJS.Timeout | undefined;

  /** @param now returns Unix time in ms */
  constructor(uses: CertificateUses, log: Pick<Logger, 'warn'>, now: () => number) {
    this.#uses = uses;
    this.#log = log;
    this.#now = now;
  }

  start(): Promise<void> {
    this.look();
    this.#timer = setInterval(() => this.look(), certificateLimits.checkIntervalMs);
    this.#timer.unref();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    clearInterval(this.#timer);
    return Promise.resolve();
  }

  look(): void {
    const now = this.#now();
    for (const { use, file, certificate } of this.#inUse()) {
      const name = `${use} ${file}`;
      const warnedMs = this.#warnedMs.get(name) ?? -Infinity;
      if (!expiresSoon(certificate, now)) {
        this.#warnedMs.delete(name);
      } else if (now - warnedMs >= certificateLimits.warnIntervalMs) {
        this.#warnedMs.set(name, now);
        const ends = certificate.validToDate;
        const what = ends.getTime() <= now ? 'has expired' : 'expires soon';
        this.#log.warn({ use, file, ends }, `the certificate in use ${what}; renew it`);
      }
    }
  }

  #inUse(): CertificateInUse[] {
    return Object.entries(this.#uses).flatMap(([use, { certificates }]) =>
      certificates.map((shown) => ({ use, ...shown })),
    );
  }

  /** Returns a notice for each certificate that has expired or expires soon, and for each changed TLS file that failed to load. */
  notices(): Notice[] {
    const now = this.#now();
    return this.#inUse().flatMap(({ use, file, certificate, intermediates = [], fault }) => [
      ...(fault === undefined
        ? []
        : [
            plainNotice(
              `new TLS files of ${use} cannot be used, and the old ones stay in force: ${fault}`,
            ),
          ]),
      ...expiryNotices(use, `the certificate in ${file}`, certificate, now),
      ...intermediates.flatMap((it) =>
        expiryNotices(use, `an intermediate CA in ${file}`, it, now),
      ),
    ]);
  }

  /** Returns the certificates in use with their expiry dates, for the peer's status. */
  status(): { use: string; file: string; begins: string; ends: string }[] {
    return this.#inUse().map(({ use, file, certificate }) => ({
      use,
      file,
      begins: certificate.validFromDate.toISOString(),
      ends: certificate.validToDate.toISOString(),
    }));
  }
}

function expiryNotices(use: string, name: string, validity: Validity, now: number): Notice[] {
  if (!expiresSoon(validity, now)) return [];
  const ends = validity.validToDate;
  const ageMs = now - ends.getTime();
  if (ageMs < 0) return [plainNotice(`${name} expires on ${ends.toISOString()}; renew it`)];
  const connections = use === 'link' ? 'links' : `TLS connections for ${use.toUpperCase()}`;
  const text = `cannot accept new ${connections}: ${name} expired`;
  const advice = 'Renew it. The peer reads the new files without a restart.';
  return [{ severity: 'critical', kind: 'certificate', text, ageMs, advice }];
}
