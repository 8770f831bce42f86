import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { sessionLimits } from './limits.ts';
import { sipSocketLimits } from '../../protocol/sip/limits.ts';
import type { StoredValues } from './index.ts';
import {
  Edits,
  HeaderId,
  parseSipMessage,
  readRouteUri,
  routeValues,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import { BoundedCache } from '../../base/bounded-cache.ts';
import { callDigest, digestOf } from '../../cluster/routing/routing-key.ts';
import type { SessionValues } from '../../proxy/sip-proxy/ports.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import { defaultPool } from '../../base/pool.ts';
import { digestInPool } from '../../protocol/ring/index.ts';

/** The methods that occur only in calls, whose values even a full instance stores. */
const callMethods: ReadonlySet<string> = new Set([
  'INVITE',
  'ACK',
  'PRACK',
  'UPDATE',
  'INFO',
  'BYE',
]);

export interface StoredValueMessagesOptions {
  readonly values: Pick<StoredValues, 'keep' | 'tell'>;
  readonly stamper: Stamper;
  /** The pool of the server; omitted for the default pool. */
  readonly pool?: string | undefined;
  readonly view: () => ClusterView;
  /** Increments the `sessions` metric, with the given reason as its label. */
  readonly count: (reason: string) => void;
}

/**
 * Handles the `proxy-keep` header field in SIP messages. It removes the field from the messages of the sidecar's server
 * and stores its values, and it adds the values to a request after a failover. The field never leaves the cluster, and
 * a field from any other sender is removed before it reaches the server.
 */
export class StoredValueMessages implements SessionValues {
  readonly #options: StoredValueMessagesOptions;
  /**
   * The routing key of each request that was delivered to the server, indexed by {@link nameOf}. A response's routing
   * key is looked up here, because few responses carry a stamp.
   */
  readonly #keys = new BoundedCache<KeyDigest>(sessionLimits.requestsRemembered);

  constructor(options: StoredValueMessagesOptions) {
    this.#options = options;
  }

  without(message: SipMessage): Buffer | undefined {
    return hasFields(message) ? withField(message, '') : undefined;
  }

  store(message: SipMessage, instance: string, replicated: () => void): void {
    const origin = callMethods.has(message.cseqMethod) ? { callId: message.callId } : undefined;
    this.#options.values.keep(
      this.#keyOf(message, instance),
      fieldsOf(message),
      replicated,
      origin,
    );
  }

  /**
   * Returns a request as it is delivered to the server, with the session's values if they have to be handed over.
   *
   * @param final The request after rewriting.
   * @param request The request as it was received.
   */
  withValues(final: Buffer, { keyDigest }: Envelope, request: SipMessage): Buffer {
    if (keyDigest === '') return this.cleaned(final, request);
    const name = nameOf(request);
    this.#keys.set(name, keyDigest);
    // The transaction layer of many servers absorbs an ACK for an unknown call, so session values sent in an ACK are
    // sent again in the next request.
    const field = this.#options.values.tell(keyDigest, name, request.method !== 'ACK');
    if (field === '') return this.cleaned(final, request);
    const withValues = rewritten(final, field);
    if (withValues.length <= sipSocketLimits.datagramBytesMax) return withValues;
    this.#options.count('field-full');
    return this.cleaned(final, request);
  }

  /**
   * Returns a message without any `proxy-keep` field.
   *
   * @param message The same message as it was received.
   */
  cleaned(final: Buffer, message: SipMessage): Buffer {
    return hasFields(message) ? rewritten(final, '') : final;
  }

  /**
   * Returns the digest of the routing key for a SIP message from the server. The digest comes from the message's stamp.
   * A response without a stamp uses the digest of its request.
   */
  #keyOf(message: SipMessage, instance: string): KeyDigest | undefined {
    const stamped = stampedKey(message, instance, this.#options.stamper);
    if (stamped !== undefined || !message.isRequest) {
      return stamped ?? this.#keys.get(nameOf(message));
    }
    // The Record-Route of a dialog that the server initiates will carry this same routing key.
    if (message.toTag !== undefined) return undefined;
    const { pool = defaultPool, view } = this.#options;
    return digestInPool(callDigest(digestOf(message.callId), view()), pool);
  }
}

/**
 * Returns the routing key from a Record-Route or Route stamp that this cluster signed for the call. A message that
 * passes several instances has a stamp for each, and the stamp of the sending instance takes precedence.
 */
function stampedKey(
  message: SipMessage,
  instance: string,
  stamper: Stamper,
): KeyDigest | undefined {
  const recorded = routeValues(message, HeaderId.recordRoute).toReversed();
  let first: KeyDigest | undefined;
  for (const { text } of [...recorded, ...routeValues(message, HeaderId.route)]) {
    const { bekey = noDigest, beroute = '', besig } = readRouteUri(text) ?? {};
    if (besig === undefined || bekey === '') continue;
    if (!stamper.verifyDialog({ bekey, beroute }, message.callId, besig)) continue;
    if (stamper.opaqueNames.reveal(beroute) === instance) return bekey;
    first ??= bekey;
  }
  return first;
}

/** Returns an identifier that a SIP request shares with its retransmissions and responses. */
function nameOf({ callId, cseqNumber, cseqMethod }: SipMessage): string {
  return `${callId} ${cseqNumber} ${cseqMethod}`;
}

function hasFields(message: SipMessage): boolean {
  return message.line(HeaderId.proxyKeep) >= 0;
}

function* linesOf(message: SipMessage): Generator<number> {
  const id = HeaderId.proxyKeep;
  for (let line = message.line(id); line >= 0; line = message.line(id, line + 1)) yield line;
}

function fieldsOf(message: SipMessage): readonly string[] {
  return [...linesOf(message)].map((line) => message.latin1(line));
}

/** Replaces the `proxy-keep` fields of a message with the header line `field`, or removes them if that is empty. */
function withField(message: SipMessage, field: string): Buffer {
  const edits = new Edits(message);
  for (const line of linesOf(message)) edits.remove(message.lineStart(line), message.lineEnd(line));
  if (field !== '') edits.insert(message.bodyStart - 2, field);
  return edits.toBuffer();
}

function rewritten(final: Buffer, field: string): Buffer {
  const parsed = parseSipMessage(final);
  if (!parsed.ok)
    throw new Error(
      `internal error: cannot parse a rewritten SIP message to edit proxy-keep: ${parsed.fault}`,
    );
  return withField(parsed.message, field);
}
