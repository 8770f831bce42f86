import { Option, type Command } from 'commander';
import type { ApiBody } from '../host/admin/index.ts';
import { cliLimits } from './limits.ts';
import { defaultPorts } from '../host/config/ports.ts';
import { adminUrl } from './admin-address.ts';
import {
  adminVariable,
  defaultConfigFile,
  findAdminTarget,
  tokenVariable,
  type AdminTarget,
  type TargetOptions,
} from './admin-target.ts';
import { printError, type CliOutput } from './output.ts';

/** The options of every command that connects to a running peer. */
export interface AdminOptions extends TargetOptions {
  readonly json?: boolean;
}

/** A response of the admin server. */
export interface AdminAnswer {
  readonly status: number;
  /** The parsed body, or undefined if it is not JSON. */
  readonly body: unknown;
}

/** A request to the admin server. */
export interface AdminCall {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly body?: string;
}

/**
 * Adds the options that {@link AdminClient} takes. A command that can work offline defines its own `--config` first,
 * and keeps it.
 */
export function withAdminOptions(command: Command): Command {
  if (!command.options.some(({ long }) => long === '--config'))
    command.option(
      '-c, --config <file>',
      `take the admin address and token from this configuration file (default: ${defaultConfigFile}, if it exists)`,
    );
  return command
    .addOption(
      new Option(
        '--admin <address>',
        `admin server of a peer, as host:port or a URL (default: from the configuration file, or 127.0.0.1:${defaultPorts.admin})`,
      )
        .env(adminVariable)
        .argParser(adminUrl),
    )
    .option(
      '--token-file <file>',
      `file with the admin token (default: $${tokenVariable}, or from the configuration file)`,
    )
    .option('--json', 'print the response as JSON')
    .hook('preAction', () => {
      // An option takes precedence over an environment variable.
      if (
        command.getOptionValue('config') !== undefined &&
        command.getOptionValueSource('admin') === 'env'
      )
        command.setOptionValue('admin', undefined);
    });
}

/** The HTTP client for the admin server of a running peer. */
export class AdminClient {
  readonly #options: AdminOptions;
  readonly #out: CliOutput;
  readonly #timeoutMs: number;
  #target: AdminTarget | undefined;

  constructor(options: AdminOptions, out: CliOutput, timeoutMs: number = cliLimits.adminTimeoutMs) {
    this.#timeoutMs = timeoutMs;
    this.#options = options;
    this.#out = out;
  }

  /** Sends one request. Unless the response is 2xx, it prints an error and returns undefined. */
  async request(
    method: AdminCall['method'],
    path: string,
    body?: string,
  ): Promise<AdminAnswer | undefined> {
    try {
      this.#target ??= await findAdminTarget(this.#options);
    } catch (error) {
      printError(this.#out, (error as Error).message);
      return undefined;
    }
    const { url, token, addressRemedy, tokenRemedy } = this.#target;
    // The link to the dashboard has a token in its path.
    const admin = url.replace(/\/[\w-]{43}\/?$/u, '');
    let answer: AdminAnswer;
    try {
      answer = await this.#fetch(method, new URL(path, url), body, token);
    } catch (error) {
      printError(
        this.#out,
        `cannot reach the admin server at ${admin}: ${reasonOf(error)}; ${addressRemedy}`,
      );
      return undefined;
    }
    if (Math.trunc(answer.status / 100) === 2) return answer;
    const { error: reason, faults = [] } = (answer.body ?? {}) as Partial<ApiBody<'Fault'>>;
    const hint = answer.status === 401 ? `; ${tokenRemedy}` : '';
    printError(
      this.#out,
      `${admin} rejected the request (${answer.status}): ${reason ?? 'no reason given'}${hint}`,
    );
    for (const fault of faults) this.#out.err(`${fault}\n`);
    return undefined;
  }

  /** Sends a GET request, prints the response and returns the exit code. */
  show(path: string, text: (body: unknown) => string): Promise<number> {
    return this.send({ method: 'GET', path }, text);
  }

  /**
   * Sends a request and prints the response. If the peer could not persist a change of the cluster state, it prints an
   * error but still succeeds, because the change is in effect.
   *
   * @returns the exit code
   */
  async send({ method, path, body }: AdminCall, text: (body: unknown) => string): Promise<number> {
    const answer = await this.request(method, path, body);
    if (answer === undefined) return 1;
    this.print(answer, text);
    if ((answer.body as { stored?: unknown } | undefined)?.stored === 'failed') {
      printError(
        this.#out,
        'the change is in effect, but the peer could not save it in its dataDir; see its log',
      );
    }
    return 0;
  }

  /** Prints a response as JSON if `--json` was given, or else formatted by `text`. */
  print(answer: AdminAnswer, text: (body: unknown) => string): void {
    const isJson = this.#options.json === true;
    this.#out.out(`${isJson ? JSON.stringify(answer.body) : text(answer.body)}\n`);
  }

  async #fetch(method: string, url: URL, body?: string, token?: string): Promise<AdminAnswer> {
    const { fetchAdmin } = await import('../host/admin/generated-token.ts');
    const response = await fetchAdmin(url, {
      method,
      signal: AbortSignal.timeout(this.#timeoutMs),
      headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
      ...(body === undefined ? {} : { body }),
    });
    const text = await response.text();
    try {
      return { status: response.status, body: JSON.parse(text) };
    } catch {
      return { status: response.status, body: undefined };
    }
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? error.cause.message : error.message;
}
