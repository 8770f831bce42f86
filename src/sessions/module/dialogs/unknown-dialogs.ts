import type { ResponseParts } from '../../../protocol/sip/index.ts';
import type { IncomingRequest } from '../incoming-request.ts';

/** Thrown by `accept` for a request whose dialog does not exist. It ends the handler and is not a mistake of the module. */
export class UnknownDialogError extends Error {}

/**
 * Makes sure that a request for a dialog that does not exist gets 481, which tells its sender to end the call (RFC 3261
 * section 12.2.2).
 *
 * The module still receives such a request, because it may manage the dialog itself and keep it in a database. Most
 * modules do not, and take the request for a new one. Their responses are replaced.
 */
export class UnknownDialogs {
  /** Whether the module has created a dialog with `respond`, which the peer does not store. */
  #moduleHasDialogs = false;

  /** Whether a request of an unknown dialog gets 481 if the handler finishes without a response. */
  get isResponseDue(): boolean {
    return !this.#moduleHasDialogs;
  }

  /** Returns the response to send in place of the module's. */
  check(request: IncomingRequest, response: ResponseParts): ResponseParts {
    const { method, toTag, dialog, isDialogUnknown } = request;
    const { status } = response;
    const isSuccess = status >= 200 && status < 300;
    if (isSuccess && toTag === undefined && dialog === undefined) {
      this.#moduleHasDialogs ||= ['INVITE', 'SUBSCRIBE', 'REFER'].includes(method);
    }
    if (!isDialogUnknown || this.#moduleHasDialogs) return response;
    // A module's 200 to OPTIONS is meant for pings. In a dialog, it would confirm a call that no longer exists.
    const isGeneric = [405, 500, 501].includes(status) || (isSuccess && method === 'OPTIONS');
    return isGeneric
      ? { ...response, status: 481, reason: 'Call/Transaction Does Not Exist' }
      : response;
  }
}
