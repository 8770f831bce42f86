import { InvalidArgumentError, type Command } from 'commander';
import type { ApiBody } from '../../host/admin/index.ts';
import type { Overview } from '../../observability/status/shape.ts';
import { healthWords } from '../../host/admin/status.ts';
import { defaultPool } from '../../base/pool.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput, Done } from '../output.ts';
import { waitForDrain } from '../status/drain-wait.ts';
import { table } from '../table.ts';

type InstanceRow = ApiBody<'Instances'>['instances'][number];
type Override = NonNullable<InstanceRow['decided']>;

interface ChangeOptions extends AdminOptions, WaitOptions {
  readonly create?: boolean;
}

export interface WaitOptions {
  readonly wait?: boolean;
  readonly timeout?: number;
}

/** Adds `sailring instance`, which lists instances and changes their runtime overrides through any peer. */
export function addInstance(program: Command, out: CliOutput, done: Done): void {
  const instance = program
    .command('instance')
    .summary('list, drain, disable, enable or register instances')
    .description(
      'Lists the instances (backends) of a cluster and changes their runtime overrides, through any peer. An override lasts until you change it, and survives restarts.',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  sailring instance list\n  sailring instance drain peer-2 --wait --timeout 300\n  sailring instance disable peer-2 --timeout 60\n  sailring instance weight peer-2 0.5\n  sailring instance enable peer-2\n  sailring instance register fs-1 --sip 192.0.2.21:5080',
    );

  const listCommand = instance
    .command('list')
    .summary('list instances and their runtime overrides')
    .description('Lists the instances of the cluster with their state and runtime overrides.');
  withAdminOptions(listCommand).action(async (options: AdminOptions) => {
    const client = new AdminClient(options, out);
    const text = (body: unknown): string => listText((body as ApiBody<'Instances'>).instances);
    done(await client.show('/instances', text));
  });

  const enableCommand = instance
    .command('enable')
    .summary('send new sessions to an instance again')
    .description('Sends new sessions to an instance again.');
  addChange(enableCommand, out, done, () => ({ status: 'enabled' }));

  addDrain(instance, out, done);

  const disableCommand = instance
    .command('disable')
    .summary('drain an instance and move its sessions after a timeout')
    .description(
      'Routes new sessions to other instances. After the timeout, its remaining sessions fail over too.',
    )
    .option('--timeout <seconds>', 'time until its sessions fail over (default: 32)', seconds);
  addChange(disableCommand, out, done, ({ timeout }) => ({
    status: 'disabled',
    quiesceMs: timeout === undefined ? null : timeout * 1_000,
  }));

  const weightCommand = instance
    .command('weight')
    .summary('set the weight of an instance')
    .description(
      'Sets the weight of an instance, which determines its share of the routing keys. "default" restores the configured weight.',
    )
    .argument('<name>', 'name of the instance')
    .argument('<weight>', '0.1 to 100, or default', weightOf);
  withAdminOptions(withCreate(weightCommand)).action(
    async (name: string, weight: number | null, options: ChangeOptions) => {
      done(await change(name, { weight }, options, out));
    },
  );

  const forgetCommand = instance
    .command('forget')
    .summary('remove the runtime override and registration of an instance')
    .description(
      'Removes the runtime override of an instance, and its registration if it is a remote server. For a stopped peer, it also ends the warning NOT RUNNING.',
    )
    .argument('<name>', 'name of the instance');
  withAdminOptions(forgetCommand).action(async (name: string, options: AdminOptions) => {
    const client = new AdminClient(options, out);
    const text = `${name} no longer has a runtime override or registration`;
    done(await client.send({ method: 'DELETE', path: pathOf(name) }, () => text));
  });

  addRegister(instance, out, done);
}

