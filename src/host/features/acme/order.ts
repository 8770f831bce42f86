import { generateKeyPair, type KeyObject } from 'node:crypto';
import { z } from 'zod';
import { acmeLimits } from './limits.ts';
import {
  CaError,
  contentOf,
  locationOf,
  problemSchema,
  problemText,
  retryAfterMsOf,
  type Session,
} from './session.ts';
import { signingRequest } from './x509.ts';

/* The steps of an order with the HTTP-01 challenge (RFC 8555 sections 7.4, 7.5 and 8.3). */

const orderSchema = z.object({
  status: z.string(),
  authorizations: z.array(z.string()),
  finalize: z.string(),
  certificate: z.string().optional(),
  error: problemSchema.nullish(),
});

const authorizationSchema = z.object({
  status: z.string(),
  identifier: z.object({ value: z.string() }),
  challenges: z
    .array(
      z.object({
        type: z.string(),
        url: z.string(),
        status: z.string(),
        error: problemSchema.nullish(),
      }),
    )
    .default([]),
});

type Authorization = z.infer<typeof authorizationSchema>;

export type KeyType = 'ecdsa' | 'rsa';

/** An RSA key takes up to a second, so keys are generated outside the event loop. */
export function newKey(type: KeyType): Promise<KeyObject> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, _: KeyObject, key: KeyObject): void =>
      error ? reject(error) : resolve(key);
    if (type === 'rsa') generateKeyPair('rsa', { modulusLength: 2_048 }, done);
    else generateKeyPair('ec', { namedCurve: 'P-256' }, done);
  });
}

/**
 * Creates an order, lets the CA validate its names, and returns its URL.
 * @param former the renewal identifier of the certificate in use
 */
export async function validatedOrder(
  session: Session,
  names: readonly string[],
  former: string | undefined,
): Promise<string> {
  const { newOrder, renewalInfo } = session.directory;
  const identifiers = names.map((value) => ({ type: 'dns', value }));
  const replaces = renewalInfo === undefined ? undefined : former;
  // The CA rejects `replaces` if another account or order has that certificate (RFC 9773 section 5).
  const renewal =
    replaces === undefined
      ? undefined
      : await unlessRejected(session.post(newOrder, { identifiers, replaces }));
  const response = renewal ?? (await session.post(newOrder, { identifiers }));
  const { authorizations } = contentOf(orderSchema, response);
  for (const url of authorizations) await beginValidation(session, url);
  for (const url of authorizations) await awaitValidation(session, url);
  return locationOf(response);
}

/** Whether an order of an interrupted attempt can still yield its certificate. */
export async function isResumable(session: Session, url: string): Promise<boolean> {
  const response = await unlessRejected(session.post(url));
  return response !== undefined && contentOf(orderSchema, response).status !== 'invalid';
}

/** Finalizes a validated order unless that has been done, and returns the certificate chain. */
export async function chainOf(
  session: Session,
  url: string,
  names: readonly string[],
  key: KeyObject,
): Promise<string> {
  let order = await settled(session, url, orderSchema);
  if (order.status === 'ready') {
    await session.post(order.finalize, { csr: signingRequest(names, key).toString('base64url') });
    order = await settled(session, url, orderSchema);
  }
  const { certificate, error, status } = order;
  if (certificate === undefined)
    throw new Error(
      `the CA has not issued the certificate: ${error ? problemText(error) : status}`,
    );
  return (await session.post(certificate)).body;
}

async function beginValidation(session: Session, url: string): Promise<void> {
  const { status, identifier, challenges } = contentOf(
    authorizationSchema,
    await session.post(url),
  );
  if (status !== 'pending') return;
  const challenge = challenges.find(({ type }) => type === 'http-01');
  if (challenge === undefined)
    throw new Error(`the CA offers no HTTP-01 challenge for ${identifier.value}`);
  if (challenge.status === 'pending') await session.post(challenge.url, {});
}

/**
 * An authorization may stay pending after a failed validation (RFC 8555 section 8.2). The CA tries again by itself only
 * if the challenge is processing, so the error of any other challenge ends the attempt.
 */
async function awaitValidation(session: Session, url: string): Promise<void> {
  let failure: Error | undefined;
  const hasFailed = (polled: Authorization): boolean => {
    const failed = polled.challenges.find(({ error }) => error);
    failure = failed && validationError(polled);
    return failed !== undefined && failed.status !== 'processing';
  };
  const authorization = await settled(session, url, authorizationSchema, hasFailed).catch(
    (error: unknown) => {
      // The challenge's error explains a timeout. A CaError must stay, because it has the CA's Retry-After.
      throw error instanceof CaError ? error : (failure ?? error);
    },
  );
  if (authorization.status !== 'valid') throw validationError(authorization);
}

function validationError({ status, identifier, challenges }: Authorization): Error {
  const problem = challenges.find(({ error }) => error)?.error;
  return new Error(
    `the CA could not validate ${identifier.value}, whose port 80 must lead to the peers: ${problem ? problemText(problem) : status}`,
  );
}

/** Polls an order or an authorization while the CA works on it. */
async function settled<Value extends { status: string }>(
  session: Session,
  url: string,
  schema: z.ZodType<Value>,
  hasFailed: (value: Value) => boolean = () => false,
): Promise<Value> {
  const { pollMs, orderMs } = acmeLimits;
  for (let polls = 1; ; polls++) {
    const response = await session.post(url);
    const value = contentOf(schema, response);
    if (value.status !== 'pending' && value.status !== 'processing') return value;
    if (hasFailed(value)) return value;
    const waitMs = Math.max(pollMs, retryAfterMsOf(response, session.transport) ?? polls * pollMs);
    if (waitMs > orderMs / 2) throw new CaError('the CA needs more time', response.status, waitMs);
    await session.transport.wait(waitMs);
  }
}

async function unlessRejected<Value>(request: Promise<Value>): Promise<Value | undefined> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof CaError && error.isFinal) return undefined;
    throw error;
  }
}
