import { ChannelCredentials, type experimental } from '@grpc/grpc-js';

/**
 * Wraps the credentials of a gRPC client, to learn whether the remote host has accepted or closed a TCP connection. gRPC
 * reports a closure and a keep-alive timeout with the same status, and shows the socket only to the credentials.
 */
export class WatchedCredentials extends ChannelCredentials {
  readonly #wrapped: ChannelCredentials;
  #hasConnected = false;
  #isClosedRemotely = false;

  constructor(wrapped: ChannelCredentials) {
    super();
    this.#wrapped = wrapped;
  }

  /** Whether a TCP handshake has succeeded, which needs only the remote kernel. */
  get hasConnected(): boolean {
    return this.#hasConnected;
  }

  /** Whether a connection that uses these credentials has received a FIN or a RST. */
  get isClosedRemotely(): boolean {
    return this.#isClosedRemotely;
  }

  _isSecure(): boolean {
    return this.#wrapped._isSecure();
  }

  _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  _createSecureConnector(
    ...parameters: Parameters<ChannelCredentials['_createSecureConnector']>
  ): experimental.SecureConnector {
    const connector = this.#wrapped._createSecureConnector(...parameters);
    return {
      connect: async (socket) => {
        this.#hasConnected = true;
        const connected = await connector.connect(socket);
        connected.socket.once('end', () => (this.#isClosedRemotely = true));
        connected.socket.once('error', ({ code }: NodeJS.ErrnoException) => {
          if (code === 'ECONNRESET' || code === 'EPIPE') this.#isClosedRemotely = true;
        });
        return connected;
      },
      waitForReady: () => connector.waitForReady(),
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    };
  }
}
