import { noDigest } from '../../base/key-digest.ts';
import {
  HeaderId,
  readUri,
  routesOf,
  type RouteUri,
  type RouteValue,
  type RouteWithUri,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { isOwn, type SipNames } from './arrival.ts';
import { readFarEnd } from './flows/far-end.ts';
import { readFlowToken, type FlowToken } from './flows/flow-token.ts';
import { readRegisteredUri } from './flows/registered-uri.ts';
import { stampText, type Stamp, type Stamper } from '../../cluster/routing/stamp.ts';

/** The cluster's own values in a request's Route headers and Request-URI, and the edits needed before forwarding. */
export interface Recognised {
  /**
   * The valid stamp in a Route, or in the Request-URI after a strict router. If there are several, this is the last
   * one, which belongs to the receiver.
   */
  readonly stamp: Stamp | undefined;
  /** Whether that stamp is signed for the request's Call-ID, unlike that of a Path or of a registered Contact. */
  readonly isStampOfDialog: boolean;
  /** Whether the request has no valid stamp but has one that the cluster did not sign for this dialog. */
  readonly isForged: boolean;
  /** The client flow that our Routes name; the last one if they name several. */
  readonly flow: FlowToken | undefined;
  /**
   * Whether the flow token follows another stamped Route of ours, and so names the receiver's flow instead of the
   * sender's.
   */
  readonly isFlowOnward: boolean;
  /** Whether the request has no valid flow token but has one that the cluster did not sign. */
  readonly isFlowForged: boolean;
  /**
   * The Route values to remove: the cluster's own Routes at the top, and any Route whose URI has moved into the
   * Request-URI because of a strict router.
   */
  readonly removed: readonly RouteValue[];
  /** The next hop, if the top remaining Route is a loose route. */
  readonly nextRoute: RouteUri | undefined;
  /** The new Request-URI; undefined leaves it unchanged. */
  readonly requestUri: string | undefined;
  /** The old Request-URI, which is appended as the last Route when the next hop is a strict router. */
  readonly appendedRoute: string | undefined;
  /**
   * The cluster's next Route value below the Routes of other proxies. The other proxy is usually the application, which
   * will forward the request to this Route.
   */
  readonly laterRoute: LaterRoute | undefined;
}

/** A Route value of ours that stays in the forwarded request. */
export interface LaterRoute {
  readonly value: RouteValue;
  readonly uri: RouteUri;
}

/** The part of {@link Recognised} that says where the request goes next. */
type Routing = Pick<
  Recognised,
  'removed' | 'nextRoute' | 'requestUri' | 'appendedRoute' | 'laterRoute'
>;

/** The result for a request without Routes, and the value that a request has until its Routes are read. */
export const noRoutes: Recognised = {
  stamp: undefined,
  isStampOfDialog: false,
  isForged: false,
  flow: undefined,
  isFlowOnward: false,
  isFlowForged: false,
  removed: [],
  nextRoute: undefined,
  requestUri: undefined,
  appendedRoute: undefined,
  laterRoute: undefined,
};

/**
 * Processes Route and Request-URI by RFC 3261 sections 16.4 and 16.6 step 6: undoes the rewriting of a preceding strict
 * router, removes our own Routes from the top, and prepares for a following strict router. A URI is ours if it names
 * the cluster or carries our signature. The signature is needed because the inner one of two Record-Routes names the
 * internal address of one peer (RFC 5658).
 */
export function recognise(message: SipMessage, names: SipNames, stamper: Stamper): Recognised {
  const text = message.text.slice(message.uriStart, message.uriEnd);
  const routed = readRoutes(message, readStrictUri(message, text, names), names, stamper);
  const registered = routed.requestUri === undefined ? readRegisteredUri(text, stamper) : undefined;
  if (registered === undefined) return routed;
  // The request is for a Contact that a server has registered at a provider.
  return { ...routed, stamp: routed.stamp ?? registered.stamp, requestUri: registered.uri };
}

/** @param strict our Record-Route value, if a strict router has moved it into the Request-URI */
function readRoutes(
  message: SipMessage,
  strict: RouteUri | undefined,
  names: SipNames,
  stamper: Stamper,
): Recognised {
  if (strict === undefined && message.line(HeaderId.route) < 0) return noRoutes;
  let values = routesOf(message);
  const removed: RouteValue[] = [];
  const found = new OwnUris(message, stamper);
  let requestUri: string | undefined;
  if (strict !== undefined) {
    found.take(strict, names);
    const last = values.at(-1);
    values = values.slice(0, -1);
    if (last !== undefined) {
      requestUri = asRequestUri(last.uri);
      if (requestUri !== undefined) removed.push(last);
    }
  }
  let top = 0;
  let next = readTop(values, top);
  while (next !== undefined && found.take(next, names)) {
    removed.push(values[top]!);
    next = readTop(values, ++top);
  }
  const laterRoute = found.laterRoute(values, top + 1, names);
  const target = asRequestUri(next);
  if (next === undefined || next.isLoose || target === undefined) {
    return found.result({
      removed,
      nextRoute: next,
      requestUri,
      appendedRoute: undefined,
      laterRoute,
    });
  }
  // RFC 3261 section 16.6 step 6: a next hop without `lr` expects its own URI as the Request-URI.
  removed.push(values[top]!);
  const current = requestUri ?? message.text.slice(message.uriStart, message.uriEnd);
  return found.result({
    removed,
    nextRoute: undefined,
    requestUri: target,
    appendedRoute: current,
    laterRoute: undefined,
  });
}

/** Collects the stamp and the flow token from the cluster's own URIs in one request. */
class OwnUris {
  readonly #message: SipMessage;
  readonly #stamper: Stamper;
  /** The valid stamp as it is written. */
  #stamp: Stamp | undefined;
  /**
   * The signature of the valid stamp in `#stamp`, kept so that a second Route with the same stamp need not be verified.
   */
  #signature = '';
  #isStampOfDialog = false;
  #isForged = false;
  #flow: FlowToken | undefined;
  #isFlowOnward = false;
  #isFlowForged = false;
  /** The position, 1 or 2, of the latest URI within the pair of Record-Routes that the cluster usually adds. */
  #ofPair = 0;

  constructor(message: SipMessage, stamper: Stamper) {
    this.#message = message;
    this.#stamper = stamper;
  }

  /** @returns whether the URI is ours, because it carries our signature or names the cluster */
  take(uri: RouteUri, names: SipNames): boolean {
    const { user, besig = '' } = uri;
    const isFirst = this.#stamp === undefined;
    const isStamped = besig !== '' || uri.beroute !== undefined;
    const stamp = stampIn(uri);
    const signedFor = isStamped ? this.#purposeOf(stamp, besig) : undefined;
    if (signedFor === undefined && !isOwn(names, uri) && !this.#hasFarEnd(uri)) return false;
    if (!isStamped && this.#isBehindPair()) return false;
    this.#ofPair = (this.#ofPair % 2) + 1;
    if (signedFor !== undefined) this.#keep(stamp, besig, signedFor);
    else if (isStamped) this.#isForged = true;
    if (user !== '') this.#takeToken(user, isFirst);
    return true;
  }

  /**
   * Whether a URI has a `fe` parameter that the cluster has signed for this call. It identifies our unstamped Route after
   * the far end has replaced its host with the source of our request, as Asterisk does with `rewrite_contact`.
   */
  #hasFarEnd({ uri }: RouteUri): boolean {
    const { callId, toTag = '' } = this.#message;
    return ['', toTag].some((tag) => readFarEnd(uri, { callId, tag }, this.#stamper) !== undefined);
  }

  /**
   * Whether the two Routes that the cluster usually records have both been read. If a further URI has the cluster's
   * name but no stamp, an application has added it by record-routing with that name.
   */
  #isBehindPair(): boolean {
    return this.#stamp !== undefined && this.#ofPair === 2;
  }

  /**
   * Finds the cluster's first own Route value from an index on. Its stamp is used if no Route above it had a
   * stamp.
   */
  laterRoute(
    values: readonly RouteWithUri[],
    from: number,
    names: SipNames,
  ): LaterRoute | undefined {
    for (let at = from; at < values.length; at++) {
      const value = values[at]!;
      const { uri } = value;
      if (uri === undefined) continue;
      const { besig = '' } = uri;
      const signedFor = besig === '' ? undefined : this.#purposeOf(stampIn(uri), besig);
      if (signedFor && this.#stamp === undefined) this.#keep(stampIn(uri), besig, signedFor);
      if (signedFor !== undefined || isOwn(names, uri)) return { value, uri };
    }
    return undefined;
  }

  /**
   * Verifies a stamp, which comes from a dialog's Record-Route or from a registration's Path. Both Routes of a pair
   * usually carry the same one, which is verified only once.
   */
  #purposeOf(stamp: Stamp, signature: string): 'dialog' | 'path' | undefined {
    const { bekey, beroute } = this.#stamp ?? {};
    const isSame = signature === this.#signature && stamp.bekey === bekey;
    if (isSame && stamp.beroute === beroute) return this.#isStampOfDialog ? 'dialog' : 'path';
    if (this.#stamper.verifyDialog(stamp, this.#message.callId, signature)) return 'dialog';
    return this.#stamper.verify('path', stampText(stamp), signature) ? 'path' : undefined;
  }

  #keep(stamp: Stamp, signature: string, signedFor: 'dialog' | 'path'): void {
    this.#isStampOfDialog = signedFor === 'dialog';
    this.#stamp = stamp;
    this.#signature = signature;
  }

  result({ removed, nextRoute, requestUri, appendedRoute, laterRoute }: Routing): Recognised {
    const stamp = this.#stamp && this.#stamper.revealed(this.#stamp);
    // Every member is named, because V8 adds members to a spread object on a slow path.
    return {
      stamp,
      isStampOfDialog: this.#isStampOfDialog,
      isForged: stamp === undefined && this.#isForged,
      flow: this.#flow,
      isFlowOnward: this.#isFlowOnward,
      isFlowForged: this.#flow === undefined && this.#isFlowForged,
      removed,
      nextRoute,
      requestUri,
      appendedRoute,
      laterRoute,
    };
  }

  /**
   * @param isFirst whether no stamped Route of ours precedes the flow token. In a client's request, such a token names
   *   the client's own flow.
   */
  #takeToken(user: string, isFirst: boolean): void {
    const token = readFlowToken(user, this.#message.callId, this.#stamper);
    if (token === undefined) return;
    if (token === 'forged') this.#isFlowForged = true;
    else if (isFirst) this.#flow ??= token;
    else if (token.text !== this.#flow?.text) {
      this.#flow = token;
      this.#isFlowOnward = true;
    }
  }
}

function stampIn({ bekey = noDigest, beroute = '' }: RouteUri): Stamp {
  return { bekey, beroute };
}

function readTop(values: readonly RouteWithUri[], top: number): RouteUri | undefined {
  return values[top]?.uri;
}

/** Returns the Request-URI if a strict router has put our Record-Route value there (RFC 3261 section 16.4). */
function readStrictUri(message: SipMessage, text: string, names: SipNames): RouteUri | undefined {
  if (!text.includes(';lr')) return undefined;
  const uri = readUri(text);
  const isOurs = uri?.isLoose === true && isOwn(names, uri);
  // Outside a dialog, an unstamped URI cannot come from our Record-Route.
  return isOurs && (uri.besig !== undefined || message.toTag !== undefined) ? uri : undefined;
}

/**
 * Converts a Route URI into a Request-URI, which may not have URI headers (RFC 3261 section 19.1.1). Returns undefined
 * if the text would break the request line.
 */
function asRequestUri(uri: RouteUri | undefined): string | undefined {
  if (uri === undefined || /[\0-\x20<>"]/.test(uri.uri)) return undefined;
  const headers = uri.uri.indexOf('?', uri.uri.lastIndexOf('@') + 1);
  return headers < 0 ? uri.uri : uri.uri.slice(0, headers);
}

/** Whether a URI has a stamp that the cluster has signed for this call. */
export function hasDialogStamp(
  uri: RouteUri | undefined,
  callId: string,
  stamper: Stamper,
): boolean {
  return uri?.besig !== undefined && stamper.verifyDialog(stampIn(uri), callId, uri.besig);
}
