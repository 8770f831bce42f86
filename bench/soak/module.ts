/** The application of the layouts `module` and `database`. It keeps all its state in sessions, so any growth is the peer's. */
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import type {
  ApplicationContext,
  CreateApplication,
  EmbeddedHttpRequest,
  EmbeddedHttpResponse,
  EmbeddedSipRequest,
  Session,
} from '../../src/index.ts';
import { callMsMax, registrationSeconds, ringMs, slowResponseMs } from './times.ts';

export const createApplication: CreateApplication = (context) => ({
  async sip(request) {
    if (request.method === 'REGISTER') register(request);
    if (request.method !== 'INVITE') return;
    request.session.set('last-call', request.header('Call-ID'));
    if (request.header('Subject') === 'bridge') await bridge(request);
    else answer(request);
  },
  http: serve,
  async alarm(session, name) {
    if (name === 'echo') await echo(context, session);
    else void session.dialogs.find(({ id }) => id === name)?.end();
  },
  ended: ({ session, id }) => session.setAlarm(id, undefined),
});

function register(request: EmbeddedSipRequest): void {
  const contact = request.header('Contact') ?? '';
  request.session.set('contact', contact, { lifeMs: 1_000 * registrationSeconds });
  request.respond({ status: 200, headers: [['Contact', contact]] });
}

async function bridge(request: EmbeddedSipRequest): Promise<void> {
  const { status } = await request.connect({ uri: process.env['SOAK_CALLEE'] ?? '' });
  if (status >= 300 && status !== 487) request.respond({ status });
}

/** An alarm hangs up the call if its caller does not. */
function answer(request: EmbeddedSipRequest): void {
  request.respond({ status: 180 });
  const accept = (): void => request.session.setAlarm(request.accept().id, Date.now() + callMsMax);
  const timer = setTimeout(accept, ringMs);
  request.onCancel(() => {
    clearTimeout(timer);
    request.respond({ status: 487 });
  });
}

async function serve(request: EmbeddedHttpRequest): Promise<EmbeddedHttpResponse> {
  const { session } = request;
  if (request.isWebSocket) {
    const setAlarm = (): void => session.setAlarm('echo', Date.now() + 100);
    return { status: 101, webSocket: (socket) => socket.onMessage(setAlarm) };
  }
  const body = await text(request.body);
  if (request.target.startsWith('/slow')) await delay(slowResponseMs);
  if (request.method === 'PUT') session.set('note', body);
  return { status: 200, body: JSON.stringify({ note: session.get('note') }) };
}

/** A WebSocket gets its reply only if its alarm has fired and has written to another session. */
async function echo(context: ApplicationContext, session: Session): Promise<void> {
  const { ok } = await context.fetch('board', '/', { method: 'PUT', body: session.key, session });
  if (ok) for (const socket of session.webSockets) socket.send('echo');
}
