// The writes of bench/peers/interfaces.mjs with Hono on Node, and the values in Redis or PostgreSQL.
// Usage: hono-server.mjs TOOLS_FOLDER PORT STORE_URL
import { createRequire } from 'node:module';
import { Hono } from 'hono';
import pg from 'pg';

const [tools, port, url] = process.argv.slice(2);
const requireTool = createRequire(`${tools}/`);
/** There is one for each client of the benchmark. */
const redisConnections = 48;

/** Each write waits for the replica. WAIT blocks its connection, so concurrent writes need a connection each. */
function redisStore() {
  const { Redis } = requireTool('ioredis');
  const idle = Array.from({ length: redisConnections }, () => new Redis(url));
  async function replicated(...command) {
    const connection = idle.pop() ?? new Redis(url);
    const [[error, result], [, replicas]] = await connection
      .pipeline([command, ['wait', 1, 2_000]])
      .exec();
    idle.push(connection);
    if (error !== null || replicas !== 1)
      throw error ?? new Error('the replica did not confirm a write');
    return result;
  }
  return { add: (user, step) => replicated('incrby', user, step) };
}

async function postgresStore() {
  const pool = new pg.Pool({ connectionString: url, idleTimeoutMillis: 0 });
  await pool.query('CREATE TABLE counts (name text PRIMARY KEY, count integer)');
  await pool.query("INSERT INTO counts SELECT 'user' || n, 0 FROM generate_series(0, 999) AS n");
  await pool.query('ANALYZE counts');
  const text = 'UPDATE counts SET count = count + $2 WHERE name = $1 RETURNING count';
  return { add: async (user, step) => (await pool.query(text, [user, step])).rows[0].count };
}

const store = url.startsWith('redis:') ? redisStore() : await postgresStore();
const app = new Hono();
app.post('/count', async (c) =>
  c.json({ result: await store.add(c.req.query('user'), await c.req.json()) }),
);
requireTool('@hono/node-server').serve({
  fetch: app.fetch,
  hostname: '127.0.0.1',
  port: Number(port),
});
