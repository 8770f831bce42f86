/** The operator's API, which needs the bearer token, and each tenant's page, which needs the tenant's password. */
import { hash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { Hono } from 'hono';
import { bearerAuth } from 'hono/bearer-auth';
import { bodyLimit } from 'hono/body-limit';
import { getSignedCookie, setSignedCookie } from 'hono/cookie';
import { createMiddleware } from 'hono/factory';
import { HTTPException } from 'hono/http-exception';
import { secureHeaders } from 'hono/secure-headers';
import { validator } from 'hono/validator';
import type { ApplicationContext, FetchBindings, Session } from 'sailring';
import { creditOf, isName, publish, stateOf, tenantOf } from './tenant.ts';

interface Env {
  Bindings: FetchBindings;
}

const dayMs = 86_400_000;
/** A top-up is remembered for this long after its date, and an older one is rejected, so none can count twice. */
const topUpLifeMs = 90 * dayMs;
/** These two limits keep a tenant within the size of a session. */
const topUpsMax = 1_000;
const usersMax = 200;
const loginsPerMinuteMax = 10;
const page = readFileSync(new URL('page.html', import.meta.url), 'utf8');

const stretch = promisify<string, string, number, Buffer>(scrypt);
const loginOf = (session: Session) => session.get<{ salt: string; hash: string }>('login');

const withPassword = validator('json', (body: { password?: unknown } | null, c) =>
  typeof body?.password === 'string' && body.password.length >= 12
    ? { password: body.password }
    : c.text('send a password of at least 12 characters as JSON\n', 400),
);
const withCents = validator('json', (body: { cents?: unknown } | null, c) =>
  typeof body?.cents === 'number' && /^[1-9]\d{0,8}$/.test(String(body.cents))
    ? { cents: body.cents }
    : c.text('send cents as JSON, as a whole number from 1 to 999999999\n', 400),
);
const tenantExists = createMiddleware<Env>(async (c, next) =>
  loginOf(c.env.session) === undefined ? c.text('create the tenant first\n', 404) : next(),
);

export function createWeb(context: ApplicationContext, token: string): Hono<Env> {
  const operator = bearerAuth<Env>({ token });
  /** A cookie holds its expiry. With this key it is valid only for one tenant, and only until the password changes. */
  const cookieKey = (session: Session) => `${token} ${tenantOf(session)} ${loginOf(session)?.salt}`;
  const loggedIn = createMiddleware<Env>(async (c, next) => {
    const untilMs = await getSignedCookie(c, cookieKey(c.env.session), 'login');
    return Number(untilMs) > Date.now() ? next() : c.text('log in first\n', 401);
  });
  /** The login attempts of this minute by tenant and client. One instance gets all requests of a tenant. */
  let logins = { minute: 0, counts: new Map<string, number>() };

  const app = new Hono<Env>().use(secureHeaders(), bodyLimit({ maxSize: 1_024 }));
  // The peer logs any other error, and responds with 503 if the database is down.
  app.onError((error) =>
    error instanceof HTTPException ? error.getResponse() : Promise.reject(error),
  );

  app.get('/tenants', operator, async (c) => {
    const names = [];
    for await (const name of context.sessions('tenant:')) names.push(name.slice('tenant:'.length));
    return c.json(names.sort());
  });

  app.put('/tenants/:tenant', operator, withPassword, async (c) => {
    const { session } = c.env;
    if (!isName(tenantOf(session))) return c.text('a name has a-z, 0-9 and hyphens\n', 400);
    const salt = randomBytes(16).toString('hex');
    const stretched = await stretch(c.req.valid('json').password, salt, 32);
    session.set('login', { salt, hash: stretched.toString('hex') });
    for (const socket of session.webSockets) socket.close();
    return c.body(null, 204);
  });

  app.put('/tenants/:tenant/users/:user', operator, tenantExists, withPassword, (c) => {
    const [{ session }, user] = [c.env, c.req.param('user')];
    if (!isName(user)) return c.text('a name has a-z, 0-9 and hyphens\n', 400);
    if (session.list('user:').filter((name) => name !== `user:${user}`).length >= usersMax)
      return c.text(`a tenant can have ${usersMax} users\n`, 409);
    const ha1 = hash('md5', `${user}:${tenantOf(session)}:${c.req.valid('json').password}`);
    session.set(`user:${user}`, { ha1 });
    session.set(`phone:${user}`, undefined);
    return c.body(null, 204);
  });

  app.put('/tenants/:tenant/top-ups/:id', operator, tenantExists, withCents, (c) => {
    const [{ session }, id, { cents }] = [c.env, c.req.param('id'), c.req.valid('json')];
    const ageMs = Date.now() - Date.parse(/^(\d{4}-\d\d-\d\d)-[\w-]{1,64}$/.exec(id)?.[1] ?? '');
    if (!(ageMs > -dayMs && ageMs < topUpLifeMs))
      return c.text('name the top-up YYYY-MM-DD-ID, with a date in the last 90 days\n', 400);
    const known = session.get(`top-up:${id}`);
    if (known === undefined) {
      if (session.list('top-up:').length >= topUpsMax)
        return c.text(`a tenant can have ${topUpsMax} top-ups in 90 days\n`, 409);
      // The further day covers peers whose clocks differ.
      session.set(`top-up:${id}`, cents, { lifeMs: topUpLifeMs - ageMs + dayMs });
      session.set('credit', creditOf(session) + cents);
      publish(session);
    } else if (known !== cents) return c.text('this top-up had another amount\n', 409);
    return c.json({ credit: creditOf(session) });
  });

  app.get('/tenants/:tenant/', (c) => c.html(page));

  app.post('/tenants/:tenant/login', withPassword, async (c) => {
    const { session, clientAddress } = c.env;
    const [login, key] = [loginOf(session), cookieKey(session)];
    if (login === undefined) return c.text('wrong password\n', 401);
    const [minute, client] = [Math.floor(Date.now() / 60_000), `${session.key} ${clientAddress}`];
    if (logins.minute !== minute) logins = { minute, counts: new Map() };
    const count = (logins.counts.get(client) ?? 0) + 1;
    logins.counts.set(client, count);
    if (count > loginsPerMinuteMax) return c.text('too many attempts; wait a minute\n', 429);
    const stretched = await stretch(c.req.valid('json').password, login.salt, 32);
    if (!timingSafeEqual(stretched, Buffer.from(login.hash, 'hex')))
      return c.text('wrong password\n', 401);
    await setSignedCookie(c, 'login', String(Date.now() + dayMs), key, {
      path: `/tenants/${tenantOf(session)}/`,
      httpOnly: true,
      sameSite: 'Strict',
      secure: c.req.url.startsWith('https:'),
    });
    return c.body(null, 204);
  });

  app.get('/tenants/:tenant/state', loggedIn, (c) => c.json(stateOf(c.env.session)));

  app.get('/tenants/:tenant/live', loggedIn, (c) => {
    // Browsers let the pages of any origin open a WebSocket, so the module must check it.
    const { origin } = new URL(c.req.url);
    if ((c.req.header('Origin') ?? origin) !== origin) return c.text('wrong origin\n', 403);
    return c.env.upgrade((socket) => socket.send(JSON.stringify(stateOf(c.env.session))));
  });

  return app;
}
