/**
 * A registrar with digest authentication. A call to a user rings all of that user's phones, and the first to answer
 * gets it. Callers must authenticate too, unless they come from a configured trunk.
 *
 * Use it with the rules in `registrar.xml`, which give a user's registrations and incoming calls the same session.
 * USERS lists the accounts as `name:password,name:password`.
 */
const { REALM = 'example.com', USERS = '' } = process.env;
const passwords = new Map(USERS.split(',').map((account) => account.split(/:(.*)/, 2)));
const accounts = { realm: REALM, password: (user) => passwords.get(user) };
const allow = ['Allow', 'INVITE, ACK, BYE, CANCEL, OPTIONS, REGISTER'];
const expiresSecondsMax = 3_600;
const phonesMax = 10;

function bindingsOf(session) {
  return (session.get('bindings') ?? []).filter(({ untilMs }) => untilMs > Date.now());
}

function secondsOf(text = '') {
  return /^\d+$/.test(text) ? Math.min(Number(text), expiresSecondsMax) : expiresSecondsMax;
}

/** Applies a REGISTER to the user's bindings (RFC 3261 section 10.3). Returns undefined if it is malformed. */
function updatedBindings(request) {
  const contacts = request.addresses('Contact');
  const values = request.headers('Contact');
  if (values.join() === '*' && secondsOf(request.header('Expires')) === 0) return [];
  if (contacts.length !== values.length) return undefined;
  let bindings = bindingsOf(request.session);
  for (const { uri, parameters } of contacts) {
    // A phone with an instance ID replaces its binding even if its address has changed (RFC 5626 section 6).
    const instance = parameters['+sip.instance'];
    const id = instance === undefined ? uri : `${instance} ${parameters['reg-id'] ?? ''}`;
    const seconds = secondsOf(parameters.expires ?? request.header('Expires'));
    // The Path names the connection or NAT mapping on which the phone can be reached (RFC 3327).
    const path = request.headers('Path');
    bindings = bindings.filter((old) => old.uri !== uri && (old.id !== id || seconds === 0));
    if (seconds > 0) bindings.push({ id, uri, path, untilMs: Date.now() + seconds * 1_000 });
  }
  return bindings.slice(-phonesMax);
}

async function register(request) {
  const user = await request.authenticate(accounts);
  if (user === undefined) return;
  if (user !== request.to.user) return request.respond({ status: 403 });
  const bindings = updatedBindings(request);
  if (bindings === undefined) return request.respond({ status: 400, reason: 'Bad Contact' });
  const leftMs = ({ untilMs }) => untilMs - Date.now();
  request.session.set('bindings', bindings, { lifeMs: Math.max(0, ...bindings.map(leftMs)) });
  const contact = (binding) => `<${binding.uri}>;expires=${Math.ceil(leftMs(binding) / 1_000)}`;
  request.respond({ status: 200, headers: bindings.map((each) => ['Contact', contact(each)]) });
}

async function ringAll(request) {
  if (request.source?.trunk === undefined) {
    const user = await request.authenticate(accounts);
    if (user === undefined) return;
    if (user !== request.from.user) return request.respond({ status: 403 });
  }
  const bindings = bindingsOf(request.session);
  if (bindings.length === 0) return request.respond({ status: 480 });
  const others = new AbortController();
  const ring = async ({ uri, path }) => {
    const headers = path.map((hop) => ['Route', hop]);
    const { status } = await request.connect({
      uri,
      headers,
      ringMs: 30_000,
      signal: others.signal,
    });
    // An answer ends the ringing, and so does a 6xx such as Decline (RFC 3261 section 16.7).
    if (status < 300 || status >= 600) others.abort();
    return status;
  };
  const ringing = Promise.all(bindings.map(ring));
  // `connect` handles a CANCEL itself, by cancelling its call and responding with 487.
  let isCancelled = false;
  request.onCancel(() => (isCancelled = true));
  const statuses = await ringing;
  if (statuses.some((status) => status < 300) || isCancelled) return;
  // A timeout or a closed connection (430) at one phone must not hide that the user is busy or has declined.
  const status = statuses.find((each) => each >= 600) ?? (statuses.includes(486) ? 486 : 480);
  request.respond({ status });
}

/** @type {import('sailring').CreateApplication} */
export const createApplication = () => ({
  async sip(request) {
    if (request.method === 'ACK') return;
    if (request.method === 'REGISTER') return register(request);
    if (request.method === 'INVITE') return ringAll(request);
    request.respond({ status: request.method === 'OPTIONS' ? 200 : 405, headers: [allow] });
  },
  // The module has no timers to restart. Having this handler lets a drain hand the sessions over.
  resumed() {},
});
