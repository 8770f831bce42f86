import { stat } from 'node:fs/promises';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { allowsClientAuth, type FileError, type Read } from '../../config/certificate-pair.ts';
import type { ServerTlsConfig } from '../../config/config.ts';
import {
  fileError,
  readAuthorityFile,
  readPairFiles,
  type Authorities,
  type CertificatePair,
  type PairFiles,
  type ShownCertificate,
} from '../certificate-files.ts';
import { issuedNamesOf, pairFilesOf } from '../../config/sections/tls.ts';
import { selfSignedPair } from '../self-signed.ts';

/** The material for TLS handshakes, built from the last usable content of each file. */
interface Loaded {
  /**
   * The modification times, sizes and inodes of the TLS files, used to detect changes. It is undefined while a file is
   * unusable, so that the next check reloads the files.
   */
  readonly signature: string | undefined;
  /** The certificate and key pairs, indexed by their two paths. */
  readonly pairs: ReadonlyMap<string, CertificatePair>;
  readonly authorities: ReadonlyMap<string, Authorities>;
  readonly server: SecureContextOptions;
  /** The TLS contexts for SNI, indexed by lower-case server name. */
  readonly named: ReadonlyMap<string, SecureContext>;
  readonly outgoing: SecureContext;
  readonly anonymous: SecureContext | undefined;
}

/** The result of checking the TLS files for changes. */
export interface TlsRefresh {
  /** Whether a changed certificate, key or CA file was loaded. */
  readonly isNew: boolean;
  /** The error of an unusable file. That file keeps its previous content; the remaining files are still reloaded. */
  readonly fault?: FileError;
}

/** Returns the certificate that a CA has issued for the names of `tls.acme`, if there is one. */
export type IssuedPairs = (names: readonly string[]) => CertificatePair | undefined;

/** The name of that certificate among the pairs. */
const issuedName = 'acme';

type TlsFiles = Pick<ServerTlsConfig, 'certificate' | 'key' | 'servers' | 'clientCa'>;

const minVersion = 'TLSv1.2';

/** The certificates and CAs of one listener, read from files that may be replaced at any time. */
export class TlsCredentials {
  readonly #files: TlsFiles;
  readonly #serverCa: string | undefined;
  readonly #issued: IssuedPairs | undefined;
  #issuedNames: readonly string[] | undefined;
  #loaded: Loaded | undefined;
  /** The error that the most recent check of the files found. */
  #fault: FileError | undefined;

  /** @param serverCa the CA file that verifies servers on outgoing connections; by default, Node's built-in CAs */
  constructor(files: TlsFiles, serverCa: string | undefined, issued?: IssuedPairs) {
    this.#issued = issued;
    this.#issuedNames = issuedNamesOf(files);
    this.#files = files;
    this.#serverCa = serverCa;
  }

  /** The default TLS options, for clients that send no SNI name or a name without a certificate of its own. */
  get server(): SecureContextOptions {
    return this.#current.server;
  }

  /** The TLS context for outgoing connections: this listener's certificate and the CAs that verify servers. */
  get outgoing(): SecureContext {
    return this.#current.outgoing;
  }

  /** The same context without the certificate; undefined if that allows client authentication. */
  get anonymous(): SecureContext | undefined {
    return this.#current.anonymous;
  }

