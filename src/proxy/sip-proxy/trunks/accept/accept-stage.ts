import {
  authParameters,
  digestChallenge,
  Edits,
  hasCredentials,
  isHeaderNamed,
  provesSecret,
  readCredentials,
  type Rejection,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import { followsAnother } from '../../classify.ts';
import { answerOptions } from '../../local-response.ts';
import type { PipelineOptions, TrunkLogins } from '../../ports.ts';
import { withMessage, type SipRequest } from '../../request.ts';
import type { SipStage, Verdict } from '../../stage.ts';
import { edited } from '../translation/edited.ts';
import { senderFarEnd } from '../trunk-dialogs.ts';
import type { Trunk } from '../trunks.ts';
import { ClaimedTrunks } from './claimed-trunk.ts';
import { isValidAtAnyPeer, newNonce, scopeOf } from './nonce.ts';

/*
 * Recognises the trunks that log in with the account of their `accept` (RFC 3261 section 22.3).
 *
 * A new request is challenged only if it seems to come from such a trunk (claimed-trunk.ts), so phones still log in at the
 * servers. In a dialog, the signed `fe` parameter of our Route names the trunk. A CANCEL or ACK cannot be challenged
 * (section 22.1), and gets the trunk of its INVITE. The stage comes after the bans, which must also stop a right guess.
 *
 * A BYE without our Route passes if the cluster knows its dialog. Other methods must log in, because the call table does
 * not prove that the dialog is the trunk's.
 */

const realm = 'sailring-trunk';
const credentialHeaders = ['Authorization', 'Proxy-Authorization'];

const wrongPassword: Verdict = {
  kind: 'answer',
  answer: { status: 403, reason: 'Wrong Trunk User Or Password', cause: 'trunk-password' },
};
const noRegistrar: Verdict = {
  kind: 'answer',
  answer: { status: 403, reason: 'Trunks Do Not Register', cause: 'trunk-register' },
};
const unknownInvite: Rejection = {
  status: 481,
  reason: 'Transaction Does Not Exist',
  cause: 'trunk-transaction',
};

interface Parts extends PipelineOptions {
  readonly logins: TrunkLogins;
  readonly claimed: ClaimedTrunks;
  /** The trunks from before recent reloads, which may still cancel their ringing calls. */
  readonly former: readonly ClaimedTrunks[];
}

export function acceptStage(options: PipelineOptions, logins?: TrunkLogins): SipStage | undefined {
  const { trunks } = options;
  // The calls of a trunk outlive its removal, and may still repeat its credentials.
  if (trunks?.hasAccepted !== true || logins === undefined) return undefined;
  const former = trunks.recent(options.now()).map(({ all }) => new ClaimedTrunks(all, options));
  const parts = { ...options, logins, former, claimed: new ClaimedTrunks(trunks.all, options) };
  return {
    name: 'accept',
    request: (request) => {
      if (request.sender !== undefined) return request;
      const message = withoutLogin(request.message, parts);
      const hasLogin = message !== request.message;
      const found = request.trunk === undefined ? identify(request, hasLogin, parts) : request;
      return hasLogin && !('kind' in found) ? withMessage(found, message, options) : found;
    },
  };
}

function identify(request: SipRequest, hasLogin: boolean, parts: Parts): SipRequest | Verdict {
  const { message, recognised } = request;
  const isRegister = message.method === 'REGISTER';
  if (message.toTag !== undefined && recognised.stamp !== undefined && !isRegister)
    return followDialog(request, parts);
  if (followsAnother(message)) return followInvite(request, parts);
  const trunk = parts.claimed.of(request) ?? parts.claimed.ofContact(request);
  const isClaimed = hasLogin || trunk !== undefined;
  if (!isClaimed || answerOptions(request, parts) !== undefined) return request;
  return isRegister ? noRegistrar : admit(request, trunk, parts);
}

/** Authenticates a request. The challenge of a BYE is put off until the search for its dialog has failed. */
function admit(request: SipRequest, trunk: Trunk | undefined, parts: Parts): SipRequest | Verdict {
  const result = authenticate(request, parts);
  const answer = 'answer' in result ? result.answer : undefined;
  if (answer?.status !== 407 || trunk === undefined || !isByeForInstance(request)) return result;
  return onTrunk({ ...request, rejectionWithoutDialog: answer }, trunk, parts);
}

/** A flow token would lead the BYE to a client, without a search for its dialog. */
function isByeForInstance({ message, recognised }: SipRequest): boolean {
  return message.method === 'BYE' && message.toTag !== undefined && recognised.flow === undefined;
}

function authenticate(request: SipRequest, parts: Parts): SipRequest | Verdict {
  const { message, arrival, recognised } = request;
  const { logins, claimed, events } = parts;
  const presented = readCredentials(message, realm, 'proxy-authorization');
  // Without a valid nonce the source is unproven and cannot be banned, so the response must not depend on the password.
  if (!presented || !isValidAtAnyPeer(presented.nonce, scopeOf(request), parts.stamper, logins))
    return challenge(request, presented !== undefined, parts);
  const trunk = claimed.ofUser(presented.user, arrival.listener);
  const ha1 = presented.ha1Of(trunk?.accept?.password.toString() ?? '');
  const isRight = provesSecret(presented, ha1) && trunk !== undefined;
  events.passwordChecked(request, isRight, { trunk: trunk?.name });
  if (!isRight) return wrongPassword;
  const isEvident = recognised.stamp === undefined && claimed.of(request) === trunk;
  if (message.method === 'INVITE' && !isEvident) logins.share(message, trunk.name);
  return onTrunk(request, trunk, parts);
}

/** Offers only MD5, because many clients fail on a second challenge, which would also amplify the request. */
function challenge(request: SipRequest, isStale: boolean, { stamper, logins }: Parts): Verdict {
  const nonce = newNonce(scopeOf(request), stamper, logins.unixMs());
  const answer: Rejection = {
    status: 407,
    reason: 'Trunk Login Required',
    cause: isStale ? 'trunk-nonce' : 'trunk-challenge',
    headers: [['Proxy-Authenticate', digestChallenge(realm, nonce, 'MD5', isStale)]],
  };
  return { kind: 'answer', answer };
}

function followDialog(request: SipRequest, parts: Parts): SipRequest {
  const trunk = parts.trunks?.named(senderFarEnd(request, parts.stamper)?.trunk);
  return trunk?.accept === undefined ? request : onTrunk(request, trunk, parts);
}

function followInvite(request: SipRequest, parts: Parts): SipRequest {
  const { trunks, logins, claimed, former, now } = parts;
  const name = logins.trunkOf(request.message);
  if (name !== undefined) {
    const all = [trunks!, ...trunks!.recent(now())];
    return onTrunk(request, all.map((it) => it.named(name)).find(Boolean), parts);
  }
  // A stamp routes a request without a search for its INVITE.
  if (request.recognised.stamp !== undefined) return request;
  const mayBeFormer = request.arrival.listener.trunksOnly === true;
  const trunk = [claimed, ...(mayBeFormer ? former : [])].map((it) => it.of(request)).find(Boolean);
  // The trunk stage knows the sources from before a reload.
  if (!trunk || trunks!.formerlyFrom(request.arrival, request.message, now())) return request;
  return onTrunk({ ...request, rejectionIfUnknown: unknownInvite }, trunk, parts);
}

function onTrunk(request: SipRequest, trunk: Trunk | undefined, { events }: Parts): SipRequest {
  if (trunk === undefined) return request;
  const identified = { ...request, trunk, arrival: { ...request.arrival, trunk: trunk.name } };
  events.trunkIdentified(identified);
  return identified;
}

/** Also removes a trunk's answer to a server's challenge, from which its password could be guessed offline. */
function withoutLogin(message: SipMessage, { claimed }: Parts): SipMessage {
  if (!hasCredentials(message)) return message;
  const edits = new Edits(message);
  for (let line = 0; line < message.lineCount; line++) {
    const [start, end] = [message.lineStart(line), message.lineEnd(line)];
    if (!credentialHeaders.some((name) => isHeaderNamed(message.text, start, name))) continue;
    const isOurs = authParameters(message.text.slice(start, end)).some(([name, text]) =>
      name === 'realm' ? text === realm : name === 'username' && claimed.hasUser(text),
    );
    if (isOurs) edits.remove(start, end);
  }
  return edited(message, edits);
}
