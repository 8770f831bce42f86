/**
 * A conference whose audio is mixed by the media server at MIXER. Subscribers and WebSockets receive the participant list,
 * and `POST /?ConferenceName=42&kick=ID` hangs up on a participant. The rules in `dcr-examples/conference.xml` route the
 * calls, subscriptions and web requests of one conference to the same session. Neither the calls nor the page have a login.
 */
const { MIXER = '127.0.0.1:5090' } = process.env;
const json = ['Content-Type', 'application/json'];

function callers({ dialogs }) {
  return dialogs.filter(({ method, isCaller }) => method === 'INVITE' && isCaller);
}

function list(session) {
  return JSON.stringify(callers(session).map(({ id, remoteUri }) => ({ id, remoteUri })));
}

function tell(session) {
  for (const socket of session.webSockets) socket.send(list(session));
  const headers = [['Event', 'conference'], json];
  const watchers = session.dialogs.filter(({ method }) => method === 'SUBSCRIBE');
  for (const watcher of watchers)
    void watcher.send({ method: 'NOTIFY', headers, body: list(session) });
}

/** A mixer may ignore other characters, and so take the names of two sessions for one room. */
const isRoom = (name = '') => /^\+?[\w-]{1,64}$/.test(name);

/** @type {import('sailring').CreateApplication} */
export const createApplication = () => ({
  async sip(request) {
    const { method, session } = request;
    if (method === 'ACK') return;
    if (!isRoom(session.name)) return request.respond({ status: 404 });
    if (method === 'INVITE') {
      // The session names the room. The Request-URI may name another one, whose list would lack this caller.
      await request.connect({ uri: `sip:${session.name}@${MIXER}` });
    } else if (method === 'SUBSCRIBE') {
      request.accept();
    } else {
      return request.respond({ status: 405, headers: [['Allow', 'INVITE, SUBSCRIBE']] });
    }
    tell(session);
  },
  // A transfer would make the mixer call any number that the caller names.
  intercept(request) {
    if (request.method === 'REFER' && request.dialog.isCaller) request.respond({ status: 403 });
  },
  refreshed: ({ session }) => tell(session),
  ended: ({ session }) => tell(session),
  // The module has no timers to restart. Having this handler lets a drain hand the sessions over.
  resumed() {},
  async http(request) {
    const { method, session, isWebSocket } = request;
    const { host, searchParams } = new URL(request.url);
    // Browsers let the pages of any site send a POST or open a WebSocket, so the module must check the origin.
    const origin = request.header('Origin');
    if (origin !== undefined && URL.parse(origin)?.host !== host) return { status: 403 };
    if (isWebSocket) return { status: 101, webSocket: (socket) => socket.send(list(session)) };
    const kicked = searchParams.get('kick');
    if (method === 'POST')
      await callers(session)
        .find(({ id }) => id === kicked)
        ?.end();
    return { status: 200, headers: [json], body: `${list(session)}\n` };
  },
});
