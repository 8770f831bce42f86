import { execFileSync, spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import pg from 'pg';
import { freeTcpPort } from './free-port.ts';
import { findTool } from './tools.ts';
import { asked } from './waiting.ts';

/** The password of the user `app`, with characters that a URL must escape. */
export const appPassword = 'pa/ss@w+rd#1';

/** A real PostgreSQL on loopback. Its user `app` has no special rights, and owns each database that a test asks for. */
export class Postgres {
  readonly folder = mkdtempSync(join(tmpdir(), 'sailring-postgres-'));
  readonly port: number;
  readonly #owner = serverOwner();
  #server: ChildProcess | undefined;
  #pooler: ChildProcess | undefined;
  #databases = 0;

  private constructor(port: number) {
    this.port = port;
    this.#give(this.folder);
  }

  /** Starts a new server, or a standby of a running one. The caller must call {@link remove}. */
  static async start(primary?: Postgres): Promise<Postgres> {
    const server = new Postgres(await freeTcpPort());
    const auth = ['--auth-local=trust', '--auth-host=scram-sha-256'];
    if (primary === undefined)
      server.run('initdb', ['-NDdata', '-Upostgres', '-EUTF8', '--no-locale', ...auth]);
    else server.run('pg_basebackup', ['-NRDdata', '-cfast', '-d', primary.#adminUrl('postgres')]);
    await server.resume();
    if (primary === undefined) await server.query(`CREATE USER app PASSWORD '${appPassword}'`);
    return server;
  }

  /** Creates an empty database and returns its URL for the user `app`. */
  async database(options = 'OWNER app'): Promise<string> {
    const name = `store${++this.#databases}`;
    await this.query(`CREATE DATABASE ${name} ${options}`);
    return `postgres://app:${encodeURIComponent(appPassword)}@127.0.0.1:${this.port}/${name}`;
  }

  /** Drops the databases of earlier tests, because each takes 7 MB that a standby copies and a recovery flushes. */
  async dropDatabases(): Promise<void> {
    for (const { datname } of await this.query(
      "SELECT datname FROM pg_database WHERE datname ~ '^store'",
    ))
      await this.query(`DROP DATABASE ${String(datname)} WITH (FORCE)`);
  }

  /** Connects as the superuser to the database that a URL names. */
  async connect(url = 'postgres:///postgres'): Promise<pg.Client> {
    const client = new pg.Client(this.#adminUrl(new URL(url).pathname.slice(1)));
    await client.on('error', () => undefined).connect();
    return client;
  }

  async query(sql: string, url?: string): Promise<Record<string, unknown>[]> {
    const client = await this.connect(url);
    try {
      return (await client.query<Record<string, unknown>>(sql)).rows;
    } finally {
      await client.end();
    }
  }

  /** Runs one of PostgreSQL's programs in the server's folder. */
  run(program: string, args: readonly string[]): void {
    execFileSync(programPath(program), args, { ...this.#spawnOptions(), stdio: 'pipe' });
  }

  /** Writes a file that only the server can read, and returns its path. */
  write(name: string, content: string | Buffer): string {
    const path = join(this.folder, name);
    writeFileSync(path, content, { mode: 0o600 });
    this.#give(path);
    return path;
  }

  /** Starts the server on its data, and waits until it responds. */
  async resume(settings: readonly string[] = []): Promise<void> {
    const all = ['listen_addresses=127.0.0.1', `port=${this.port}`, ...settings];
    const args = ['-Ddata', `-k${this.folder}`, ...all.map((setting) => `-c${setting}`)];
    this.#server = spawn(programPath('postgres'), args, this.#spawnOptions());
    await asked(() => this.query('SELECT 1').then(Boolean, () => false));
  }

  /** Starts PgBouncer in transaction mode, and returns the URL of a database through it. */
  async pooled(url: string): Promise<string> {
    const pooled = Object.assign(new URL(url), { port: String(await freeTcpPort()) });
    const settings = [
      ...['[databases]', `* = host=127.0.0.1 port=${this.port}`, '[pgbouncer]'],
      ...['listen_addr = 127.0.0.1', `listen_port = ${pooled.port}`, 'unix_socket_dir ='],
      ...[
        'auth_type = scram-sha-256',
        `auth_file = ${this.write('users', `"app" "${appPassword}"`)}`,
      ],
      ...['pool_mode = transaction', 'default_pool_size = 2', 'server_round_robin = 1'],
    ];
    await end(this.#pooler, 'SIGKILL');
    const file = this.write('pooler.ini', settings.join('\n'));
    this.#pooler = spawn(findTool('pgbouncer')!, [file], this.#spawnOptions());
    await asked(async () => {
      const client = new pg.Client(pooled.href).on('error', () => undefined);
      return client.connect().then(
        () => client.end().then(() => true),
        () => false,
      );
    });
    return pooled.href;
  }

  /** Ends the server at once, as a crash would. */
  crash(): Promise<void> {
    return end(this.#server, 'SIGQUIT');
  }

  async remove(): Promise<void> {
    await Promise.all([this.crash(), end(this.#pooler, 'SIGKILL')]);
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  #adminUrl(database: string): string {
    return `postgres://postgres@/${database}?host=${this.folder}&port=${this.port}`;
  }

  #spawnOptions(): SpawnOptions {
    return { ...this.#owner, cwd: this.folder, stdio: 'ignore' };
  }

  #give(path: string): void {
    if (this.#owner !== undefined) chownSync(path, this.#owner.uid, this.#owner.gid);
  }
}

function programPath(name: string): string {
  return join(dirname(realpathSync(findTool('postgres')!)), name);
}

/** PostgreSQL refuses to run as root. */
function serverOwner(): { uid: number; gid: number } | undefined {
  const id = (flag: string): number => Number(execFileSync('id', [flag, 'nobody']));
  return process.getuid?.() === 0 ? { uid: id('-u'), gid: id('-g') } : undefined;
}

async function end(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (child?.kill(signal) === true) await once(child, 'exit');
}
