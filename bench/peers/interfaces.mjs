// This module uses each interface that the benchmarks measure. Its web routes respond like those of the references in
// bench/subjects. PHONE is the address that it bridges calls to.
import { Hono } from 'hono';

const accounts = { realm: 'bench.invalid', password: () => 'secret' };
const bindingLifeMs = 3_600_000;

async function register(request) {
  if ((await request.authenticate(accounts)) === undefined) return;
  const contact = request.header('Contact');
  const binding = { contact, path: request.headers('Path') };
  request.session.set('binding', binding, { lifeMs: bindingLifeMs });
  request.respond({ status: 200, headers: [['Contact', `${contact};expires=3600`]] });
}

export function createApplication(context) {
  // A request that has set an alarm waits here, so that its response proves that the alarm has fired.
  const waiting = new Map();
  const app = new Hono();

  app.post('/count', async (c) => {
    const step = await c.req.json();
    const count = (c.env.session.get('count') ?? 0) + step;
    c.env.session.set('count', count);
    return c.json({ result: count });
  });
  app.post('/upload', async (c) => c.json({ result: (await c.req.arrayBuffer()).byteLength }));
  app.get('/one', (c) => c.json({ result: c.env.session.get('one') ?? 1 }));
  app.post('/fetch', async (c) => {
    const other = `other-${c.req.query('user')}`;
    let result = 0;
    for (let left = await c.req.json(); left > 0; left--) {
      const response = await context.fetch(other, '/one');
      result += (await response.json()).result;
    }
    return c.json({ result });
  });
  app.post('/alarm', async (c) => {
    const user = c.req.query('user');
    c.env.session.set('job', await c.req.text());
    c.env.session.setAlarm(user, Date.now());
    return c.json({ result: await new Promise((resolve) => waiting.set(user, resolve)) });
  });
  app.get('/echo', (c) => c.env.upgrade((socket) => socket.onMessage((text) => socket.send(text))));

  return {
    fetch: app.fetch,
    alarm: (session, user) => waiting.get(user)?.(session.get('job').length),
    async sip(request) {
      if (request.method === 'REGISTER') await register(request);
      if (request.method !== 'INVITE') return;
      if (request.to.user === 'bridge') await request.connect({ uri: `sip:${process.env.PHONE}` });
      else request.accept();
    },
    resumed() {},
  };
}
