/**
 * A conference with sound. Subscribers and WebSockets receive the participant list,
 * and `POST /?ConferenceName=42&kick=ID` hangs up on a participant. The rules in `dcr-examples/conference.xml` route the
 * calls, subscriptions and web requests of one conference to the same session. Neither the calls nor the page have a login.
 */
import { withAudio } from 'sailring/audio';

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

export const createApplication = withAudio((context, audio) => ({
  async sip(request) {
    const { method, session } = request;
    if (method === 'ACK') return;
    if (session.name === undefined) return request.respond({ status: 404 });
    if (method === 'INVITE') {
      await audio.answer(request);
    } else if (method === 'SUBSCRIBE') {
      request.accept();
    } else {
      return request.respond({ status: 405, headers: [['Allow', 'INVITE, SUBSCRIBE']] });
    }
    tell(session);
  },
  talk: (call) => call.conference(),
  refreshed: ({ session }) => tell(session),
  ended: ({ session }) => tell(session),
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
}));
