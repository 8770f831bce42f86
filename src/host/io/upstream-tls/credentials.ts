import { createSecureContext, type SecureContext } from 'node:tls';
import { readBoundedFile, readBoundedFileSync } from '../../config/bounded-file.ts';
import { pemFile, readCertificates } from '../../config/certificate-pair.ts';
import { configLimits } from '../../config/limits.ts';
import type { UpstreamTlsConfig } from '../../config/sections/server-settings.ts';
import { selfSignedPair } from '../self-signed.ts';

type Contents = readonly (Buffer | undefined)[];

/** One set of CA, certificate and key files. The last usable content stays in force while the files are broken. */
export class UpstreamCredentials {
  /** The context for outgoing connections. It trusts no CA until the files have been usable once. */
  client: SecureContext = createSecureContext({ ca: [] });
  readonly #paths: readonly (string | undefined)[];
  readonly #failed: (error: unknown) => void;
  #contents: Contents = [];
  #selfSigned: SecureContext | undefined;
  #isReading = false;

  constructor({ ca, certificate, key }: UpstreamTlsConfig, failed: (error: unknown) => void) {
    this.#paths = [ca, certificate, key];
    this.#failed = failed;
    try {
      // The first connection cannot wait for the files. All later reads are asynchronous.
      this.#use(
        this.#paths.map((path) =>
          path === undefined ? path : readBoundedFileSync(path, configLimits.pemFileBytesMax),
        ),
      );
    } catch (error) {
      failed(error);
    }
  }

  /** The context for connections that a SIP server opens to the peer. */
  get server(): SecureContext {
    if (this.#contents[1] !== undefined) return this.client;
    return (this.#selfSigned ??= createSecureContext(selfSignedPair()));
  }

  /** Reads the files again, so that new connections use renewed certificates. Never rejects. */
  async refresh(): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      const read = async (path: string | undefined): Promise<Buffer | undefined> =>
        path === undefined ? path : await readBoundedFile(path, configLimits.pemFileBytesMax);
      this.#use(await Promise.all(this.#paths.map(read)));
    } catch (error) {
      this.#failed(error);
    } finally {
      this.#isReading = false;
    }
  }

  #use(contents: Contents): void {
    const isSame = contents.every((one, at) => one?.toString() === this.#contents[at]?.toString());
    if (isSame && this.#contents.length > 0) return;
    const [ca, cert, key] = contents.map(
      (one, at) => one && pemFile(this.#paths[at]!, one).content,
    );
    // Node accepts a CA file without certificates, and would then reject every server.
    const authorities = ca && readCertificates({ path: this.#paths[0]!, content: ca });
    if (authorities?.ok === false) throw new Error(authorities.message);
    this.client = createSecureContext({ ca, cert, key, minVersion: 'TLSv1.2' });
    this.#contents = contents;
  }
}
