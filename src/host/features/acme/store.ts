import { createPrivateKey, hash, X509Certificate, type KeyObject } from 'node:crypto';
import { z } from 'zod';
import type { Json } from '../../../cluster/state/json.ts';
import type { Sealer } from '../../../cluster/routing/sealer.ts';
import { acmeLimits } from './limits.ts';
import { coveredCount } from './x509.ts';

/** The entries of the cluster state whose keys start with `acme/`, by the rest of their key. */
export interface AcmeEntries {
  read(): ReadonlyMap<string, Json>;
  /** Applies at once, and resolves with whether the disk has the change. Rejects if the cluster state has no room for it. */
  write(name: string, value: Json | undefined): Promise<boolean>;
}

export interface Issued {
  /** The PEM text of the certificate and its intermediate CAs. */
  readonly chain: string;
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
}

const accountSchema = z.object({ key: z.string(), thumbprint: z.string() });
const certificateSchema = z.object({ key: z.string(), chain: z.string() });
const sealedSchema = z.looseObject({ key: z.string() });
const peerSchema = z.object({ ids: z.array(z.string()), settings: z.string() });

const attemptsSchema = z.object({
  /** The number of attempts since the last certificate, and the start of the latest one. */
  count: z.int().min(0),
  beganUnixMs: z.number(),
  nextUnixMs: z.number().min(0).max(8e15),
  issuedUnixMs: z.array(z.number()),
  /** The peer whose attempt has not ended yet. */
  peer: z.string().optional(),
  error: z.string().optional(),
  /** Whether the wait protects a limit of the CA, so that no change of the settings ends it. */
  isPostponed: z.boolean().optional(),
  /** The latest times at which new settings have ended a wait. */
  shortenedUnixMs: z.array(z.number()).optional(),
  /** The time of the latest certificate that was damaged or had another private key. */
  damagedUnixMs: z.number().optional(),
  /** The URL and the private key of an order for which the CA may have issued the certificate. */
  order: z.object({ url: z.string(), key: z.string() }).optional(),
});

export type Attempts = z.infer<typeof attemptsSchema>;

const noAttempts: Attempts = { count: 0, beganUnixMs: 0, nextUnixMs: 0, issuedUnixMs: [] };
const sealScope = 'acme private key';

/**
 * Reads and writes `account`, `certificate.ID`, `attempts.ID` and `peer.HASH`. A certificate has its own entry, so that
 * no failure in a partition can replace it. Private keys are encrypted with `stamps.keys`, because gossip may not be.
 */
export class AcmeStore {
  thumbprint: string | undefined;
  readonly #entries: AcmeEntries;
  readonly #sealer: Sealer;
  readonly #tryChain: (chain: string) => void;
  /** The last usable certificate for each ID, which stays if another peer writes one that this peer cannot decrypt. */
  readonly #issued = new Map<string, Issued>();
  /** The hashes of the private keys whose encryption has been checked. */
  readonly #checked = new Set<string>();
  #values: ReadonlyMap<string, Json> = new Map();

  /** @param tryChain throws if TLS rejects a chain, for example for a weak signature */
  constructor(entries: AcmeEntries, sealer: Sealer, tryChain: (chain: string) => void) {
    this.#tryChain = tryChain;
    this.#entries = entries;
    this.#sealer = sealer;
  }

