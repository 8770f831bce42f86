/**
 * Rings the callee's phone for 20 seconds, then forwards the call to a mailbox. Mailbox calls end after three minutes.
 * PHONES and BOXES are the SIP addresses (host:port) of the phones and the mailboxes. Any caller chooses the user
 * there, so neither may pass calls on to a carrier.
 */
const { PHONES = '127.0.0.1:5091', BOXES = '127.0.0.1:5092' } = process.env;
const lastsMs = 180_000;

/** Escapes the user part of a SIP URI. Unlike `encodeURIComponent`, it keeps the `+` of a phone number. */
const escapeUser = (user) => encodeURI(user).replace(/[#:@]/g, encodeURIComponent);

/** @type {import('sailring').CreateApplication} */
export const createApplication = () => ({
  async sip(request) {
    const { method, session } = request;
    if (method === 'ACK') return;
    if (method !== 'INVITE')
      return request.respond({ status: 405, headers: [['Allow', 'INVITE']] });
    const user = escapeUser(request.user);
    const phone = await request.connect({ uri: `sip:${user}@${PHONES}`, ringMs: 20_000 });
    if (phone.dialog !== undefined || phone.status === 487) return;
    const box = await request.connect({ uri: `sip:${user}@${BOXES}` });
    if (box.dialog !== undefined) session.setAlarm(box.dialog.id, Date.now() + lastsMs);
  },
  // A transfer would make the callee's phone call any number that the caller names.
  intercept(request) {
    if (request.method === 'REFER' && request.dialog.isCaller) request.respond({ status: 403 });
  },
  alarm: (session, name) => session.dialogs.find(({ id }) => id === name)?.end(),
  // Having this handler lets a drain hand the sessions over, even before the first alarm is set.
  resumed() {},
});
