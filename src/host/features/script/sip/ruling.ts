import { readUri, type Rejection } from '../../../../protocol/sip/index.ts';
import { reasonPhrase } from '../../../../protocol/sip/reason-phrases.ts';
import {
  demand,
  demandOnly,
  headerEditsOf,
  isLine,
  membersOf,
  noHeaderEdits,
  placementOf,
  type HeaderEdits,
} from '../decision.ts';
import { scriptLimits } from '../limits.ts';

/** A checked decision about a SIP request. It is plain data, so that the peers can pass it on as JSON. */
export type Ruling = { readonly answer: Rejection } | Forwarding;

export interface Forwarding extends HeaderEdits {
  readonly uri?: string | undefined;
  readonly pool?: string | undefined;
  readonly key?: string | undefined;
  readonly trunks?: readonly string[] | undefined;
  readonly hasFailed?: true;
}

export const unchanged: Forwarding = noHeaderEdits;

/** An emergency call goes on although the script has failed. */
export const unchecked: Forwarding = { ...unchanged, hasFailed: true };

/** What the validity of a decision depends on. */
export interface RulingContext {
  readonly method: string;
  readonly isFromServer: boolean;
  /** The name of `sip.sourceHeader`. */
  readonly sourceHeader: string | undefined;
  readonly hasTrunk: (name: string) => boolean;
  readonly challenge: (realm: string) => Rejection;
}

/** Transactions, dialogs, the framing or the peers themselves depend on these headers. A single letter is a compact form. */
const reserved =
  /^(?:.|via|route|record-route|path|call-id|cseq|from|to|max-forwards|content-.*|proxy-keep|x-client-certificate|x-sailring-[^*]*)$/u;

/** A 2xx to these methods would promise a dialog or a binding, which the peer does not keep. */
const lastingMethods: ReadonlySet<string> = new Set(['INVITE', 'SUBSCRIBE', 'REFER', 'REGISTER']);

/** Checks what the script has returned. It throws `InvalidDecision`. */
export function rulingOf(decision: unknown, context: RulingContext): Ruling {
  if (decision === undefined) return unchanged;
  const members = membersOf(decision, 'the decision');
  if ('challenge' in members) return { answer: challengeOf(members, context) };
  const ruling =
    'status' in members ? { answer: answerOf(members, context) } : forwardingOf(members, context);
  const { decisionBytesMax } = scriptLimits;
  demand(
    Buffer.byteLength(JSON.stringify(ruling)) <= decisionBytesMax,
    `the decision has more than ${decisionBytesMax} bytes`,
  );
  return ruling;
}

type Members = Readonly<Record<string, unknown>>;

function challengeOf(members: Members, { challenge }: RulingContext): Rejection {
  demandOnly(members, ['challenge']);
  const { challenge: realm } = members;
  demand(
    isLine(realm) && /^.{1,255}$/u.test(realm),
    'challenge is not a realm of 1 to 255 characters',
  );
  return challenge(realm);
}

function answerOf(members: Members, { method }: RulingContext): Rejection {
  demandOnly(members, ['status', 'reason', 'headers']);
  const { status, reason, headers } = members;
  demand(
    typeof status === 'number' && /^[2-6]\d\d$/u.test(String(status)),
    'status is not a number from 200 to 699',
  );
  demand(status >= 300 || !lastingMethods.has(method), `a script cannot accept ${method}`);
  demand(
    reason === undefined || (typeof reason === 'string' && /^[ -~]*$/u.test(reason)),
    'reason is not ASCII text on one line',
  );
  const { lines } = headerEditsOf(headers, (name) => reserved.test(name));
  return {
    status,
    reason: reason ?? reasonPhrase(status),
    cause: 'script',
    headers: lines,
    isPolicy: true,
  };
}

function forwardingOf(members: Members, context: RulingContext): Forwarding {
  demandOnly(members, ['uri', 'headers', 'pool', 'key', 'trunks']);
  const { uri, headers } = members;
  demand(uri === undefined || isRequestUri(uri), 'uri is not a valid Request-URI');
  const sourceHeader = context.sourceHeader?.toLowerCase().replaceAll('_', '-');
  const isReserved = (name: string): boolean =>
    reserved.test(name) || name === 'contact' || name === sourceHeader;
  const trunks = 'trunks' in members ? trunksOf(members, context) : undefined;
  const { pool, key } = placementOf(members);
  const { removed, lines } = headerEditsOf(headers, isReserved);
  return { uri, trunks, pool, key, removed, lines };
}

function trunksOf(members: Members, { method, isFromServer, hasTrunk }: RulingContext): string[] {
  const { trunks } = members;
  demand(
    isFromServer && (method === 'INVITE' || method === 'MESSAGE'),
    "trunks applies only to a server's INVITE or MESSAGE",
  );
  demand(!('pool' in members), 'a request goes either to trunks or to a pool');
  demand(
    Array.isArray(trunks) && trunks.length > 0 && trunks.every(isLine),
    'trunks is not a list of names',
  );
  demand(trunks.every(hasTrunk), 'trunks names a trunk that the configuration lacks');
  return trunks;
}

/** A Request-URI may have no headers (RFC 3261 section 19.1.1), and a second `@` would move its host. */
function isRequestUri(value: unknown): value is string {
  if (typeof value !== 'string' || /[^!-~]|[<>"?]/u.test(value)) return false;
  if (/^(?:tel|urn):[^@]+$/iu.test(value)) return true;
  return /^sips?:(?:[^@]+@)?[^@]+$/iu.test(value) && (readUri(value)?.hostPort ?? '') !== '';
}
