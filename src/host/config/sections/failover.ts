import { z } from 'zod';
import { targetFailover } from '../../../base/failover-policy.ts';
import { failoverConfigLimits } from '../limits.ts';
import { automaticSwitch, milliseconds } from '../values.ts';
import { candidateLimits } from '../../../cluster/routing/limits.ts';

/*
 * The `failover` groups of `sip`, of a pool and of a trunk, which have the same keys. A pool inherits from `sip`. A
 * trunk does not, because a status or a delay means something else at a carrier than at the cluster's own servers.
 */

const statuses = z.array(z.number().int().min(400).max(599));
const responseMs = milliseconds(0, failoverConfigLimits.responseMsMax);
const progressMs = milliseconds(0, failoverConfigLimits.progressMsMax);
const attemptsMax = z.int().min(1).max(failoverConfigLimits.attemptsMax);
const reloadable = { reloadable: true };

export const sipFailover = z
  .strictObject({
    statuses: statuses
      .default([503])
      .describe(
        'If a server rejects a new call with one of these statuses, the next instance gets the call. A call stays if its routing key is in use. REGISTER and most other requests outside a dialog fail over too, but not MESSAGE or REFER. An empty list turns this off, and `responseMs` too.',
      )
      .meta(reloadable),
    responseMs: responseMs
      .exactOptional()
      .describe(
        'A new call goes to the next instance if its server has not responded for this long and fails its health check too. 0 turns this off. Defaults to 2.5 s.',
      )
      .meta(reloadable),
    progressMs: progressMs
      .default(0)
      .describe(
        'A new call is cancelled if its server sends nothing but 100 Trying for this long. It goes to the next instance, or gets 408 if none is left or it must stay with its routing key. 0 turns this off.',
      )
      .meta(reloadable),
    attemptsMax: attemptsMax
      .default(candidateLimits.candidatesMax)
      .describe('Number of instances that get one call, including the first.')
      .meta(reloadable),
    budget: automaticSwitch
      .describe(
        'Stops the retries of rejected requests while they do not help, for example when all servers pass on the 503 of one carrier. By default, this applies to a call only if it has a routing key from a rule and its server did not reject it at once. With `true` it applies to all calls, so a call can fail although a server has room.',
      )
      .meta(reloadable),
    failFast: z
      .boolean()
      .exactOptional()
      .describe(
        'Lets emergency calls and calls with an unused routing key fail over like those without one. They leave a silent server within seconds, and so do REGISTERs. If no server responds, a call gets no 100 Trying. If their hosts are silent too, a trunk that has had one gets 500 after 7.5 s. It is on by default. With `false`, all of them wait for `health.pauseMs`. Use the same value on all peers.',
      )
      .meta(reloadable),
  })
  .prefault({})
  .describe('Failover of new calls between instances. It does not apply to trunks.');

export const poolFailover = z
  .strictObject({
    statuses: statuses.exactOptional().describe('Replaces `sip.failover.statuses`.'),
    responseMs: responseMs.exactOptional().describe('Replaces `sip.failover.responseMs`.'),
    progressMs: progressMs.exactOptional().describe('Replaces `sip.failover.progressMs`.'),
    attemptsMax: attemptsMax.exactOptional().describe('Replaces `sip.failover.attemptsMax`.'),
  })
  .exactOptional()
  .describe("Failover of new calls between the pool's instances.");

export const trunkFailover = z
  .strictObject({
    statuses: statuses
      .default([...targetFailover.statuses])
      .describe(
        'If a gateway rejects an initial request with one of these statuses, the next gateway gets the request.',
      ),
    responseMs: responseMs
      .default(targetFailover.responseMs)
      .describe(
        'A new call goes to the next gateway if it has had no response for this long. 0 turns this off.',
      ),
    progressMs: progressMs
      .default(targetFailover.progressMs)
      .describe(
        'A new call is cancelled if its gateway sends nothing but 100 Trying for this long. It goes to the next gateway, or gets 408 if none is left. 0 turns this off.',
      ),
    attemptsMax: attemptsMax
      .exactOptional()
      .describe(
        'Number of gateway addresses that get one initial request, including the first. Defaults to all.',
      ),
  })
  .prefault({})
  .describe('Failover between the gateways. A trunk inherits nothing from `sip.failover`.');