  /** Must be called after each change of the entries. Returns whether there is a new certificate. */
  refresh(): boolean {
    this.#values = this.#entries.read();
    this.thumbprint = this.#read('account', accountSchema)?.thumbprint;
    const ids = [...this.#values.keys()].flatMap(
      (name) => /^certificate\.(.+)/u.exec(name)?.[1] ?? [],
    );
    return ids.filter((id) => this.#load(id)).length > 0;
  }

  get accountKey(): KeyObject | undefined {
    return this.open(this.#read('account', accountSchema)?.key);
  }

  async setAccountKey(key: KeyObject): Promise<void> {
    const { crv, kty, x, y } = key.export({ format: 'jwk' });
    // RFC 7638 section 3.2 prescribes these members and their order.
    const thumbprint = hash('sha256', JSON.stringify({ crv, kty, x, y }), 'base64url');
    await this.#entries.write('account', { key: this.seal(key), thumbprint });
  }

  issued(id: string): Issued | undefined {
    return this.#issued.get(id);
  }

  /** Returns the certificate that serves a listener best after its names, its key type or its CA have changed. */
  closestTo(names: readonly string[], unixMs: number): Issued | undefined {
    const countOf = ({ certificate }: Issued): number => coveredCount(certificate, names);
    const startOf = ({ certificate }: Issued): number => certificate.validFromDate.getTime();
    return [...this.#issued.values()]
      .filter((it) => countOf(it) > 0 && it.certificate.validToDate.getTime() > unixMs)
      .sort((one, other) => countOf(other) - countOf(one) || startOf(other) - startOf(one))[0];
  }

  async setIssued(id: string, { chain, key }: Issued): Promise<void> {
    await this.#entries.write(`certificate.${id}`, { chain, key: this.seal(key) });
  }

  attempts(id: string): Attempts {
    return this.#read(`attempts.${id}`, attemptsSchema) ?? noAttempts;
  }

  changeAttempts(id: string, change: Partial<Attempts>): Promise<boolean> {
    return this.#entries.write(`attempts.${id}`, { ...this.attempts(id), ...change });
  }

  /** Returns the IDs of the certificates that a peer's listeners use. */
  idsOf(peer: string): readonly string[] {
    return this.#read(`peer.${shortHash(peer)}`, peerSchema)?.ids ?? [];
  }

  /** Shares the certificates and settings of a peer. A change may have removed the cause of a failure, so it ends the wait. */
  async announce(
    peer: string,
    ids: readonly string[],
    acmeSettings: object,
    unixMs: number,
  ): Promise<void> {
    const name = `peer.${shortHash(peer)}`;
    const settings = shortHash(JSON.stringify([ids, acmeSettings]));
    if (this.#read(name, peerSchema)?.settings === settings) return;
    await this.#entries.write(name, { ids, settings });
    for (const id of ids) await this.#endWait(id, unixMs);
  }

  async #endWait(id: string, unixMs: number): Promise<void> {
    const { peer, error, isPostponed, nextUnixMs, shortenedUnixMs = [] } = this.attempts(id);
    const isWaiting = peer === undefined && error !== undefined && nextUnixMs > unixMs;
    const recent = shortenedUnixMs.filter((it) => Math.abs(unixMs - it) < acmeLimits.shortenedMs);
    if (isWaiting && isPostponed !== true && recent.length < acmeLimits.shortenedMax)
      await this.changeAttempts(id, { nextUnixMs: 0, shortenedUnixMs: [...recent, unixMs] });
  }

  /** Encrypts each private key with the first stamp key. It does so only once, because peers differ during a rotation. */
  async reseal(): Promise<void> {
    for (const name of this.#values.keys()) {
      const entry = this.#read(name, sealedSchema);
      const text = entry && this.#sealer.open(sealScope, entry.key);
      if (text === undefined || this.#checked.has(shortHash(text))) continue;
      this.#checked.add(shortHash(text));
      const key = this.#sealer.seal(sealScope, text);
      if (key !== entry!.key) await this.#entries.write(name, { ...entry, key });
    }
  }

  /** Makes the next {@link reseal} check every private key again. */
  forgetSeals(): void {
    this.#checked.clear();
  }

  /** Removes the expired certificates that none of these peers uses. */
  async removeUnused(peers: readonly string[], unixMs: number): Promise<void> {
    for (const [id, { certificate }] of this.#issued) {
      const isValid = certificate.validToDate.getTime() > unixMs;
      if (isValid || peers.some((peer) => this.idsOf(peer).includes(id))) continue;
      await this.#entries.write(`certificate.${id}`, undefined);
      this.#issued.delete(id);
    }
  }

  seal(key: KeyObject): string {
    const bytes = key.export({ type: 'pkcs8', format: 'der' });
    return this.#sealer.seal(sealScope, bytes.toString('base64url'));
  }

  open(sealed = ''): KeyObject | undefined {
    const text = this.#sealer.open(sealScope, sealed);
    if (text === undefined) return undefined;
    return createPrivateKey({ key: Buffer.from(text, 'base64url'), type: 'pkcs8', format: 'der' });
  }

  /** Returns undefined unless the chain is intact and belongs to the key. It keeps only certificates (RFC 8555 section 11.4). */
  readIssued(pem: string, key: KeyObject): Issued | undefined {
    try {
      const all = pem
        .split(/(?=-----BEGIN )/u)
        .filter((it) => it.startsWith('-----'))
        .map((it) => new X509Certificate(it));
      const [[certificate], chain] = [all, all.join('')];
      this.#tryChain(chain);
      return certificate?.checkPrivateKey(key) ? { chain, certificate, key } : undefined;
    } catch {
      // OpenSSL's message would not help an operator.
      return undefined;
    }
  }

  #load(id: string): boolean {
    const entry = this.#read(`certificate.${id}`, certificateSchema);
    if (entry === undefined || entry.chain === this.#issued.get(id)?.chain) return false;
    const key = this.open(entry.key);
    const issued = key && this.readIssued(entry.chain, key);
    if (issued !== undefined) this.#issued.set(id, issued);
    return issued !== undefined;
  }

  #read<Value>(name: string, schema: z.ZodType<Value>): Value | undefined {
    return schema.safeParse(this.#values.get(name)).data;
  }
}

export function shortHash(text: string): string {
  return hash('sha256', text, 'base64url').slice(0, 16);
}
