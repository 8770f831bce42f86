/**
 * A conference whose audio is mixed by the media server at MIXER. Subscribers and WebSockets receive the participant list,
 * and `POST /?ConferenceName=42&kick=ID` hangs up on a participant. The rules in `dcr-examples/conference.xml` route the
 * calls, subscriptions and web requests of one conference to the same session.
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

/** Escapes the user part of a SIP URI. Unlike `encodeURIComponent`, it keeps the `+` of a phone number. */
const escapeUser = (user) => encodeURI(user).replace(/[#:@]/g, encodeURIComponent);

/** @type {import('sailring').CreateApplication} */
export const createApplication = () => ({
  async sip(request) {
    const { method, session, user } = request;
    if (method === 'ACK') return;
    if (method === 'INVITE') {
      await request.connect({ uri: `sip:${escapeUser(user)}@${MIXER}` });
    } else if (method === 'SUBSCRIBE') {
      request.accept();
    } else {
      return request.respond({ status: 405, headers: [['Allow', 'INVITE, SUBSCRIBE']] });
    }
    tell(session);
  },
  refreshed: ({ session }) => tell(session),
  ended: ({ session }) => tell(session),
  // The module has no timers to restart. Having this handler lets a drain hand the sessions over.
  resumed() {},
  async http({ method, target, session, isWebSocket }) {
    if (isWebSocket) return { status: 101, webSocket: (socket) => socket.send(list(session)) };
    const kicked = new URL(target, 'http://page.invalid').searchParams.get('kick');
    if (method === 'POST')
      await callers(session)
        .find(({ id }) => id === kicked)
        ?.end();
    return { status: 200, headers: [json], body: `${list(session)}\n` };
  },
});