function addDrain(instance: Command, out: CliOutput, done: Done): void {
  const command = instance
    .command('drain')
    .summary('route new sessions elsewhere; active sessions and routing keys in use stay')
    .description(
      'Routes new sessions to other instances. Active sessions and routing keys in use stay. After a timeout the command exits with code 1, and the instance goes on draining.',
    )
    .argument('<name>', 'name of the instance');
  withWait(command, 'the instance has no calls and connections');
  withAdminOptions(withCreate(command)).action(async (name: string, options: ChangeOptions) => {
    const timeoutMs = timeoutOf(options);
    const exitCode = await change(name, { status: 'draining' }, options, out);
    if (exitCode !== 0 || timeoutMs === undefined) return done(exitCode);
    const client = new AdminClient(options, out);
    done(await waitForDrain({ name, timeoutMs, isJson: options.json === true, client, out }));
  });
}

/** Adds the options with which a drain waits until `goal` is reached. */
export function withWait(command: Command, goal: string): Command {
  return command
    .option('--wait', `show the progress until ${goal}`)
    .option(
      '--timeout <seconds>',
      `wait at most this long (default with --wait: ${cliLimits.drainWaitMs / 1_000})`,
      seconds,
    );
}

/** Returns the longest wait in ms, or undefined if the drain does not wait. */
export function timeoutOf({ wait = false, timeout }: WaitOptions): number | undefined {
  if (timeout !== undefined) return timeout * 1_000;
  return wait ? cliLimits.drainWaitMs : undefined;
}

/** Adds the name argument, options and action to a subcommand that changes the runtime override of one instance. */
function addChange(
  command: Command,
  out: CliOutput,
  done: Done,
  flags: (options: ChangeOptions) => { readonly status: string },
): void {
  command.argument('<name>', 'name of the instance');
  withAdminOptions(withCreate(command)).action(async (name: string, options: ChangeOptions) => {
    done(await change(name, flags(options), options, out));
  });
}

function pathOf(name: string): string {
  return `/instances/${encodeURIComponent(name)}`;
}

function withCreate(command: Command): Command {
  return command.option('--create', 'allow an instance that has not joined yet');
}

async function change(
  name: string,
  flags: { readonly status?: string; readonly weight?: number | null },
  options: ChangeOptions,
  out: CliOutput,
): Promise<number> {
  if (flags.status === 'draining' || flags.status === 'disabled')
    await warnOfLastHost(name, options, out);
  const path = `${pathOf(name)}${options.create === true ? '?create=1' : ''}`;
  const body = JSON.stringify(flags);
  const text = (answer: unknown): string => `${name} is ${overrideText(answer as Override)}`;
  return new AdminClient(options, out).send({ method: 'PUT', path, body }, text);
}

/** Warns before the holder of the floating addresses leaves service, if no other host could take them over. */
async function warnOfLastHost(name: string, options: AdminOptions, out: CliOutput): Promise<void> {
  // The request for the change reports any error.
  const answer = await new AdminClient(options, { ...out, err: () => undefined }).request(
    'GET',
    '/overview',
  );
  const { addresses = [], standbys } =
    (answer?.body as Partial<Overview> | undefined)?.floating ?? {};
  if (standbys?.length !== 0 || !addresses.some(({ holders }) => holders.includes(name))) return;
  out.err(
    `sailring: warning: only ${name} can serve the floating addresses, so stopping its peer or host ends all service; run "sailring status" to see why no other host can take over\n`,
  );
}

function overrideText(decided: Override | null): string {
  if (decided === null) return '-';
  return decided.weight === undefined
    ? decided.status
    : `${decided.status}, weight ${decided.weight}`;
}

function listText(instances: readonly InstanceRow[]): string {
  const hasCalls = instances.some(({ calls }) => calls !== undefined);
  const hasServers = instances.some((instance) => addressText(instance) !== '-');
  const hasPools = instances.some(({ pool }) => pool !== undefined);
  const rows = instances.map((instance) => {
    const { name, state, weight, calls, decided, health } = instance;
    const status = [
      instance.status ?? '-',
      ...(health === undefined ? [] : [healthWords[health]]),
    ].join(', ');
    const pooled = hasPools ? [poolText(instance)] : [];
    const row = [name, ...pooled, state ?? '-', status, textOf(weight), overrideText(decided)];
    const counted = hasCalls ? [textOf(calls)] : [];
    return [...row, ...counted, ...(hasServers ? [addressText(instance)] : [])];
  });
  const columns = [
    'instance',
    ...(hasPools ? ['pool'] : []),
    'gossip',
    'status',
    'weight',
    'override',
  ];
  const further = [...(hasCalls ? ['calls'] : []), ...(hasServers ? ['server'] : [])];
  return table([...columns, ...further], rows).join('\n');
}

