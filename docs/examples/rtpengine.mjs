/**
 * Bridges calls from a public network to a PBX in a private one, and relays their media through rtpengine:
 *
 *   rtpengine --interface=public/203.0.113.1 --interface=private/192.0.2.1 --listen-ng=192.0.2.1:2223
 *
 * PBX is the SIP address (host:port) of the PBX, and RTPENGINE the address of rtpengine's ng control protocol. All peers
 * use the same rtpengine. The module keeps no state, so any peer can continue a call after a failover.
 * The module has no login, so the PBX must authenticate each caller, and not trust the address of a peer.
 */
import { randomUUID } from 'node:crypto';
import { createSocket } from 'node:dgram';

const { PBX = '127.0.0.1:5091', RTPENGINE = '127.0.0.1:2223' } = process.env;

/** Encodes strings, arrays and objects in bencode, the format of the ng protocol. */
function bencode(value) {
  if (typeof value === 'string') return `${Buffer.byteLength(value)}:${value}`;
  if (Array.isArray(value)) return `l${value.map(bencode).join('')}e`;
  const entries = Object.entries(value).filter(([, each]) => each !== undefined);
  return `d${entries.flat().map(bencode).join('')}e`;
}

/** Returns the string that a bencoded reply has under `name`. */
function stringIn(reply, name) {
  const found = new RegExp(`${name.length}:${name}(\\d+):`).exec(reply.toString('latin1'));
  if (found === null) return undefined;
  const start = found.index + found[0].length;
  return reply.toString('utf8', start, start + Number(found[1]));
}

/** Sends a command every 500 ms until rtpengine replies. The cookie lets rtpengine recognise a retransmission. */
async function rtpengine(command) {
  const { hostname, port } = new URL(`udp://${RTPENGINE}`);
  const packet = `${randomUUID()} ${bencode(command)}`;
  const { promise, resolve, reject } = Promise.withResolvers();
  const socket = createSocket('udp4').on('message', resolve).on('error', reject);
  let attempts = 0;
  const send = () => {
    if (++attempts > 8) reject(new Error(`rtpengine at ${RTPENGINE} does not reply`));
    else socket.send(packet, Number(port), hostname);
  };
  const timer = setInterval(send, 500);
  send();
  const reply = await promise.finally(() => {
    clearInterval(timer);
    socket.close();
  });
  const error = stringIn(reply, 'error-reason');
  if (error !== undefined) throw new Error(`rtpengine rejected the ${command.command}: ${error}`);
  return reply;
}

const release = (callId) => rtpengine({ command: 'delete', 'call-id': callId });

/** @type {import('sailring').CreateApplication} */
export const createApplication = () => ({
  async sip(request) {
    if (request.method === 'ACK') return;
    if (request.method !== 'INVITE')
      return request.respond({ status: 405, headers: [['Allow', 'INVITE']] });
    const user = encodeURIComponent(request.user).replaceAll('%2B', '+');
    // The PBX may assert an identity and see a withheld one. A caller may do so only if it is a trunk.
    const { dialog } = await request.connect({ uri: `sip:${user}@${PBX}`, trusted: 'callee' });
    if (dialog === undefined) await release(request.callId);
  },

  async relaySdp(sdp, { type, from, callId, calleeId }) {
    // In both commands, from-tag names the party that made the offer.
    const isCallersOffer = (from === 'caller') === (type === 'offer');
    const reply = await rtpengine({
      command: type,
      sdp,
      'call-id': callId,
      'from-tag': isCallersOffer ? 'caller' : calleeId,
      'to-tag': isCallersOffer ? calleeId : 'caller',
      direction: from === 'caller' ? ['public', 'private'] : ['private', 'public'],
      replace: ['origin', 'session-connection'],
      ICE: 'remove',
    });
    return stringIn(reply, 'sdp');
  },

  async ended(dialog) {
    if (dialog.isCaller) await release(dialog.callId);
  },

  // The module has no timers to restart. Having this handler lets a drain hand the sessions over.
  resumed() {},
});
