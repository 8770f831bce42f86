/*
 * SIP protocol core (RFC 3261): parsing, stream framing, validation, editing, transactions, dialogs and digest
 * authentication. The folder does no I/O and reads no clock, so the same code runs in a peer and in the simulator.
 *
 * A proxy reads a few headers of each message and forwards the rest unchanged. `parse.ts` therefore only indexes the
 * header lines, `SipMessage` decodes a field on first use, and `Edits` applies all changes in one copy. Bytes that are
 * not edited leave exactly as they arrived.
 *
 * The proxy remembers the instance of each recent transaction (`transaction-memory.ts`), and uses the client transactions
 * for the requests that it originates. The other state machines serve the user agents of embedded modules and of tests.
 *
 * Malformed input never throws. The parser returns an error for bytes that are not SIP, and `validate.ts` returns the
 * status with which to reject a request that two SIP stacks could interpret differently.
 */

export { calleeIn, isCalleeFailure } from './callee-failure.ts';
export * from './client-transaction.ts';
export { withCompactNames } from './compact-names.ts';
export { isHeaderNamed, nameOfLine } from './custom-headers.ts';
export * from './dialog.ts';
export { decimal } from './decimal.ts';
export {
  answerChallenges,
  authParameter,
  authParameters,
  claimsOf,
  credentialsIn,
  digestChallenge,
  hasCredentials,
  isChallenge,
  isStaleChallenge,
  noncesOf,
  provesSecret,
  readCredentials,
  type Claims,
  type PresentedCredentials,
  type Credentials,
} from './digest.ts';
export { Edits } from './edits.ts';
export { StreamFramer, type StreamFrame } from './framing.ts';
export { hash64, hashName, hashOfTexts, type Hash64 } from './hash64.ts';
export { canonicalName, HeaderId } from './header-names.ts';
export { matchesHeader } from './header-patterns.ts';
export { SipMessage, splitList } from './message.ts';
export { withRenamedDialog, type NamedDialog } from './named-dialog.ts';
export { hasStatusLine, messageOf, parseSipMessage } from './parse.ts';
export { buildDialogProbe, probeUri, type ProbedDialog } from './dialog-probe.ts';
export { buildProbe } from './probe.ts';
export { buildRequest, type RequestParts } from './request.ts';
export { buildResponse, type ResponseParts } from './response.ts';
export * from './route.ts';
export * from './route-uri.ts';
export { hasMagicCookie } from './transaction-key.ts';
export * from './server-transaction.ts';
export { answerStun, stunRequest } from './stun.ts';
export { tagOf } from './tag.ts';
export { isToken } from './token.ts';
export {
  assignmentKey,
  challengeKey,
  TransactionMemory,
  type Assignment,
} from './transaction-memory.ts';
export {
  headerParameter,
  parseNameAddress,
  parseUri,
  splitHostPort,
  type NameAddress,
} from './uri.ts';
export { isAnswerable, isBadResponse, validateRequest, type Rejection } from './validate.ts';
export { attemptParameter, parameterTexts, readVia, viaParameter, type Via } from './via.ts';
