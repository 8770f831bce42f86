import { z } from 'zod';
import { healthLimits } from '../../../cluster/availability/limits.ts';
import { parseStatusRanges, type StatusRanges } from '../../../base/status-ranges.ts';
import {
  automaticSwitch,
  absolutePath,
  hostOrHostPort,
  milliseconds,
  port,
  type Parsed,
} from '../values.ts';

/** The path that probes request unless the file sets `health.path`. */
export const defaultProbePath = '/';

// `statusRangeError` enforces these bounds, for numbers and for text alike.
const status = z.int().meta({ minimum: 200, maximum: 599 });

const statusRanges = z
  .union([status, z.string(), z.array(z.union([status, z.string()])).max(healthLimits.statusesMax)])
  .superRefine((ranges, context) => {
    const isList = Array.isArray(ranges);
    for (const [at, input] of (isList ? ranges : [ranges]).entries()) {
      const message = statusRangeError(input);
      if (message !== undefined)
        context.addIssue({ code: 'custom', message, input, path: isList ? [at] : [] });
    }
  });

function statusRangeError(ranges: StatusRanges): string | undefined {
  for (const [from, to] of parseStatusRanges(ranges)) {
    if (Number.isNaN(from))
      return 'is neither an HTTP status nor a range; write for example 200, 200-399 or 2xx';
    if (from > to) return `is a range that ends before it begins; write ${to}-${from}`;
    if (from < 200 || to > 599)
      return 'is not the status of a final HTTP response; use statuses from 200 to 599';
  }
  return undefined;
}

export const health = z.strictObject({
  probeMs: milliseconds(250, 3_600_000)
    .default(1_000)
    .describe(
      'Interval between probes of a server that is down or suspect, or with active checks of every server: OPTIONS for SIP, a request for `path` for HTTP.',
    ),
  silentRequests: z
    .int()
    .min(0)
    .max(1_000_000)
    .default(healthLimits.silentRequests)
    .describe(
      'A SIP server gets no new sessions once this many requests were sent to it without any message in return, and `silentMs` has passed. 0 disables this check.',
    ),
  silentMs: milliseconds(250, 3_600_000)
    .default(healthLimits.silentMs)
    .describe('Time that must have passed since the first of the `silentRequests`.'),
  pauseMs: milliseconds(1_000, healthLimits.pauseMsMax)
    .default(healthLimits.pauseMs)
    .describe(
      'Longest time for which dialogs, routing keys in use and web sessions wait for a silent SIP server or an absent sidecar peer whose host runs. They survive a shorter pause, and fail over after a longer one. With more than 26 s, the first requests that meet a hung server can time out. The ringing calls of a paused module wait as long. Use the same value on all peers.',
    ),
  statuses: z
    .array(z.int().min(300).max(699))
    .max(healthLimits.statusesMax)
    .default([503])
    .describe(
      'SIP or HTTP status codes with which a server signals that it accepts no new sessions. For HTTP, a status below 500 counts only in the response to a probe of `path`.',
    ),
  probeUp: automaticSwitch.describe(
    'Active health checks: also probes servers that are up. SIP servers get OPTIONS. HTTP servers are probed only if `path`, `host`, `port` or `expectedStatuses` is set too. By default, only a configured `path` is probed in this way.',
  ),
  probeCalls: automaticSwitch.describe(
    'Asks a SIP server with an in-dialog OPTIONS whether it still has a call that is in doubt. By default, only a server that names itself Asterisk is asked, and only where that is unlikely to harm the call. `true` asks about all calls, also for `sip.lostCalls`, and suits only Asterisk and FreeSWITCH. Without probes, a call whose BYE is lost counts until its session timer expires, or for 24 hours. It must be the same on all peers.',
  ),
  // Parsing does not fill in this default, because only a path that the file sets allows active checks.
  path: absolutePath
    .exactOptional()
    .describe(
      'Path that a probe requests from an HTTP server. Setting it turns active checks on, unless `probeUp` is `false`. `/grpc.health.v1.Health/Check` sends the standard gRPC health call to an HTTP/2 server.',
    )
    .meta({ default: defaultProbePath }),
  host: hostOrHostPort
    .exactOptional()
    .describe(
      'Host header of an HTTP probe. Defaults to the address that is probed. It changes neither that address nor the TLS server name.',
    ),
  port: port
    .min(1)
    .exactOptional()
    .describe(
      "Port that gets the HTTP probes, with the server's protocol and TLS settings. Defaults to the server's port.",
    ),
  expectedStatuses: statusRanges
    .refine(
      (ranges) => !Array.isArray(ranges) || ranges.length > 0,
      'is empty, so every probe would fail; add a status, or remove the key',
    )
    .exactOptional()
    .describe(
      'Statuses with which an HTTP probe passes: `200`, `200-399`, `2xx`, or a list of these. By default, a configured `path` must respond with 200 to 399, but 401, 403, 407 and 429 pass with a warning, and so does any other 4xx unless the page is known to exist. Without `path`, any status outside `statuses` passes.',
    ),
  drainStatuses: statusRanges
    .exactOptional()
    .describe(
      'Statuses of an HTTP probe with which a server keeps its sessions and gets no new ones, such as `404`. They take precedence over `expectedStatuses` and `statuses`, and turn active HTTP checks on. `[]` sets none.',
    ),
  timeoutMs: milliseconds(250, 3_600_000)
    .default(healthLimits.httpProbeMs)
    .describe('Time within which the response to an HTTP probe must begin.'),
  rise: z
    .int()
    .min(1)
    .max(1_000)
    .default(1)
    .describe('Number of consecutive passed probes after which an ejected HTTP server returns.'),
  // Parsing does not fill in this default, because a value that the file sets applies to a hung server too.
  fall: z
    .int()
    .min(1)
    .max(1_000)
    .exactOptional()
    .describe(
      `Number of consecutive failed active checks that ejects an HTTP server. Unless the file sets this key, ${healthLimits.httpHungProbes} timeouts are enough if the server responds to nothing else either.`,
    )
    .meta({ default: healthLimits.httpProbeFailures }),
});

export type HealthConfig = Parsed<typeof health>;