/** A peer without an application is disabled without a runtime override, and serves no pool. */
function poolText({ pool, status, decided }: InstanceRow): string {
  return pool ?? (status === 'disabled' && decided === null ? '-' : defaultPool);
}

function textOf(value: number | null | undefined): string {
  return value === null || value === undefined ? '-' : String(value);
}

function addressText({ sip, http }: InstanceRow): string {
  const addresses = [
    ...(sip === undefined ? [] : [`sip ${sip}`]),
    ...(http === undefined ? [] : [`http ${http}`]),
  ];
  return addresses.length === 0 ? '-' : addresses.join(', ');
}

function seconds(text: string): number {
  const value = /^\d{1,5}$/u.test(text) ? Number(text) : NaN;
  if (value <= 86_400) return value;
  throw new InvalidArgumentError('Use whole seconds, 0 to 86400.');
}

function weightOf(text: string): number | null {
  if (text === 'default') return null;
  const value = Number(text);
  if (value >= 0.1 && value <= 100) return value;
  throw new InvalidArgumentError('Use 0.1 to 100, or default.');
}

interface RegisterOptions extends AdminOptions {
  readonly sip?: string;
  readonly transport?: string;
  readonly http?: string;
  readonly jvmRoute?: string;
  readonly weight?: number;
  readonly pool?: string;
  readonly priority?: number;
  readonly group?: string;
  readonly callsMax?: number;
  readonly heir?: string;
}

/** Adds `sailring instance register`, which registers a remote server. The peer validates the options. */
function addRegister(instance: Command, out: CliOutput, done: Done): void {
  const command = instance
    .command('register')
    .summary('register a remote server with all peers')
    .description(
      'Registers or updates a remote server, which is an application server that runs no peer. A server that responds to no peer for a day is removed.',
    )
    .argument('<name>', 'name of the instance')
    .option('--sip <host:port>', 'address of the SIP server')
    .option('--http <host:port>', 'address of the HTTP server')
    .option('--transport <transport>', 'SIP transport: udp or tcp (default: udp)')
    .option('--jvm-route <route>', 'the suffix after the last dot of its session ids')
    .option('--weight <weight>', 'relative share of the routing keys (default: 1)', numberOf)
    .option(
      '--priority <number>',
      'the lowest number gets new sessions; use 2 for a standby (default: 1)',
      numberOf,
    )
    .option('--pool <pool>', 'pool of the server (default: default)')
    .option('--group <group>', 'failover group, such as a site or version')
    .option('--calls-max <calls>', 'number of active calls at which it gets no new ones', numberOf)
    .option('--heir <name>', 'failover target: the instance that takes over its sessions');
  withAdminOptions(command).action(async (name: string, options: RegisterOptions) => {
    const { sip, transport, http, jvmRoute, weight, priority, group, callsMax, heir } = options;
    if (sip === undefined && http === undefined)
      return command.error(
        "error: add the server's address: --sip host:port, --http host:port or both",
      );
    const addresses = { sip, transport, http, jvmRoute };
    const body = JSON.stringify({
      ...addresses,
      pool: options.pool,
      weight,
      priority,
      group,
      callsMax,
      heir,
    });
    const register = { method: 'PUT', path: pathOf(name), body } as const;
    done(await new AdminClient(options, out).send(register, () => `${name} is registered`));
  });
}

function numberOf(text: string): number {
  const value = Number(text);
  if (Number.isFinite(value)) return value;
  throw new InvalidArgumentError('Use a number.');
}
