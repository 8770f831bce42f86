import { z } from 'zod';
import { healthLimits } from '../../availability/limits.ts';
import { absolutePath, milliseconds, type Parsed } from '../values.ts';

/** The path that probes request unless the file sets `health.path`. */
export const defaultProbePath = '/';

export const health = z.strictObject({
  probeMs: milliseconds(250, 3_600_000)
    .default(1_000)
    .describe(
      'Interval between probes of a server that is down or suspect, or with `probeUp` of every server: OPTIONS for SIP, a request for `path` for HTTP.',
    ),
  silentRequests: z
    .int()
    .min(0)
    .max(1_000_000)
    .default(5)
    .describe(
      'A SIP server gets no new sessions once this many requests were sent to it without any message in return, and `silentMs` has passed. 0 disables this check.',
    ),
  silentMs: milliseconds(250, 3_600_000)
    .default(750)
    .describe('Time that must have passed since the first of the `silentRequests`.'),
  statuses: z
    .array(z.int().min(300).max(699))
    .max(healthLimits.statusesMax)
    .default([503])
    .describe(
      'SIP or HTTP status codes with which a server signals that it accepts no new sessions. For HTTP, a status below 500 counts only in the response to a probe of `path`.',
    ),
  probeUp: z
    .boolean()
    .default(false)
    .describe(
      'Active health checks: also probes servers that are up. SIP servers get OPTIONS. HTTP servers are probed only if `path` is set too.',
    ),
  // Parsing does not fill in this default, because only a path that the file sets allows active checks.
  path: absolutePath
    .exactOptional()
    .describe(
      'Path that a probe requests from an HTTP server. Any status outside `statuses` passes. Unless the file sets this key, only a server that is suspect or down is probed.',
    )
    .meta({ default: defaultProbePath }),
});

export type HealthConfig = Parsed<typeof health>;