  /** Returns unread credentials for outgoing connections, in which the given files replace this listener's. */
  overriddenBy(files: Partial<PairFiles> & { readonly ca?: string }): TlsCredentials {
    const given = pairFilesOf(files);
    const own = { ...(given ?? pairFilesOf(this.#files)), servers: [] };
    const credentials = new TlsCredentials(own, files.ca ?? this.#serverCa, this.#issued);
    if (given === undefined) credentials.#issuedNames = this.#issuedNames;
    return credentials;
  }

  /** Returns the TLS context for an SNI name. In a configured name, a leading `*.` matches one label. */
  named(serverName: string): SecureContext | undefined {
    const { named } = this.#current;
    const name = serverName.toLowerCase();
    return named.get(name) ?? named.get(`*${name.slice(name.indexOf('.'))}`);
  }

  /** All certificates that the listener may present to clients. Empty until the files have been read. */
  get shown(): ShownCertificate[] {
    const pairs = this.#loaded?.pairs;
    if (pairs === undefined) return [];
    const fault = this.#fault?.message;
    const { servers } = this.#files;
    const sources = pairs.has(issuedName) ? [undefined, ...servers] : this.#pairFiles;
    return sources.map((files, index) => ({
      file: files?.certificate ?? `acme:${this.#issuedNames?.join()}`,
      certificate: pairs.get(files ? nameOf(files) : issuedName)!.certificate,
      // The error message names the unusable file, so it is attached only to the first certificate in the list.
      ...(fault === undefined || index > 0 ? {} : { fault }),
    }));
  }

  /** Reloads the files if they have changed. Rejects if a file is unusable and has no earlier valid content. */
  async refresh(): Promise<TlsRefresh> {
    const signature = await this.#signature();
    const old = this.#loaded;
    if (old !== undefined && signature === old.signature) return { isNew: false };
    const { pairs, authorities } = await this.#read(old);
    const fault = pairs.fault ?? authorities.fault;
    this.#fault = fault;
    const isNew = pairs.isNew || authorities.isNew;
    const seen = fault === undefined ? signature : undefined;
    if (isNew || old === undefined)
      this.#loaded = this.#load(seen, pairs.values, authorities.values);
    else this.#loaded = { ...old, signature: seen };
    return { isNew, ...(fault === undefined ? {} : { fault }) };
  }

  async #read(old: Loaded | undefined): Promise<{
    pairs: ReloadedFiles<CertificatePair>;
    authorities: ReloadedFiles<Authorities>;
  }> {
    const pairs = new ReloadedFiles(isSamePair, old?.pairs);
    const authorities = new ReloadedFiles(isSameAuthority, old?.authorities);
    for (const files of this.#pairFiles) pairs.take(nameOf(files), await readPairFiles(files));
    for (const path of [this.#files.clientCa, this.#serverCa])
      if (path !== undefined) authorities.take(path, await readAuthorityFile(path));
    const issued = this.#issuedPair ?? old?.pairs.get(issuedName);
    const ofFiles = pairs.values.get(nameOf(this.#files));
    // A stored certificate for former names may serve fewer of them than the files do.
    if (issued !== undefined && this.#servedCount(issued) >= this.#servedCount(ofFiles))
      pairs.take(issuedName, { ok: true, value: issued });
    else if (old?.pairs.has(issuedName) === true) pairs.isNew = true;
    return { pairs, authorities };
  }

  #servedCount(pair: CertificatePair | undefined): number {
    if (pair === undefined || pair.certificate.validToDate.getTime() < Date.now()) return 0;
    return this.#issuedNames!.filter((name) => pair.certificate.checkHost(name)).length;
  }

  get #pairFiles(): readonly PairFiles[] {
    return [pairFilesOf(this.#files) ?? [], this.#files.servers].flat();
  }

  get #issuedPair(): CertificatePair | undefined {
    return this.#issuedNames && this.#issued?.(this.#issuedNames);
  }

  get #current(): Loaded {
    if (this.#loaded === undefined) throw new Error('TLS files have not been read');
    return this.#loaded;
  }

  /** Returns a string that changes whenever a file is replaced, or undefined while a file is missing. */
  async #signature(): Promise<string | undefined> {
    const { certificate, key, servers, clientCa } = this.#files;
    const paths = [
      certificate,
      key,
      ...servers.flatMap((server) => [server.certificate, server.key]),
      clientCa,
      this.#serverCa,
    ].filter((path) => path !== undefined);
    try {
      const seen = await Promise.all(paths.map((path) => stat(path)));
      const ofFiles = seen.map(({ mtimeMs, size, ino }) => `${mtimeMs} ${size} ${ino}`);
      const issued = this.#issuedPair;
      // The choice between the issued certificate and the files changes when either expires.
      const counts =
        issued &&
        [issued, this.#loaded?.pairs.get(nameOf(this.#files))].map(
          (it) => it && this.#servedCount(it),
        );
      return [...ofFiles, issued?.certificate.fingerprint256, counts].join('\n');
    } catch {
      // A TLS file is missing or inaccessible. The caller then tries to read the files, and reports which one failed
      // and why.
      return undefined;
    }
  }

  #load(
    signature: string | undefined,
    pairs: ReadonlyMap<string, CertificatePair>,
    authorities: ReadonlyMap<string, Authorities>,
  ): Loaded {
    const { servers, clientCa } = this.#files;
    const contextOf = (
      pair: SecureContextOptions | undefined,
      ca: string | undefined,
    ): SecureContextOptions => ({
      ...(pair && { cert: pair.cert, key: pair.key }),
      minVersion,
      ...(ca === undefined ? {} : { ca: authorities.get(ca)!.content }),
    });
    const own = pairs.get(issuedName) ?? pairs.get(nameOf(this.#files));
    const outgoing = contextOf(own, this.#serverCa);
    const isForClients = own === undefined || allowsClientAuth(own.certificate);
    return {
      signature,
      pairs,
      authorities,
      // The listener must be up before the CA has issued, or the sprayer would withhold the challenge.
      server: contextOf(own ?? selfSignedPair(), clientCa),
      named: new Map(
        servers.map((server) => [
          server.name.toLowerCase(),
          createSecureContext(contextOf(pairs.get(nameOf(server)), clientCa)),
        ]),
      ),
      outgoing: createSecureContext(outgoing),
      anonymous: isForClients ? undefined : createSecureContext({ ca: outgoing.ca, minVersion }),
    };
  }
}

function nameOf({ certificate, key }: Partial<PairFiles>): string {
  return `${certificate}\n${key}`;
}

function isSamePair(a: CertificatePair, b: CertificatePair): boolean {
  return a.cert.equals(b.cert) && a.key.equals(b.key);
}

function isSameAuthority(a: Authorities, b: Authorities): boolean {
  return a.content.equals(b.content);
}

/** Collects file contents by name during a reload, keeping the previous content of each unusable file. */
class ReloadedFiles<Value> {
  readonly values = new Map<string, Value>();
  readonly #isSame: (a: Value, b: Value) => boolean;
  readonly #old: ReadonlyMap<string, Value> | undefined;
  /** The first error of this reload. */
  fault: FileError | undefined;
  isNew = false;

  constructor(isSame: (a: Value, b: Value) => boolean, old?: ReadonlyMap<string, Value>) {
    this.#isSame = isSame;
    this.#old = old;
  }

  /** Records the result of reading one file. Throws if the file is unusable and has no previous content. */
  take(name: string, read: Read<Value>): void {
    const before = this.#old?.get(name);
    if (read.ok) {
      this.values.set(name, read.value);
      if (before === undefined || !this.#isSame(before, read.value)) this.isNew = true;
    } else {
      if (before === undefined) throw fileError(read);
      this.values.set(name, before);
      this.fault ??= read;
    }
  }
}
