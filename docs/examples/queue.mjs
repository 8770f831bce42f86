/**
 * Call queues with a live wallboard. The rules in `queue.xml` give each queue a session, and the wallboard another.
 *
 *   sip:QUEUE@…                                  waits for an agent, and overflows to voicemail after a minute
 *   GET /                                        the wallboard, which opens a WebSocket to /live
 *   PUT or DELETE /queues/QUEUE/breaks/AGENT     starts or ends an agent's break
 *
 * The module dials only the agents below and `voicemail`, all at PHONES (host:port). The page has no login.
 */
import { readFileSync } from 'node:fs';

const { PHONES = '127.0.0.1:5091' } = process.env;
/** The agents of each queue. An agent belongs to one queue. */
const queues = new Map([
  ['sales', ['ann', 'bob']],
  ['support', ['eve']],
]);
const ringMs = 15_000;
const restMs = 5_000;
const breakMs = 900_000;
const overflowMs = 60_000;
const recheckMs = 300_000;
/** These two limits keep a queue's report within the size of one session value. */
const waitingMax = 50;
const nameLengthMax = 40;
const page = readFileSync(new URL('queue.html', import.meta.url), 'utf8');

const uriOf = (user) => `sip:${user}@${PHONES}`;
const queueOf = (session) => session.name?.replace(/^queue-/, '');
const agentsOf = (session) => queues.get(queueOf(session)) ?? [];
const callerOf = (session, id) => session.get(`caller ${id}`);
const empty = (status) => new Response(null, { status });

/** Returns the callers who are not bridged yet, longest wait first. */
function waiting(session) {
  return session.dialogs
    .filter(({ isCaller, partner }) => isCaller && !partner)
    .sort((a, b) => callerOf(session, a.id).sinceMs - callerOf(session, b.id).sinceMs);
}

/** Returns the message for the pages. A queue without a report is idle. */
function wallboard(session) {
  const reports = [...queues].map(([queue, names]) => {
    const agents = names.map((name) => ({ name, state: 'free' }));
    return session.get(queue) ?? { queue, agents, callers: [] };
  });
  return JSON.stringify(reports);
}

/** Stores a report in the wallboard's session. After a failure, a report can arrive twice or late. */
function publish(session, report) {
  if (report.version > (session.get(report.queue)?.version ?? 0)) session.set(report.queue, report);
  const message = wallboard(session);
  for (const socket of session.webSockets) socket.send(message);
  return empty(204);
}

/** @type {import('sailring').CreateApplication} */
export const createApplication = (context) => {
  /** The user whose phone rings, by the caller's dialog ID. Ringing calls do not fail over, so a variable suffices. */
  const ringing = new Map();

  function stateOf(session, agent) {
    if ([...ringing.values()].includes(agent)) return 'ringing';
    if (session.dialogs.some((leg) => !leg.isCaller && leg.remoteUri === uriOf(agent)))
      return 'talking';
    if (session.getAlarm(`break ${uriOf(agent)}`)) return 'away';
    return session.getAlarm(`rest ${uriOf(agent)}`) ? 'resting' : 'free';
  }

  /** Offers the waiting calls and schedules a report. It runs after every change in a queue. */
  function dispatch(session) {
    if (!queues.has(queueOf(session))) return;
    // A crash of all peers loses the calls without `ended`, but their values stay in the database.
    const live = session.dialogs.map(({ id }) => `caller ${id}`);
    for (const name of session.list('caller '))
      if (!live.includes(name)) session.set(name, undefined);
    session.setAlarm('recheck', live.length > 0 ? Date.now() + recheckMs : undefined);
    for (const caller of waiting(session).filter(({ id }) => !ringing.has(id))) {
      const agent = agentsOf(session).find((name) => stateOf(session, name) === 'free');
      if (!session.getAlarm(`overflow ${caller.id}`)) void offer(caller, 'voicemail');
      else if (agent) void offer(caller, agent);
    }
    session.setAlarm('report', Date.now());
  }

  async function offer(caller, user) {
    ringing.set(caller.id, user);
    const { dialog } = await caller.connect({ uri: uriOf(user), ringMs });
    ringing.delete(caller.id);
    if (!dialog && user === 'voicemail') return caller.end();
    if (!dialog) caller.session.setAlarm(`rest ${uriOf(user)}`, Date.now() + restMs);
    dispatch(caller.session);
  }

  /** Sends a queue's state to the wallboard. It runs as an alarm, so the peer repeats it after an error or a crash. */
  async function sendReport(session) {
    // The clock keeps the versions rising if an idle session expires.
    const version = Math.max(Date.now(), (session.get('version') ?? 0) + 1);
    session.set('version', version);
    const body = JSON.stringify({
      version,
      queue: queueOf(session),
      agents: agentsOf(session).map((name) => ({ name, state: stateOf(session, name) })),
      callers: waiting(session).map(({ id }) => callerOf(session, id)),
    });
    const response = await context.fetch('wallboard', '/report', { method: 'PUT', body, session });
    if (!response.ok) throw new Error(`the wallboard responded with ${response.status}`);
  }

  return {
    sip(request) {
      const { method, session, from } = request;
      if (method === 'ACK') return;
      if (method !== 'INVITE')
        return request.respond({ status: 405, headers: [['Allow', 'INVITE']] });
      if (request.dialog) return void request.accept();
      if (!queues.has(queueOf(session))) return request.respond({ status: 404 });
      if (waiting(session).length >= waitingMax) return request.respond({ status: 486 });
      const { id } = request.accept();
      const name = (from.displayName ?? from.user).slice(0, nameLengthMax);
      session.set(`caller ${id}`, { name, sinceMs: Date.now() });
      session.setAlarm(`overflow ${id}`, Date.now() + overflowMs);
      dispatch(session);
    },
    // A transfer would make the agent's phone call any number that the caller names.
    intercept(request) {
      if (request.method === 'REFER' && request.dialog.isCaller) request.respond({ status: 403 });
    },
    ended(dialog) {
      const { session, id } = dialog;
      session.setAlarm(`overflow ${id}`, undefined);
      // Either leg can end first, and the rest must begin before the next offer.
      const agent = dialog.isCaller ? dialog.partner : dialog;
      if (agent) session.setAlarm(`rest ${agent.remoteUri}`, Date.now() + restMs);
      dispatch(session);
    },
    // A rest, a break or a caller's wait lasts while its alarm is set, so `dispatch` sees which one is over.
    alarm: (session, name) => (name === 'report' ? sendReport(session) : dispatch(session)),
    resumed: dispatch,
    async fetch(request, { session, isInternal, upgrade }) {
      const { method, headers } = request;
      const { pathname, host } = new URL(request.url);
      // Browsers let the pages of any site open a WebSocket, so the module must check the origin.
      if (headers.has('Origin') && URL.parse(headers.get('Origin'))?.host !== host)
        return empty(403);
      if (pathname === '/report')
        return isInternal ? publish(session, await request.json()) : empty(403);
      if (pathname === '/live') return upgrade((socket) => socket.send(wallboard(session)));
      if (pathname === '/') return new Response(page, { headers: { 'Content-Type': 'text/html' } });

      const [, agent] = /^\/queues\/[^/]+\/breaks\/([^/]+)$/.exec(pathname) ?? [];
      if (!agentsOf(session).includes(agent) || !['PUT', 'DELETE'].includes(method))
        return empty(404);
      session.setAlarm(
        `break ${uriOf(agent)}`,
        method === 'PUT' ? Date.now() + breakMs : undefined,
      );
      dispatch(session);
      return empty(204);
    },
  };
};
