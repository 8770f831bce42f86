import type { KeyDigest } from '../../../base/key-digest.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { own } from '../../../base/own-text.ts';
import { keyNameOf } from '../../../cluster/routing/key-text.ts';
import { digestOf, type KeyDeriver } from '../../../cluster/routing/routing-key.ts';
import { sipSubject } from '../../../cluster/routing/rule-subjects.ts';
import type { Counters } from '../../../base/counters.ts';
import {
  digestOfCall,
  digestWithTag,
  isDigestOfCall,
  tagOfDigest,
} from '../../../protocol/ring/index.ts';
import { dialogName, dialogNameOf, type ResponseParts } from '../../../protocol/sip/index.ts';
import type { IncomingRequest } from '../incoming-request.ts';
import { applicationLimits } from '../limits.ts';
import type { SessionLabel } from '../session-entries.ts';

type SelectedSession = readonly [key: KeyDigest, label: SessionLabel];

/** Thrown by `accept` for a request whose dialog does not exist. It ends the handler and is not a mistake of the module. */
export class UnknownDialogError extends Error {}

/**
 * Makes sure that a request for a dialog that does not exist gets 481, which tells its sender to end the call (RFC 3261
 * section 12.2.2).
 *
 * The module still receives such a request, because it may manage the dialog itself and keep it in a database. Most
 * modules do not, and take the request for a new one. Their responses are replaced.
 *
 * The stamp of such a request proves only that some call with its Call-ID once had a session, so it does not open that
 * session. The dialogs that the module has created with `respond` are the exception, for as long as they last.
 */
export class UnknownDialogs {
  /** Whether the module has created a dialog with `respond`, which the peer does not store. */
  #moduleHasDialogs = false;
  /** The sessions of those dialogs, by dialog id. */
  readonly #sessions = new OldestFirstMap<string, SelectedSession>(applicationLimits.ownDialogsMax);
  readonly #keys: () => KeyDeriver;
  readonly #counters: Counters;

  constructor(keys: () => KeyDeriver, counters: Counters) {
    this.#keys = keys;
    this.#counters = counters;
  }

  /** Whether a request of an unknown dialog gets 481 if the handler finishes without a response. */
  get isResponseDue(): boolean {
    return !this.#moduleHasDialogs;
  }

  /** Returns the session of a request whose dialog the peer does not store. It is private to that dialog, unless a rule opens it. */
  sessionOf({ key, visit, message, source }: IncomingRequest): SelectedSession {
    const id = dialogNameOf(message);
    const known = this.#sessions.get(id);
    if (known !== undefined) return known;
    if (isDigestOfCall(key) || (visit.label.name ?? visit.label.hash) !== undefined)
      return [key, visit.label];
    const inPool = (text: string): KeyDigest => digestWithTag(digestOf(text), tagOfDigest(key));
    const text = this.#keys().rules?.sipKey(sipSubject(message, source?.address));
    if (typeof text !== 'string' || inPool(text) !== key) return [digestOfCall(inPool(id)), {}];
    const { keyText: name, keyHash: hash } = keyNameOf(text, key, this.#counters) ?? {};
    return [key, { name, hash }];
  }

  /** Returns the response to send in place of the module's. */
  check(request: IncomingRequest, response: ResponseParts): ResponseParts {
    const { method, dialog, isDialogUnknown } = request;
    const { status } = response;
    const isSuccess = status >= 200 && status < 300;
    if (isSuccess && dialog === undefined) this.#follow(request, response);
    if (!isDialogUnknown || this.#moduleHasDialogs) return response;
    // A module's 200 to OPTIONS is meant for pings. In a dialog, it would confirm a call that no longer exists.
    const isGeneric = [405, 500, 501].includes(status) || (isSuccess && method === 'OPTIONS');
    return isGeneric
      ? { ...response, status: 481, reason: 'Call/Transaction Does Not Exist' }
      : response;
  }

  /** Records the start or the end of a dialog that the module manages itself. */
  #follow(request: IncomingRequest, response: ResponseParts): void {
    const { method, toTag, callId, fromTag, key, visit } = request;
    if (toTag !== undefined) {
      const isEnd =
        method === 'BYE' || (method === 'SUBSCRIBE' && request.header('Expires') === '0');
      if (isEnd) this.#sessions.delete(dialogNameOf(request.message));
      return;
    }
    if (!['INVITE', 'SUBSCRIBE', 'REFER'].includes(method)) return;
    this.#moduleHasDialogs = true;
    if (isDigestOfCall(key)) return;
    if (this.#sessions.size >= applicationLimits.ownDialogsMax)
      this.#counters.count('application_sip', 'own-dialog-limit');
    const id = dialogName(callId, response.toTag ?? request.ownTag, fromTag);
    this.#sessions.set(id, [own(key), visit.label]);
  }
}
