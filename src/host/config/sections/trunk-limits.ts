import { z } from 'zod';
import { trunkConfigLimits } from '../limits.ts';

const keys = {
  callsPerSecond: z
    .int()
    .min(1)
    .max(trunkConfigLimits.callsPerSecondMax)
    .exactOptional()
    .describe('Maximum number of new calls in any second. No limit by default.'),
  callsMax: z
    .int()
    .min(1)
    .max(trunkConfigLimits.callsMax)
    .exactOptional()
    .describe('Maximum number of concurrent calls, ringing or answered. No limit by default.'),
  callDurationMs: z
    .int()
    .min(trunkConfigLimits.callDurationMsMin)
    .max(trunkConfigLimits.callDurationMsMax)
    .exactOptional()
    .describe(
      'Time after its answer at which both parties of a call get a BYE. Emergency calls are exempt. No limit by default.',
    ),
  status: z
    .int()
    .min(400)
    .max(699)
    .refine((status) => status !== 401 && status !== 407, {
      error: 'is a challenge, which makes the caller try again at once; use 480, 486 or 503',
    })
    .exactOptional()
    .describe(
      'Status with which a call above a limit is rejected. Defaults to 486 for incoming calls and 480 for outgoing calls.',
    ),
};

export const trunkCallLimits = z
  .strictObject({
    ...keys,
    incoming: z
      .strictObject(keys)
      .exactOptional()
      .describe('Values that take precedence for calls from the carrier.'),
    outgoing: z
      .strictObject(keys)
      .exactOptional()
      .describe('Values that take precedence for calls to the carrier.'),
    total: z
      .strictObject({ callsMax: keys.callsMax })
      .exactOptional()
      .describe('A further limit for the calls of both directions together.'),
  })
  .exactOptional()
  .describe(
    'Limits of the calls on this trunk, for the whole cluster. Each direction is counted separately. Emergency calls may exceed them.',
  );
