import { appendFileSync } from 'node:fs';
import { Hono } from 'hono';
import type { CreateApplication, FetchBindings } from '../../src/sessions/module/interface.ts';

/** The start of an alarm's handler. It is a line of the file `ALARM_JOURNAL`, which outlives the peer. */
export interface Run {
  readonly name: string;
  readonly id: string;
  readonly unixMs: number;
}

/** A Hono application whose alarms report to the session `board`, and then append their names to a list of their own session. */
export const createApplication: CreateApplication = (context) => {
  const app = new Hono<{ Bindings: FetchBindings }>();
  app.put('/alarms', async (c) => {
    for (const [name, unixMs] of await c.req.json<[string, number][]>())
      c.env.session.setAlarm(name, unixMs);
    return c.body(null, 204);
  });
  app.get('/names', (c) => c.json(namesOf(c.env.session)));
  app.post('/relay/:target', async (c) =>
    context.fetch(c.req.param('target'), '/internal/echo', {
      method: 'POST',
      body: await c.req.arrayBuffer(),
    }),
  );
  app.get('/instance', (c) => c.text(context.instance));

  app.use('/internal/*', async (c, next) => (c.env.isInternal ? next() : c.body(null, 403)));
  app.post('/internal/echo', async (c) =>
    c.body(await c.req.arrayBuffer(), 200, { 'x-instance': context.instance }),
  );
  app.put('/internal/names/:name', (c) => {
    const { session } = c.env;
    session.set('names', [...new Set(namesOf(session)).add(c.req.param('name'))]);
    return c.body(null, 204);
  });

  return {
    fetch: app.fetch,
    async alarm(session, name, { id }) {
      const run: Run = { name, id, unixMs: Date.now() };
      appendFileSync(process.env['ALARM_JOURNAL']!, `${JSON.stringify(run)}\n`);
      const { ok, status } = await context.fetch('board', `/internal/names/${name}`, {
        method: 'PUT',
        session,
      });
      if (!ok) throw new Error(`the board responded with ${status}`);
      session.set('names', [...namesOf(session), name]);
    },
  };
};

function namesOf(session: FetchBindings['session']): string[] {
  return (session.get('names') ?? []) as string[];
}
