import type { KeyDigest } from '../../base/key-digest.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import type { RequestHead } from '../../protocol/http/index.ts';
import type { RoutingReason } from '../../cluster/routing/envelope.ts';
import type { HttpChoice, SessionHome } from './choice.ts';
import type { ResolvedRoot } from './context-root.ts';
import type { HttpRemote } from './forward.ts';
import type { ReplacedPrefix } from './path-prefix.ts';
import type { HeldStamps } from './stamp-cookies.ts';

/** A decision to forward a request to an instance. */
export interface HttpRoute {
  readonly kind: 'route';
  /**
   * The instances to try, the chosen one first, possibly followed by the peer's own instance. The list is never empty.
   */
  readonly candidates: readonly string[];
  readonly reason: RoutingReason;
  /** Whether a session or a routing key has selected the instance, so that no other would do as well. */
  readonly isBound: boolean;
  /** The instance that was chosen first, if the new session spilled over because that one is slow or overloaded. */
  readonly spilledFrom: string | undefined;
  /** The digest of the request's routing key; empty if the request was routed without a routing key. */
  readonly keyDigest: KeyDigest;
  /** See {@link HttpChoice.keyName}. */
  readonly keyName?: HttpChoice['keyName'];
  /** See {@link HttpChoice.visitor}. */
  readonly visitor: string | undefined;
  /** The client's IP address, if the pool runs a module. */
  readonly clientAddress?: string | undefined;
  /** Whether an existing session needs new stamps; see {@link HttpChoice.isRestamped}. */
  readonly isRestamped: boolean;
  /** The instance that has the client's session; undefined if no living instance has one. */
  readonly home: SessionHome | undefined;
  /** The request line and headers to forward, which are the same for every candidate. */
  readonly head: RequestHead;
  /** Set if the target in `head` has another path prefix than the client sent. */
  readonly prefix: ReplacedPrefix | undefined;
  readonly held: HeldStamps;
  readonly remote: HttpRemote;
  readonly root: ResolvedRoot;
  /** The pool that the context root or the rules selected. */
  readonly pool: string;
  /** The cluster view, narrowed to the pool and its fallbacks. */
  readonly view: ClusterView;
}
