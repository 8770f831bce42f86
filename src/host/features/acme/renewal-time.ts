import type { X509Certificate } from 'node:crypto';
import { z } from 'zod';
import { unixMsOf } from '../../../base/time-text.ts';
import { acmeLimits } from './limits.ts';
import {
  CaError,
  contentOf,
  get,
  readDirectory,
  retryAfterMsOf,
  type CaTransport,
} from './session.ts';
import { lifetimeMsOf, renewalIdOf } from './x509.ts';

const time = z.string().transform(unixMsOf);
const renewalInfoSchema = z.object({
  suggestedWindow: z.object({ start: time, end: time }).refine(({ start, end }) => start < end),
});

/** The time at which a certificate is renewed: as its CA suggests (RFC 9773), or else after two thirds of its lifetime. */
export class RenewalTime {
  readonly certificate: X509Certificate;
  dueUnixMs: number;
  #askUnixMs = 0;

  constructor(certificate: X509Certificate) {
    this.certificate = certificate;
    this.dueUnixMs = this.#after(2 / 3);
  }

  /** A client must not ask about an expired certificate (RFC 9773 section 4.3). */
  needsAdvice(unixMs: number): boolean {
    return unixMs >= this.#askUnixMs && unixMs < this.#after(1);
  }

  /** Asks the CA, and returns false if that has failed. The former time then stays. */
  async ask(directory: string, transport: CaTransport): Promise<boolean> {
    const { adviceMs, adviceMsMin, adviceMsMax } = acmeLimits;
    const askAfter = (waitMs: number | undefined): void => {
      this.#askUnixMs =
        transport.unixMs() + Math.min(adviceMsMax, Math.max(adviceMsMin, waitMs ?? adviceMs));
    };
    try {
      askAfter(await this.#read(directory, transport));
      return true;
    } catch (error) {
      askAfter(error instanceof CaError ? error.retryAfterMs : undefined);
      return false;
    }
  }

  async #read(directory: string, transport: CaTransport): Promise<number | undefined> {
    const { renewalInfo } = await readDirectory(directory, transport);
    const id = renewalIdOf(this.certificate);
    if (renewalInfo === undefined || id === undefined) return undefined;
    const response = await get(`${renewalInfo.replace(/\/$/u, '')}/${id}`, transport);
    const { start, end } = contentOf(renewalInfoSchema, response).suggestedWindow;
    // The fingerprint stands in for a random number, so that all peers choose the same time.
    const share = Number.parseInt(this.certificate.fingerprint256, 16) / 256;
    this.dueUnixMs = Math.min(start + share * (end - start), this.#after(0.9));
    return retryAfterMsOf(response, transport);
  }

  #after(shareOfLifetime: number): number {
    return (
      this.certificate.validFromDate.getTime() + shareOfLifetime * lifetimeMsOf(this.certificate)
    );
  }
}
