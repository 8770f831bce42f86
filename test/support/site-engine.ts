import { randomUUID } from 'node:crypto';
import type { Socket } from 'node:dgram';
import { once } from 'node:events';
import {
  cookieOf,
  decodeDatagram,
  encodeDatagram,
  listOf,
  textOf,
  type Dictionary,
} from '../../src/proxy/media/ng-codec.ts';
import type { NamespaceSite, SiteProcess } from './namespace-site.ts';
import { findTool } from './tools.ts';

/** An rtpengine on a host of a site. The test must call `requireTool('rtpengine', t)`. */
export class SiteEngine {
  /** Undefined while the engine does not run. */
  process: SiteProcess | undefined;
  readonly #site: NamespaceSite;
  readonly #host: number;
  readonly #control: Socket;
  readonly #replies = new Map<string, Dictionary | undefined>();

  /** @param control a socket in the site, from which the test sends its own commands */
  constructor(site: NamespaceSite, host: number, config: string, control: Socket) {
    this.#site = site;
    this.#host = host;
    this.#control = control;
    control.on('message', (bytes) => this.#replies.set(cookieOf(bytes), decodeDatagram(bytes)));
    site.write(host, 'rtpengine.conf', config);
  }

  async start(): Promise<void> {
    const args = ['-f', '-E', '--config-file=rtpengine.conf'];
    this.process = this.#site.start(this.#host, findTool('rtpengine')!, args);
    await this.send({ command: 'ping' });
  }

  async kill(): Promise<void> {
    const { child } = this.process!;
    this.process = undefined;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  /** Repeats a command until the engine replies. */
  async send(command: Dictionary): Promise<Dictionary> {
    const cookie = randomUUID();
    await this.#site.until(
      `the engine of host ${this.#host} replies`,
      () => {
        if (this.#replies.has(cookie)) return true;
        this.#control.send(encodeDatagram(cookie, command), 2223, `192.0.2.${this.#host}`);
        return false;
      },
      60_000,
    );
    return this.#replies.get(cookie)!;
  }

  /** Returns the Call-IDs of the sessions. */
  async calls(): Promise<string[]> {
    if (this.process === undefined) return [];
    return listOf((await this.send({ command: 'list' }))['calls']).map(textOf);
  }
}
