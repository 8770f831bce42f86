import { z } from 'zod';

/** A failed etcd request. */
export interface EtcdError {
  readonly ok: false;
  readonly fault: string;
  /**
   * The HTTP status. It is set only for an error that every etcd endpoint would return, so that the client tries no
   * further endpoint.
   */
  readonly status?: number;
  /** The action that the operator should take, if one is known. */
  readonly remedy?: string;
  /** True if the auth token is missing or no longer valid, so that the client must log in. */
  readonly isLoginDue?: boolean;
}

export type EtcdOutcome<Value> = { readonly ok: true; readonly value: Value } | EtcdError;

/** The body of an etcd error. Streaming calls, such as lease keep-alive, nest the message under `error`. */
const errorBody = z.object({
  message: z.string().optional(),
  error: z.union([z.string(), z.object({ message: z.string() })]).optional(),
});

/** The messages with which etcd reports an expired or missing auth token. */
const loginDue = /invalid auth token|user name is empty|revision of auth store is old/u;

/**
 * The errors that every etcd endpoint would return, each with advice for the operator. They are matched by message
 * text, because status 400 is ambiguous: it can mean a wrong password, or that one etcd server is not ready to serve.
 */
const clusterWideErrors: readonly (readonly [RegExp, string | undefined])[] = [
  [
    /authentication failed/u,
    'correct username and password of gossip.discovery.etcd, or the password in etcd (etcdctl user passwd)',
  ],
  [
    /permission denied/u,
    'let the role of the user read and write the prefix (etcdctl role grant-permission ROLE --prefix=true readwrite PREFIX/)',
  ],
  [
    /user name is empty/u,
    'etcd requires authentication: set username and password in gossip.discovery.etcd',
  ],
  [/authentication is not enabled/u, undefined],
  [/requested lease not found/u, undefined],
];

/**
 * Parses the response of one etcd endpoint. An error that is not in `clusterWideErrors` counts as a failure of that
 * endpoint only.
 */
export function readAnswer<Value>(
  endpoint: string,
  status: number,
  body: string,
  answer: z.ZodType<Value>,
): EtcdOutcome<Value> {
  const content = parseJson(body);
  const wanted = status === 200 ? answer.safeParse(content) : undefined;
  if (wanted?.success === true) return { ok: true, value: wanted.data };
  const message = errorMessageOf(content);
  if (status === 200 && message === '')
    return { ok: false, fault: `${endpoint}: unexpected response` };
  const fault = `${endpoint}: ${status} ${message}`.trimEnd();
  const isLoginDue = loginDue.test(message);
  const known = clusterWideErrors.find(([pattern]) => pattern.test(message));
  if (known === undefined) return { ok: false, fault, isLoginDue };
  const remedy = known[1];
  return { ok: false, fault, status, isLoginDue, ...(remedy === undefined ? {} : { remedy }) };
}

function errorMessageOf(content: unknown): string {
  const parsed = errorBody.safeParse(content);
  if (!parsed.success) return '';
  const { message, error } = parsed.data;
  return message ?? (typeof error === 'object' ? error.message : (error ?? ''));
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // The body is not valid JSON. The caller's schema check rejects `undefined` like any other unexpected response.
    return undefined;
  }
}
