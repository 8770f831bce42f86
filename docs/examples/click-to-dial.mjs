/**
 * Click-to-dial: POST /?from=sip:ann@…&to=sip:bob@… calls both phones in that order and bridges them.
 * DELETE hangs up. The page has no login.
 */

/**
 * The URIs that a visitor may call: only named phones on this machine. Put your own domain here. A number at the address
 * of a peer or a PBX could reach a carrier.
 */
const allowed = /^sip:[a-z][\w.-]*@(localhost|127\.0\.0\.1)(:\d+)?$/;

/** @type {import('sailring').CreateApplication} */
export const createApplication = ({ call }) => ({
  async http(request) {
    const { method, session, signal } = request;
    const { host, searchParams } = new URL(request.url);
    // Browsers let the pages of any site send a POST, so the module must check the origin.
    const origin = request.header('Origin');
    if (origin !== undefined && URL.parse(origin)?.host !== host) return { status: 403 };
    if (method === 'DELETE') {
      await Promise.all(session.dialogs.map((dialog) => dialog.end()));
      return { status: 204 };
    }
    const [from, to] = [searchParams.get('from') ?? '', searchParams.get('to') ?? ''];
    if (method !== 'POST') return { status: 405, headers: [['Allow', 'POST, DELETE']] };
    if (!allowed.test(from) || !allowed.test(to)) {
      return {
        status: 400,
        body: 'from and to must be phones on this machine, e.g. sip:ann@127.0.0.1:5091\n',
      };
    }
    const first = await call({ uri: from, session, signal, ringMs: 30_000 });
    const second = await first.dialog?.connect({ uri: to, signal, ringMs: 60_000 });
    if (second?.dialog !== undefined) return { status: 201, body: 'connected\n' };
    await first.dialog?.end();
    return { status: 502, body: `rejected with ${(second ?? first).status}\n` };
  },
  // The module has no timers to restart. Having this handler lets a drain hand the sessions over.
  resumed() {},
});
