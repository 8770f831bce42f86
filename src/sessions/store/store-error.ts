/** The error of `get`, `set` or `sync` if the database is down, or if the state that the caller has seen was not kept. */
export class SessionStoreError extends Error {
  override readonly name = 'SessionStoreError';
  readonly reason: 'conflict' | 'down';

  constructor(reason: 'conflict' | 'down') {
    super(
      reason === 'down'
        ? "The session's database is not available; try again later"
        : "Another instance has changed the session, so this handler's last writes may be lost; let the handler end, and repeat the request",
    );
    this.reason = reason;
  }
}
