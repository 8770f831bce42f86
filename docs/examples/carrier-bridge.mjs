/**
 * Bridges calls from a PBX to the first carrier that takes them, filters their headers, and logs one record for each call.
 * CARRIERS lists the carriers in order of preference, as `host:port` or as `NAME.trunk.invalid` for a named trunk.
 * CALLERS lists who may call out, as trunk names or IP addresses. Each call costs money, so keep this list short.
 */
const { CARRIERS = 'acme.trunk.invalid,backup.trunk.invalid', CALLERS = 'pbx' } = process.env;

/** The headers that cross the bridge. Internal headers, and any identity that the caller asserts, stay behind. */
const relayed = /^(allow|diversion|p-early-media|privacy|reason|retry-after|user-to-user)$/i;

/** Another carrier may succeed after silence or a server error, but not if the callee is busy or declines. */
const isCarrierFailure = (status) => status === 408 || (status >= 500 && status < 600);

/** @type {import('sailring').CreateApplication} */
export const createApplication = ({ log }) => {
  const write = (record) =>
    log('info', `call record ${JSON.stringify({ ...record, endedAtMs: Date.now() })}`);

  async function bridge(request) {
    const { callId, session, user: number } = request;
    const record = {
      callId,
      from: request.header('From'),
      number,
      startedAtMs: Date.now(),
      attempts: [],
    };
    for (const carrier of CARRIERS.split(',')) {
      const { status, dialog } = await request.connect({
        uri: `sip:${number}@${carrier}`,
        // A carrier needs the caller's number even if it is withheld, and one that is given by address is no trunk.
        trusted: 'callee',
        // `responseMs` skips a carrier that sends nothing at all. A carrier that responds may ring for `ringMs`.
        responseMs: 2_000,
        ringMs: 90_000,
      });
      record.attempts.push({ carrier, status });
      // The record is stored in the session, because the call may end at another instance.
      if (dialog !== undefined) return session.set(callId, { ...record, answeredAtMs: Date.now() });
      if (!isCarrierFailure(status)) break;
    }
    const { status } = record.attempts.at(-1);
    write({
      ...record,
      ...(status === 487
        ? { by: 'caller', cause: 'cancelled' }
        : { by: 'callee', cause: 'unanswered' }),
    });
  }

  return {
    // A call whose phone has vanished is billed until a probe finds that out.
    probeIntervalMs: 60_000,

    async sip(request) {
      const { method, source, user } = request;
      if (method === 'ACK') return;
      if (method !== 'INVITE') return request.respond({ status: method === 'OPTIONS' ? 200 : 405 });
      // An INVITE with a To tag belongs to a call that no longer exists, and must not get a record.
      if (request.toTag !== undefined) return request.respond({ status: 481 });
      const isAllowed = CALLERS.split(',').some(
        (name) => name === source?.trunk || name === source?.address,
      );
      if (!isAllowed) return request.respond({ status: 403 });
      if (!/^\+?\d{3,15}$/.test(user)) return request.respond({ status: 404 });
      await bridge(request);
    },

    relayHeaders: (headers) => headers.filter(([name]) => relayed.test(name)),

    ended({ isCaller, callId, session }, end) {
      // Both legs report the same end, so only the caller's leg writes the record.
      if (!isCaller) return;
      write({
        callId,
        ...session.get(callId),
        by: end.by,
        cause: end.cause,
        reason: end.header('Reason'),
      });
      session.set(callId, undefined);
    },

    // The module has no timers to restart. Having this handler lets a drain hand the sessions over.
    resumed() {},
  };
};
