import type { X509Certificate } from 'node:crypto';
import { readBoundedFileSync } from './bounded-file.ts';
import {
  allowsClientAuth,
  expiresSoon,
  isSignedBy,
  lastToExpire,
  linkCertificateError,
  pemFile,
  readCertificates,
  readPair,
  validityError,
  unreadable,
  type FileError,
  type PemFile,
  type Read,
} from './certificate-pair.ts';
import type { Config, ServerTlsConfig } from './config.ts';
import { configLimits } from './limits.ts';
import { type ConfigError, type KeyPath, type Problem, valueError } from './problem.ts';
import { remoteLayers } from './sections/remote-settings.ts';
import { YamlSource } from './yaml-source.ts';
import { decodeYaml } from './yaml-text.ts';
import { pairFilesOf } from './sections/tls.ts';

export interface TlsFileProblems {
  readonly errors: readonly Problem[];
  readonly warnings: readonly Problem[];
}

/**
 * Checks the content of a configuration's TLS files. It reports private keys that do not match their certificate, wrong
 * names, and certificates that have expired or will expire soon.
 * @param file the path from which the configuration was loaded
 * @param now the time in ms since 1970
 * @param inForce the running configuration, during a reload; an error that it also has is only a warning
 */
export function checkTlsFiles(
  file: string,
  config: Config,
  now: number,
  inForce?: Config,
): TlsFileProblems {
  const { errors, warnings } = checkFiles(config, now);
  if (errors.length + warnings.length === 0) return { errors: [], warnings: [] };
  const before = inForce === undefined ? [] : checkFiles(inForce, now).errors;
  const isNew = ({ message }: ConfigError): boolean =>
    before.every((known) => known.message !== message);
  const text = decodeYaml(readBoundedFileSync(file, configLimits.fileBytesMax), file);
  const source = new YamlSource(text.ok ? text.text : '', file);
  return {
    errors: source.problems(errors.filter(isNew)),
    warnings: source.problems([...errors.filter((found) => !isNew(found)), ...warnings]),
  };
}

function checkFiles(config: Config, now: number): TlsFileCheck {
  const check = new TlsFileCheck(now);
  check.link(config);
  for (const [at, { tls }] of config.sip.listeners.entries())
    if (tls !== undefined) check.server(['sip', 'listeners', at, 'tls'], tls);
  const { serverCa } = config.sip.connections;
  if (serverCa !== undefined) check.authorities(['sip', 'connections', 'serverCa'], serverCa);
  for (const [at, { tls }] of config.http.listeners.entries())
    if (tls !== undefined) check.server(['http', 'listeners', at, 'tls'], tls);
  check.client(['acme'], config.acme);
  check.etcd(config);
  check.upstreams(config);
  check.trunks(config);
  return check;
}

class TlsFileCheck {
  readonly errors: ConfigError[] = [];
  readonly warnings: ConfigError[] = [];
  readonly #now: number;
  /** The certificate files that do not allow client authentication. */
  readonly #serverOnly = new Set<string>();

  constructor(now: number) {
    this.#now = now;
  }

