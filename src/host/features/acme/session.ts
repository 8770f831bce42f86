import { createPublicKey, type KeyObject } from 'node:crypto';
import { FlattenedSign } from 'jose';
import { z } from 'zod';
import { unixMsOf } from '../../../base/time-text.ts';
import { acmeLimits } from './limits.ts';

export interface CaRequest {
  readonly method: 'GET' | 'HEAD' | 'POST';
  readonly url: string;
  readonly body?: string;
}

export interface CaResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

/** The way to the CA for one task. Its requests fail once the time for the task is over. */
export interface CaTransport {
  send(request: CaRequest): Promise<CaResponse>;
  wait(durationMs: number): Promise<void>;
  unixMs(): number;
}

/** A request that the CA has rejected or postponed. */
export class CaError extends Error {
  /** Whether the request itself is wrong, so that it would be rejected again. */
  readonly isFinal: boolean;
  readonly retryAfterMs: number | undefined;

  constructor(message: string, status: number, retryAfterMs?: number) {
    super(message);
    this.isFinal = status >= 400 && status < 500 && status !== 429;
    this.retryAfterMs = retryAfterMs;
  }
}

const directorySchema = z.object({
  newNonce: z.string(),
  newAccount: z.string(),
  newOrder: z.string(),
  renewalInfo: z.string().optional(),
});

/** An error document (RFC 8555 section 6.7). */
export const problemSchema = z.object({
  type: z.string().default(''),
  detail: z.string().default(''),
});

export function problemText({ type, detail }: z.infer<typeof problemSchema>): string {
  return `${detail} (${type.replace('urn:ietf:params:acme:error:', '')})`;
}

export function contentOf<Value>(schema: z.ZodType<Value>, response: CaResponse): Value {
  const { data } = schema.safeParse(jsonOf(response));
  if (data === undefined)
    throw new Error('the response is not that of an ACME server; check acme.directory');
  return data;
}

export function locationOf({ headers: { location } }: CaResponse): string {
  if (typeof location !== 'string')
    throw new Error('the response of the CA lacks its Location header');
  return location;
}

/** Reads both forms of Retry-After (RFC 9110 section 10.2.3). */
export function retryAfterMsOf(
  { headers }: CaResponse,
  transport: CaTransport,
): number | undefined {
  const value = String(headers['retry-after']);
  const ms = /^\d+$/u.test(value) ? Number(value) * 1_000 : unixMsOf(value) - transport.unixMs();
  return Number.isNaN(ms) ? undefined : Math.min(ms, acmeLimits.retryAfterMsMax);
}

export async function get(url: string, transport: CaTransport): Promise<CaResponse> {
  return accepted(await transport.send({ method: 'GET', url }), transport);
}

export async function readDirectory(url: string, transport: CaTransport): Promise<Directory> {
  return contentOf(directorySchema, await get(url, transport));
}

type Directory = z.infer<typeof directorySchema>;

/** Sends the signed requests of one account (RFC 8555 section 6). */
export class Session {
  readonly directory: Directory;
  readonly transport: CaTransport;
  readonly #key: KeyObject;
  #accountUrl: string | undefined;
  #nonce: unknown;

  constructor(directory: Directory, transport: CaTransport, accountKey: KeyObject) {
    this.directory = directory;
    this.transport = transport;
    this.#key = accountKey;
  }

  /** Creates the account, or finds the one that has this key (RFC 8555 section 7.3.1). */
  async logIn(email: string | undefined): Promise<void> {
    const contact = email === undefined ? [] : [`mailto:${email}`];
    const payload = { termsOfServiceAgreed: true, contact };
    this.#accountUrl = locationOf(await this.post(this.directory.newAccount, payload));
  }

  /** Without a payload, the request only reads (RFC 8555 section 6.3). */
  async post(url: string, payload?: object): Promise<CaResponse> {
    for (let retries = 0; ; retries++) {
      const body = await this.#signed(url, payload === undefined ? '' : JSON.stringify(payload));
      const response = await this.transport.send({ method: 'POST', url, body });
      this.#nonce = response.headers['replay-nonce'];
      const isBadNonce = problemSchema.safeParse(jsonOf(response)).data?.type.endsWith(':badNonce');
      if (!isBadNonce || retries === acmeLimits.nonceRetriesMax)
        return accepted(response, this.transport);
    }
  }

  async #signed(url: string, payload: string): Promise<string> {
    const nonce = this.#nonce ?? (await this.#newNonce());
    const signer =
      this.#accountUrl === undefined
        ? { jwk: createPublicKey(this.#key).export({ format: 'jwk' }) }
        : { kid: this.#accountUrl };
    const message = new FlattenedSign(Buffer.from(payload));
    message.setProtectedHeader({ alg: 'ES256', nonce, url, ...signer });
    return JSON.stringify(await message.sign(this.#key));
  }

  async #newNonce(): Promise<unknown> {
    const response = await this.transport.send({ method: 'HEAD', url: this.directory.newNonce });
    return accepted(response, this.transport).headers['replay-nonce'];
  }
}

function accepted(response: CaResponse, transport: CaTransport): CaResponse {
  const { status } = response;
  if (status < 300) return response;
  const { data: problem } = problemSchema.safeParse(jsonOf(response));
  const text = `the CA responded with ${status}${problem?.type ? `: ${problemText(problem)}` : ''}`;
  throw new CaError(text, status, retryAfterMsOf(response, transport));
}

function jsonOf({ body }: CaResponse): unknown {
  try {
    return JSON.parse(body);
  } catch {
    // The caller reports that the content is missing.
    return undefined;
  }
}
