import { digestOf } from '../../../../cluster/routing/routing-key.ts';
import {
  answerChallenges,
  authParameter,
  Edits,
  HeaderId,
  messageOf,
  parseSipMessage,
  type RequestParts,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import type { OutsideReceiver } from '../../request.ts';
import type { Trunk } from '../trunks.ts';
import { accountLimits } from './limits.ts';

/** The 401 and 407 responses that one request has received from one target, in their order. */
export type Challenges = readonly SipMessage[];

type TrunkCredentials = NonNullable<Trunk['credentials']>;
type DigestInput = Pick<RequestParts, 'method' | 'uri' | 'body'>;

interface Answer {
  readonly name: string;
  readonly value: string;
  readonly realm: string;
}

/**
 * Adds a challenge to those of a request.
 *
 * @returns `rejected` if the carrier has not accepted the credentials, or `unsupported` if the challenge cannot be answered
 */
export function withChallenge(
  earlier: Challenges,
  challenge: SipMessage,
  credentials: TrunkCredentials,
): Challenges | 'rejected' | 'unsupported' {
  const request = { method: '', uri: '' };
  const answer = (response: SipMessage, tried?: ReadonlySet<string>): Answer[] =>
    answersTo(response, request, credentials, '', tried);
  if (answer(challenge).length === 0) return 'unsupported';
  // A proxy and the server behind it may both challenge with the same realm.
  const alike = earlier.filter(({ status }) => status === challenge.status);
  const tried = new Set(alike.flatMap((each) => answer(each)).map(({ realm }) => realm));
  if (earlier.length >= accountLimits.challengesMax || answer(challenge, tried).length === 0)
    return 'rejected';
  // A slice of a receive buffer would keep that whole buffer alive.
  return [...earlier, messageOf(Buffer.from(challenge.bytes))];
}

/**
 * Answers the latest challenge of each realm.
 *
 * @param seed identifies the transaction. A retransmission must have the same client nonce, whichever peer sends it.
 */
export function answersOf(
  challenges: Challenges,
  request: DigestInput,
  credentials: TrunkCredentials,
  seed: string,
): Answer[] {
  const answers = challenges.flatMap((challenge, at) =>
    answersTo(challenge, request, credentials, seed, undefined, challenges.length - at),
  );
  return [...new Map(answers.map((each) => [`${each.name} ${each.realm}`, each])).values()];
}

/** Adds the credentials to a finished request. They replace the sender's own for the same realm. */
export function withCredentials(bytes: Buffer, outside: OutsideReceiver | undefined): Buffer {
  const { challenges, trunk } = outside ?? {};
  if (challenges === undefined || trunk?.credentials === undefined) return bytes;
  const parsed = parseSipMessage(bytes);
  if (!parsed.ok) return bytes;
  const { message } = parsed;
  const { method, requestUri: uri, body } = message;
  // RFC 3261 section 22.1: neither can be challenged.
  if (method === 'ACK' || method === 'CANCEL') return bytes;
  const seed = message.topVia?.branch ?? '';
  const answers = answersOf(challenges, { method, uri, body }, trunk.credentials, seed);
  const edits = new Edits(message);
  removeCredentials(edits, message, answers);
  const lines = answers.map(({ name, value }) => `${name}: ${value}\r\n`).join('');
  edits.insert(message.bodyStart - 2, Buffer.from(lines).toString('latin1'));
  return edits.toBuffer();
}

function removeCredentials(edits: Edits, message: SipMessage, answers: readonly Answer[]): void {
  for (const id of [HeaderId.authorization, HeaderId.proxyAuthorization]) {
    for (let line = message.line(id); line >= 0; line = message.line(id, line + 1)) {
      const realm = authParameter(message.latin1(line), 'realm');
      if (answers.some((answer) => answer.realm === realm))
        edits.remove(message.lineStart(line), message.lineEnd(line));
    }
  }
}

function answersTo(
  challenge: SipMessage,
  request: DigestInput,
  { user, password }: TrunkCredentials,
  seed: string,
  tried: ReadonlySet<string> = new Set(),
  uses = 1,
): Answer[] {
  const credentials = { user, password: password.toString() };
  const found = answerChallenges(
    challenge,
    request,
    () => credentials,
    digestOf(seed),
    tried,
    uses,
  );
  return (
    found?.headers.map(([name, value], at) => ({ name, value, realm: found.realms[at]! })) ?? []
  );
}
