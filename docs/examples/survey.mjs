/**
 * Connects callers to an agent. When the agent hangs up, the caller stays on the line and is connected to a survey. An
 * agent who presses # (DTMF in INFO) ends the call without the survey. AGENT and SURVEY are SIP URIs.
 */
const { AGENT = 'sip:agent@127.0.0.1:5091', SURVEY = 'sip:survey@127.0.0.1:5092' } = process.env;

async function survey(caller) {
  const { dialog } = await caller.connect({ uri: SURVEY, ringMs: 10_000 });
  if (dialog === undefined) await caller.end({ headers: [['Reason', 'Q.850;cause=16']] });
}

/** @type {import('sailring').CreateApplication} */
export const createApplication = ({ log }) => ({
  async sip(request) {
    if (request.method === 'ACK') return;
    if (request.method !== 'INVITE')
      return request.respond({ status: 405, headers: [['Allow', 'INVITE']] });
    await request.connect({
      uri: AGENT,
      // The agent's phone shows the number that the caller dialled. A copied host could name a trunk, and get its password.
      to: AGENT.replace(
        /:.*@/,
        `:${encodeURIComponent(request.to.user || 'unknown').replaceAll('%2B', '+')}@`,
      ),
      keep: 'caller',
      progress: ({ status }) => log('debug', `call ${request.callId}: the agent sent ${status}`),
    });
  },
  async intercept(request) {
    const { method, dialog, body } = request;
    // A transfer would make the agent's phone call any number that the caller names.
    if (method === 'REFER' && dialog.isCaller) return request.respond({ status: 403 });
    const isHash = method === 'INFO' && /^Signal=\s*#/im.test(Buffer.from(body).toString());
    if (!isHash || dialog.isCaller) return;
    request.respond({ status: 200 });
    await dialog.partner?.end();
  },
  async ended(dialog, { by, cause, header }) {
    if (dialog.isCaller) {
      log('info', `call ${dialog.callId} ended by ${by}: ${header('Reason') ?? cause}`);
    }
    // A kept leg has no partner any more, whereas legs that end together still name each other.
    const { partner } = dialog;
    if (partner?.isCaller && partner.partner === undefined) await survey(partner);
  },
  // A call to the survey that was still ringing is lost in a failover.
  resumed(session) {
    for (const dialog of session.dialogs) {
      if (dialog.isCaller && dialog.partner === undefined) void survey(dialog);
    }
  },
});
