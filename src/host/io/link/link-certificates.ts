import type { experimental } from '@grpc/grpc-js';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import {
  linkCertificateError,
  validityError,
  type FileError,
  type Read,
} from '../../config/certificate-pair.ts';
import {
  fileError,
  readAuthorityFile,
  readPairFiles,
  type Authorities,
  type CertificatePair,
  type ShownCertificate,
} from '../certificate-files.ts';
import type { LinkTlsFiles } from './options.ts';

export interface LinkCertificatesOptions {
  readonly files: LinkTlsFiles;
  /** The member name of this peer. */
  readonly peer: string;
  readonly refreshMs: number;
  /** The counters for `link_certificates`: `reloaded`, and `broken` for each check that finds unusable files. */
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

interface Content extends CertificatePair {
  readonly authorities: Authorities;
}

/**
 * Provides gRPC with this peer's certificate and the trusted CA, from files that may be replaced at any time. New files
 * take effect once certificate, key and CA are all valid. Until then, new connections use the last valid set.
 */
export class LinkCertificates implements experimental.CertificateProvider {
  readonly #options: LinkCertificatesOptions;
  readonly #authorityListeners = new Set<experimental.CaCertificateUpdateListener>();
  readonly #identityListeners = new Set<experimental.IdentityCertificateUpdateListener>();
  readonly #timer: NodeJS.Timeout;
  #content: Content;
  /** The last logged error about the files, or undefined while they are valid. */
  #fault: string | undefined;
  #isReading = false;

  private constructor(options: LinkCertificatesOptions, content: Content) {
    this.#options = options;
    this.#content = content;
    this.#timer = setInterval(() => void this.refresh(), options.refreshMs);
    this.#timer.unref();
  }

  /** Loads the files. If they are unusable, it rejects with an error that names the file and the remedy. */
  static async read(options: LinkCertificatesOptions): Promise<LinkCertificates> {
    const read = await readContent(options);
    if (!read.ok) throw fileError(read);
    return new LinkCertificates(options, read.value);
  }

  /**
   * The peer's certificate and the CA certificate in use. The CA is included because all links fail when it expires.
   */
  get inForce(): ShownCertificate[] {
    const { files } = this.#options;
    const { certificate, intermediates, authorities } = this.#content;
    const fault = this.#fault === undefined ? {} : { fault: this.#fault };
    return [
      { file: files.certificate, certificate, intermediates, ...fault },
      { file: files.ca, certificate: authorities.last },
    ];
  }

  /** Rereads the files and applies any valid change. It never rejects. */
  async refresh(): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    const read = await readContent(this.#options, this.#content);
    this.#isReading = false;
    if (!read.ok) this.#reject(read);
    else if (read.value !== this.#content) this.#use(read.value);
    else if (this.#fault !== undefined) this.#reportValid();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  // gRPC expects a listener to be called after the call that adds it has returned.
  addCaCertificateListener(listener: experimental.CaCertificateUpdateListener): void {
    this.#authorityListeners.add(listener);
    queueMicrotask(() => listener({ caCertificate: this.#content.authorities.content }));
  }

  removeCaCertificateListener(listener: experimental.CaCertificateUpdateListener): void {
    this.#authorityListeners.delete(listener);
  }

  addIdentityCertificateListener(listener: experimental.IdentityCertificateUpdateListener): void {
    this.#identityListeners.add(listener);
    queueMicrotask(() => listener(identityOf(this.#content)));
  }

  removeIdentityCertificateListener(
    listener: experimental.IdentityCertificateUpdateListener,
  ): void {
    this.#identityListeners.delete(listener);
  }

  #use(content: Content): void {
    this.#content = content;
    const caCertificate = content.authorities.content;
    for (const listener of this.#authorityListeners) listener({ caCertificate });
    for (const listener of this.#identityListeners) listener(identityOf(content));
    this.#options.counters.count('link_certificates', 'reloaded');
    this.#reportValid();
  }

  #reportValid(): void {
    this.#fault = undefined;
    const { certificate } = this.#options.files;
    this.#options.log.info({ certificate }, 'link TLS files reloaded');
  }

  #reject({ message, remedy }: FileError): void {
    const { counters, log } = this.#options;
    counters.count('link_certificates', 'broken');
    if (message === this.#fault) return;
    this.#fault = message;
    const fields = { fault: message, remedy };
    log.warn(fields, 'cannot reload the link.tls files; new links use the old ones');
  }
}

function identityOf({ cert, key }: Content): experimental.IdentityCertificateUpdate {
  return { certificate: cert, privateKey: key };
}

/**
 * Reads and validates the files.
 * @param old returned as it is if the files are unchanged, even if it has expired
 */
async function readContent(
  { files, peer }: LinkCertificatesOptions,
  old?: Content,
): Promise<Read<Content>> {
  const pair = await readPairFiles(files);
  if (!pair.ok) return pair;
  const ca = await readAuthorityFile(files.ca);
  if (!ca.ok) return ca;
  const { cert, key, certificate } = pair.value;
  const hasOldPair = old?.cert.equals(cert) === true && old.key.equals(key);
  if (hasOldPair && old.authorities.content.equals(ca.value.content))
    return { ok: true, value: old };
  const now = Date.now();
  const fault =
    linkCertificateError(files.certificate, certificate, peer, now) ??
    validityError(files.ca, ca.value.last, now);
  if (fault !== undefined) return { ok: false, ...fault };
  return { ok: true, value: { ...pair.value, authorities: ca.value } };
}
