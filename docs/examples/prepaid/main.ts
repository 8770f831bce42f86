/**
 * A prepaid calling service. The users of a tenant call each other for free, and call numbers through a carrier while
 * the tenant has credit. Each tenant is one session. See docs/guides/prepaid.md.
 */
import type { CreateApplication } from 'sailring';
import { isCarrierLeg, meter, settle, watch } from './billing.ts';
import { createSip } from './sip.ts';
import { createWeb } from './web.ts';

/** Only these headers cross a bridge, so that a user cannot send the carrier an account code or a diversion. */
const relayedHeader = /^(allow|p-early-media|privacy|reason|retry-after)$/i;

export const createApplication: CreateApplication = (context) => {
  const { OPERATOR_TOKEN: token = '' } = process.env;
  if (!/^[\w-]{32,}$/.test(token))
    throw new Error('set OPERATOR_TOKEN in prepaid.env to the output of "openssl rand -hex 32"');

  return {
    sip: createSip(),
    fetch: createWeb(context, token).fetch,
    alarm: meter,
    ended: settle,
    resumed(session) {
      for (const leg of session.dialogs.filter(isCarrierLeg)) void watch(leg);
    },
    relayHeaders: (headers) => headers.filter(([name]) => relayedHeader.test(name)),
    // After a transfer, the carrier would go on with a call that this module does not bill.
    intercept(request) {
      if (request.method === 'REFER') request.respond({ status: 403 });
    },
    // The call of a phone that has vanished costs money until three probes have failed.
    probeIntervalMs: 25_000,
  };
};
