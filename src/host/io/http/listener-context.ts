import type { SourceQuota } from '../../../base/source-quota.ts';
import type {
  ClientGone,
  ExchangeContext,
  HttpTimeouts,
} from '../../../proxy/http-proxy/exchange/ports.ts';
import type { TimeoutsOf } from '../../../proxy/http-proxy/root-timeouts.ts';

/** The state that all connections of one listener share. */
export interface ListenerContext extends ExchangeContext {
  readonly clientGone: ClientGone;
  /** Finds the timeouts of a request's context root. Undefined if no context root has any. */
  timeoutsOf?: TimeoutsOf<HttpTimeouts> | undefined;
  /** The maximum number of concurrent requests on one HTTP/2 connection. */
  streamsMax: number;
  /** See `http2Limits.unreadBytesMax`. */
  readonly unreadBodies: SourceQuota;
  /** Whether the listener is stopping. Connections then close after their current exchange. */
  isStopping: boolean;
}
