import { z } from 'zod';
import { logLevels } from '../../../base/log-level.ts';
import { serverLimits } from '../../../cluster/state/limits.ts';
import { processLimits } from '../limits.ts';
import type { Resolver } from '../resolve.ts';
import { filePath, milliseconds, nameText, pattern, poolName } from '../values.ts';

/** The top-level configuration keys that name the peer and set its worker processes. */
export const processKeys = {
  name: nameText
    .exactOptional()
    .describe(
      'Name of this peer and of its instance, unique in the cluster. Defaults to the host name.',
    ),
  processes: z
    .union([z.int().min(1).max(processLimits.max), z.literal('auto')])
    .default(1)
    .describe(
      'Number of worker processes that `sailring start` runs. `auto` starts one per CPU core.',
    ),
  processPorts: z
    .enum(['shared', 'own'])
    .default('shared')
    .describe(
      `\`shared\`: all worker processes listen on the same client ports. \`own\`: each uses ports ${processLimits.portStep} above those of the previous process.`,
    ),
};

/**
 * The configuration keys that set an instance's share of the traffic. Each entry of `instances.list` takes them too.
 */
export const shareKeys = {
  pool: poolName
    .exactOptional()
    .describe(
      'Pool (backend, dispatcher set) of the instance. It gets only the requests for which the rules select this pool. Defaults to `default`.',
    ),
  weight: z
    .number()
    .min(0.1)
    .max(100)
    .default(1)
    .describe('Share of new sessions that the instance gets, relative to other instances.')
    .meta({ reloadable: true }),
  priority: z
    .int()
    .min(1)
    .max(serverLimits.priorityMax)
    .default(1)
    .describe(
      'Only the available instances with the lowest number get new sessions. Set 2 for a backup.',
    )
    .meta({ reloadable: true }),
  group: pattern(
    /^[A-Za-z0-9._-]{1,16}$/u,
    'is not a valid group name; use 1 to 16 of the characters A-Z a-z 0-9 . _ -',
  )
    .exactOptional()
    .describe(
      'Site or version label. When the instance fails, its sessions fail over to instances of the same group first.',
    )
    .meta({ reloadable: true }),
  callsMax: z
    .int()
    .min(1)
    .max(serverLimits.callsMax)
    .exactOptional()
    .describe(
      'Maximum number of concurrent calls. At this number the instance gets no new sessions. No limit by default.',
    )
    .meta({ reloadable: true }),
  heir: nameText
    .exactOptional()
    .describe(
      'Failover target: the instance that takes over the sessions of this one when it fails.',
    )
    .meta({ reloadable: true }),
};

const rampUp = z.strictObject({
  loadIncreaseFactor: z
    .number()
    .min(0.01)
    .max(1)
    .default(1)
    .describe('Fraction of its weight with which the instance starts, and which each step adds.'),
  periodMs: milliseconds(0, 3_600_000)
    .default(0)
    .describe('Time between two steps. 0 gives the instance its full weight at once.'),
});

/** The top-level configuration keys that are not in `processKeys`, `shareKeys` or `drainKeys`. */
export const peerKeys = {
  trace: z
    .boolean()
    .default(true)
    .describe('Keeps recent requests in memory for `sailring trace`, including caller and callee.'),
  ...shareKeys,
  rampUp: rampUp
    .prefault({})
    .describe(
      'Slow start for an instance that joins a running cluster, and a remote server that returns.',
    ),
  dataDir: filePath
    .exactOptional()
    .describe(
      'Directory in which this peer stores runtime overrides, certificates, generated and rotated keys, and the logins that bans spare. Each peer needs its own. Defaults to the `StateDirectory` of a systemd unit, or else to a folder in `~/.local/state/sailring`.',
    ),
};

/** The top-level configuration keys that control a drain. */
export const drainKeys = {
  drainTimeoutMs: z
    .int()
    .min(0)
    .max(86_400_000)
    .default(600_000) // The default drain timeout outlasts nearly all calls and fits in a maintenance window.
    .describe('Maximum time that a drain waits for active calls and HTTP requests.')
    .meta({ reloadable: true }),
  drainQuietMs: z
    .int()
    .min(0)
    .max(86_400_000)
    .default(32_000) // A drain's default quiet period is 64*T1, a SIP transaction's lifetime (RFC 3261 section 17).
    .describe(
      "Quiet period of the drain before a shutdown: it lasts at least this long, and this long after the instance's last call and SIP request. A peer without an application may stop sooner.",
    )
    .meta({ reloadable: true }),
  drainStreamsMs: z
    .int()
    .min(0)
    .max(86_400_000)
    .exactOptional()
    .describe(
      'Additional time that a drain or shutdown gives gRPC calls and event streams outside rooms to finish, before it closes them. It ends before `drainTimeoutMs`. Defaults to 1m, except that a shutdown does not wait for an event stream that a browser has resumed or has held for 5m.',
    )
    .meta({ reloadable: true }),
  shutdown: z
    .enum(['drain', 'handover'])
    .default('drain')
    .describe(
      'What SIGTERM does with a sidecar SIP or web server. `drain` waits until the server has no calls. `handover` leaves the running server to the other peers if they can reach it, as after `sailring handover`.',
    )
    .meta({ reloadable: true }),
};

export const log = z.strictObject({
  level: z
    .enum(logLevels)
    .default('info')
    .describe('Minimum level of the messages that are logged.')
    .meta({ reloadable: true }),
  format: z
    .enum(['auto', 'json', 'text'])
    .default('auto')
    .describe(
      'Format of the log on standard error. `auto` is `text` on a terminal and `json` elsewhere.',
    ),
  access: filePath
    .exactOptional()
    .describe(
      'Access log with one JSON line for each HTTP request and SIP transaction: `stdout` or the path of a file. Off by default. Set it on all peers.',
    ),
  calls: filePath
    .exactOptional()
    .describe(
      'Call detail records (CDRs), one JSON line for each call: `stdout` or the path of a file. Off by default. Set it on all peers.',
    ),
});

/** Makes the paths of the log files absolute. They need not exist, because a missing log must not stop calls. */
export function resolveLog(
  section: z.output<typeof log>,
  resolver: Resolver,
): z.output<typeof log> {
  const resolved = { ...section };
  for (const key of ['access', 'calls'] as const) {
    const path = section[key];
    if (path === undefined) continue;
    // A worker process has another standard output than its peer, and a socket cannot be opened by that path.
    resolved[key] = ['stdout', '/dev/stdout', '-'].includes(path)
      ? 'stdout'
      : resolver.absolute(path);
  }
  return resolved;
}

/**
 * Derives a peer name from the host name. Characters that a name cannot contain become `-`, and the result is never
 * empty.
 */
export function nameFromHost(hostname: string): string {
  const name = hostname.replaceAll(/[^A-Za-z0-9._-]+/gu, '-').slice(0, 64);
  return name === '' ? 'peer' : name;
}
