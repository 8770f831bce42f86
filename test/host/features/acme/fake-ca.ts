import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { calculateJwkThumbprint, flattenedVerify, type JWK } from 'jose';
import type { CaRequest, CaResponse } from '../../../../src/host/features/acme/session.ts';
import { signCertificate } from '../../../../src/cli/init/certificate.ts';

export const dayMs = 86_400_000;
const token = 'a-token-of-at-least-128-bits';

export const json = (content: object, headers = {}, status = 200): CaResponse => ({
  status,
  headers,
  body: JSON.stringify(content),
});
export const problem = (status: number, type: string, headers = {}, detail = 'no'): CaResponse =>
  json({ type: `urn:ietf:params:acme:error:${type}`, detail }, headers, status);

interface Order {
  readonly names: string[];
  readonly account: string;
  readonly replaces: string | undefined;
  status: string;
  chain?: string;
}

interface Payload {
  readonly identifiers: { value: string }[];
  readonly replaces?: string;
  readonly csr: string;
}

/** An ACME server on virtual time. Its URLs are plain paths. */
export class FakeCa {
  readonly orders: Order[] = [];
  readonly requests: CaRequest[] = [];
  /** The suggested renewal time of the first certificate. Without it, the CA has no renewal information. */
  renewalUnixMs: number | undefined;
  intercept: (request: CaRequest) => CaResponse | undefined = () => undefined;
  readonly #key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
  readonly #accounts = new Map<string, JWK>();
  readonly #nonces = new Set<string>();
  readonly #unixMs: () => number;
  readonly #fetch: (host: string, path: string) => string | undefined;

  constructor(unixMs: () => number, fetch: (host: string, path: string) => string | undefined) {
    this.#unixMs = unixMs;
    this.#fetch = fetch;
  }

  get issued(): string[] {
    return this.orders.flatMap(({ chain }) => chain ?? []);
  }

  async serve(request: CaRequest): Promise<CaResponse> {
    const nonce = String(this.requests.push(request));
    this.#nonces.add(nonce);
    const response =
      this.intercept(request) ??
      (request.method === 'POST' ? await this.#post(request) : this.#get(request));
    return { ...response, headers: { ...response.headers, 'replay-nonce': nonce } };
  }

  #get({ url }: CaRequest): CaResponse {
    const renewalInfo = this.renewalUnixMs === undefined ? undefined : 'renewal';
    if (!url.startsWith('renewal/'))
      return json({ newNonce: 'nonce', newAccount: 'account', newOrder: 'new', renewalInfo });
    const isFirst = this.requests.find((it) => it.url.startsWith('renewal/'))!.url === url;
    const startMs = isFirst ? this.renewalUnixMs! : this.#unixMs() + 50 * dayMs;
    const suggestedWindow = { start: new Date(startMs), end: new Date(startMs + 1_000) };
    return json({ suggestedWindow }, { 'retry-after': '7200' });
  }

  async #post({ url, body }: CaRequest): Promise<CaResponse> {
    const signed = await flattenedVerify(
      JSON.parse(body!) as never,
      ({ jwk, kid }) => jwk ?? this.#accounts.get(kid!)!,
    );
    const { jwk, kid = '', nonce } = signed.protectedHeader!;
    if (!this.#nonces.delete(String(nonce))) return problem(400, 'badNonce');
    if (url === 'account') {
      const location = await calculateJwkThumbprint(jwk!);
      this.#accounts.set(location, jwk!);
      return json({}, { location });
    }
    return this.#ofOrder(
      url,
      kid,
      JSON.parse(Buffer.from(signed.payload).toString() || '{}') as Payload,
    );
  }

  #ofOrder(url: string, account: string, payload: Payload): CaResponse {
    const [kind, at = this.orders.length] = url.split('/');
    const { identifiers, replaces, csr } = payload;
    if (kind === 'new')
      this.orders.push({
        names: identifiers.map(({ value }) => value),
        account,
        replaces,
        status: 'pending',
      });
    const order = this.orders[Number(at)]!;
    if (order.account !== account) return problem(403, 'unauthorized');
    if (kind === 'chain') return { status: 200, headers: {}, body: order.chain! };
    if (kind === 'challenge') this.#validate(order);
    if (kind === 'finalize') this.#issue(order, Buffer.from(csr, 'base64url'));
    const { status, names, chain } = order;
    if (kind === 'authorization') {
      const challenges = [{ type: 'http-01', url: `challenge/${at}`, status }];
      return json({
        status: status.replace('ready', 'valid'),
        identifier: { value: names[0] },
        challenges,
      });
    }
    const urls = { authorizations: [`authorization/${at}`], finalize: `finalize/${at}` };
    return json(
      { status, ...urls, certificate: chain && `chain/${at}` },
      { location: `order/${at}` },
    );
  }

  #validate(order: Order): void {
    const isProven = (name: string) =>
      this.#fetch(name, `/.well-known/acme-challenge/${token}`) === `${token}.${order.account}`;
    order.status = order.names.every(isProven) ? 'ready' : 'invalid';
  }

  #issue(order: Order, csr: Buffer): void {
    // The public key is that of P-256 or of 2048-bit RSA.
    const rsaStart = csr.indexOf('30820122300d', 'hex');
    const [start, length] = rsaStart < 0 ? [csr.indexOf('30593013', 'hex'), 91] : [rsaStart, 294];
    const publicKey = createPublicKey({
      key: csr.subarray(start, start + length),
      type: 'spki',
      format: 'der',
    });
    const validity = { notBefore: this.#unixMs(), notAfter: this.#unixMs() + 90 * dayMs };
    order.chain ??= signCertificate(
      { subject: 'site', issuer: 'CA', publicKey, names: order.names, ...validity },
      this.#key,
    );
    order.status = 'valid';
  }
}