  link({ name, link: { tls } }: Config): void {
    if (tls === undefined) return;
    const path = ['link', 'tls'];
    const chain = this.#pair(path, tls);
    const authorities = this.authorities([...path, 'ca'], tls.ca);
    const own = chain?.[0];
    if (chain === undefined || own === undefined) return;
    const at = [...path, 'certificate'];
    const found = linkCertificateError(tls.certificate, own, name, this.#now);
    if (found === undefined) this.#warnOfExpiry(at, tls.certificate, own);
    else this.#error(at, found);
    // Skip the CA check for a self-signed certificate: only the other peers' CA files need to list it, not this peer's.
    if (authorities === undefined || own.subject === own.issuer) return;
    if (isSignedBy(chain, authorities)) return;
    this.#error(at, {
      path: tls.certificate,
      message: `the certificate in ${tls.certificate} is not signed by a CA in ${tls.ca}`,
      remedy: "sign it with the cluster's CA, or add the missing CA certificates",
    });
  }

  server(path: KeyPath, tls: ServerTlsConfig): void {
    const files = pairFilesOf(tls);
    // The files may expire once the CA has issued a certificate.
    if (files && tls.acme) this.#pair(path, files);
    else if (files) this.#ownCertificate(path, files);
    for (const [at, server] of tls.servers.entries()) {
      const own = this.#ownCertificate([...path, 'servers', at], server);
      // The wildcard stands for one label, so any label can be used to test it.
      if (own === undefined || own.checkHost(server.name.replace(/^\*\./u, 'any.')) !== undefined)
        continue;
      this.warnings.push(
        valueError(
          [...path, 'servers', at, 'certificate'],
          `the certificate in ${server.certificate} is not for ${server.name}`,
          'use a certificate for that name, or clients that verify it will not connect',
        ),
      );
    }
    if (tls.clientCa !== undefined) this.authorities([...path, 'clientCa'], tls.clientCa);
  }

  etcd({ gossip }: Config): void {
    this.client(['gossip', 'discovery', 'etcd', 'tls'], gossip.discovery.etcd?.tls);
  }

  upstreams({ application, instances }: Config): void {
    const own = application.kind === 'upstream' ? [[['application'], application] as const] : [];
    for (const [path, { sip, http }] of [...own, ...remoteLayers(instances)]) {
      this.client([...path, 'sip', 'tls'], sip?.tls);
      this.client([...path, 'http', 'tls'], http?.tls);
    }
  }

  trunks({ trunks, sip }: Config): void {
    const listeners = sip.listeners.filter(
      (it) => it.transport === 'tls' && it.type !== 'internal',
    );
    for (const [at, { tls, transport }] of trunks.entries()) {
      this.client(['trunks', at, 'tls'], tls);
      const files = listeners.map((listener) => tls?.certificate ?? listener.tls?.certificate);
      const file = files.find((it) => this.#serverOnly.has(it ?? ''));
      if (transport !== 'tls' || file === undefined) continue;
      const message = `the certificate in ${file} does not allow client authentication, so the peer connects without it if a gateway rejects it`;
      const remedy = "if the carrier needs one that does, set the trunk's tls.certificate";
      this.warnings.push(valueError(['trunks', at], message, remedy));
    }
  }

  /** Checks the CA file and the client certificate of outgoing connections. */
  client(path: KeyPath, files: Partial<Record<'ca' | 'certificate' | 'key', string>> = {}): void {
    const { ca, certificate, key } = files;
    if (ca !== undefined) this.authorities([...path, 'ca'], ca);
    if (certificate !== undefined && key !== undefined)
      this.#ownCertificate(path, { certificate, key });
  }

  /**
   * Reads a CA file. Only the CA that expires last must be valid, because a CA rotation leaves old ones in the file.
   */
  authorities(path: KeyPath, file: string): readonly X509Certificate[] | undefined {
    const content = pem(file);
    const read = content.ok ? readCertificates(content.value) : content;
    if (!read.ok) {
      this.#error(path, read);
      return undefined;
    }
    const last = lastToExpire(read.value);
    const found = validityError(file, last, this.#now);
    if (found === undefined) this.#warnOfExpiry(path, file, last);
    else this.#error(path, found);
    return read.value;
  }

  #ownCertificate(
    path: KeyPath,
    files: { readonly certificate: string; readonly key: string },
  ): X509Certificate | undefined {
    const own = this.#pair(path, files)?.[0];
    if (own === undefined) return undefined;
    if (!allowsClientAuth(own)) this.#serverOnly.add(files.certificate);
    const at = [...path, 'certificate'];
    const found = validityError(files.certificate, own, this.#now);
    if (found === undefined) this.#warnOfExpiry(at, files.certificate, own);
    else this.#error(at, found);
    return own;
  }

  #pair(
    path: KeyPath,
    { certificate, key }: { readonly certificate: string; readonly key: string },
  ): readonly X509Certificate[] | undefined {
    const [file, own] = [pem(certificate), pem(key)];
    const read = !file.ok ? file : own.ok ? readPair(file.value, own.value) : own;
    if (read.ok) return read.value;
    // Choose whether the error points at `key` or at `certificate`. The failed path alone does not tell, because the
    // operator may have swapped the two files or given the same file for both.
    const isOfKey = read.path === key && file.ok && readCertificates(file.value).ok;
    this.#error([...path, isOfKey ? 'key' : 'certificate'], read);
    return undefined;
  }

  #warnOfExpiry(path: KeyPath, file: string, certificate: X509Certificate): void {
    if (!expiresSoon(certificate, this.#now)) return;
    const end = certificate.validToDate.toISOString();
    this.warnings.push(
      valueError(path, `the certificate in ${file} expires on ${end}`, 'renew it'),
    );
  }

  #error(path: KeyPath, { message, remedy }: FileError): void {
    this.errors.push(valueError(path, message, remedy));
  }
}

function pem(path: string): Read<PemFile> {
  try {
    return {
      ok: true,
      value: pemFile(path, readBoundedFileSync(path, configLimits.pemFileBytesMax)),
    };
  } catch (error) {
    return unreadable(path, error);
  }
}
