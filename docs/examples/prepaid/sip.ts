/** Registers phones and connects their calls. Nothing is stored or dialled before a user has authenticated. */
import type { EmbeddedSipRequest as Request } from 'sailring';
import { begin, carrier, priceOf } from './billing.ts';
import { creditOf, isName, tenantOf } from './tenant.ts';

/** A user has one phone, which is the last that has registered. */
interface Phone {
  contact: string;
  uri: string;
  path: string;
  untilMs: number;
}

const expiresSecondsMax = 600;
const contactLengthMax = 512;
/** The limit for the ringing and answered calls of one tenant. */
const callsMax = 20;
const ringMs = 60_000;

async function authenticate(request: Request): Promise<string | undefined> {
  const { session, from } = request;
  const user = await request.authenticate({
    realm: tenantOf(session),
    password: (name) => (isName(name) ? session.get<{ ha1: string }>(`user:${name}`) : undefined),
  });
  // The host of From goes into the To of a colleague's call, where it must not name a trunk.
  if (user === undefined || (user === from.user && !/\.invalid/i.test(from.host))) return user;
  request.respond({ status: 403 });
  return undefined;
}

/** Applies the Contact of a REGISTER (RFC 3261 section 10.3). Returns false if it is unusable. */
function bind(request: Request, name: string): boolean {
  const { session, source } = request;
  const [contact] = request.addresses('Contact');
  const asked = contact?.parameters['expires'] ?? request.header('Expires') ?? '';
  const seconds = Math.min(/^\d+$/.test(asked) ? Number(asked) : Infinity, expiresSecondsMax);
  if (seconds === 0) {
    const registered = session.get<Phone>(name)?.contact;
    if (request.header('Contact') === '*' || contact?.uri === registered)
      session.set(name, undefined);
    return true;
  }
  if (!contact || !source || contact.uri.length > contactLengthMax) return false;
  // A Contact or a Path can name any host, also the carrier. Calls therefore go to the address that has authenticated,
  // and along the first Path only, which is the peer's own and leads to the phone's connection.
  const host = source.address.includes(':') ? `[${source.address}]` : source.address;
  const user = /^[\w.-]+$/.test(contact.user) ? contact.user : request.from.user;
  const uri = `sip:${user}@${host}:${source.port};transport=${source.transport.toLowerCase()}`;
  const lifeMs = seconds * 1_000;
  const path = request.header('Path');
  session.set(name, { contact: contact.uri, uri, path, untilMs: Date.now() + lifeMs }, { lifeMs });
  return true;
}

function register(request: Request, user: string): void {
  if (request.to.user !== user) return request.respond({ status: 403 });
  if (request.header('Contact') !== undefined && !bind(request, `phone:${user}`))
    return request.respond({ status: 400, reason: 'Bad Contact' });
  const phone = request.session.get<Phone>(`phone:${user}`);
  if (phone === undefined) return request.respond({ status: 200 });
  const seconds = Math.ceil((phone.untilMs - Date.now()) / 1_000);
  request.respond({ status: 200, headers: [['Contact', `<${phone.contact}>;expires=${seconds}`]] });
}

async function callColleague(request: Request): Promise<void> {
  const phone = request.session.get<Phone>(`phone:${request.user}`);
  if (phone === undefined) return request.respond({ status: 480 });
  const to = `sip:${request.user}@${request.from.host}`;
  await request.connect({ uri: phone.uri, to, headers: [['Route', phone.path]], ringMs });
}

async function callNumber(request: Request, user: string): Promise<void> {
  const { session, user: number } = request;
  const centsPerStep = priceOf(number);
  if (centsPerStep === undefined) return request.respond({ status: 404 });
  if (creditOf(session) < centsPerStep) return request.respond({ status: 402 });
  const uri = `sip:${number}@${carrier}`;
  const { dialog } = await request.connect({ uri, to: uri, ringMs });
  if (dialog !== undefined) await begin(dialog, { user, number, centsPerStep });
}

export function createSip(): (request: Request) => Promise<void> {
  /** The ringing calls by tenant. They do not fail over, so a variable suffices. */
  const ringing = new Map<string, number>();

  async function call(request: Request, user: string): Promise<void> {
    const { key, dialogs } = request.session;
    const count = (): number => ringing.get(key) ?? 0;
    if (count() + dialogs.filter(({ isCaller }) => isCaller).length >= callsMax)
      return request.respond({ status: 486 });
    ringing.set(key, count() + 1);
    try {
      await (isName(request.user) ? callColleague(request) : callNumber(request, user));
    } finally {
      ringing.set(key, count() - 1);
    }
  }

  return async (request) => {
    const { method, toTag } = request;
    if (method === 'ACK') return;
    if (method === 'OPTIONS') return request.respond({ status: 200 });
    if (method !== 'REGISTER' && (method !== 'INVITE' || toTag !== undefined))
      return request.respond({ status: 405, headers: [['Allow', 'INVITE, OPTIONS, REGISTER']] });
    const user = await authenticate(request);
    if (user === undefined) return;
    return method === 'REGISTER' ? register(request, user) : call(request, user);
  };
}
