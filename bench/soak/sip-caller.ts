import { randomUUID } from 'node:crypto';
import { open, type Transport } from './sip-connection.ts';
import { header, headers, sdp, serialize, uriOf } from './sip-text.ts';
import { holdMs, patienceMs } from './times.ts';

/** How a caller ends its call. With `abandoned-…` it closes its socket without another message. */
export type Ending = 'completed' | 'cancelled' | 'abandoned-ringing' | 'abandoned-answered';

interface CallPlan {
  readonly user: string;
  readonly ending: Ending;
  /** Whether the module bridges the call to a SIP server, instead of answering it. */
  readonly isBridged: boolean;
}

/** Makes one call on a socket of its own. Resolves with its ending, or with the failure that prevented that. */
export async function call(
  transport: Transport,
  port: number,
  { user, ending, isBridged }: CallPlan,
): Promise<string> {
  const id = randomUUID();
  const callee = `sip:${user}@example.com`;
  const { promise: ended, resolve: end } = Promise.withResolvers<string>();
  let isOver = false;
  const send = (method: string, branch: string, response?: string): void => {
    if (isOver) return;
    const inDialog = response?.startsWith('SIP/2.0 200') === true ? response : undefined;
    const routes = headers(inDialog ?? '', 'Record-Route').toReversed();
    connection.send(
      serialize(
        [
          `${method} ${inDialog === undefined ? callee : uriOf(header(inDialog, 'Contact'))} SIP/2.0`,
          `Via: SIP/2.0/${transport} ${connection.sentBy};branch=z9hG4bK${branch}${id};rport`,
          'Max-Forwards: 70',
          ...routes.map((route) => `Route: ${route}`),
          `From: <sip:caller@example.com>;tag=${id}`,
          `To: ${response === undefined ? `<${callee}>` : header(response, 'To')}`,
          `Call-ID: ${id}`,
          `CSeq: ${method === 'BYE' ? 2 : 1} ${method}`,
          `Contact: <sip:caller@${connection.sentBy};transport=${transport.toLowerCase()}>`,
          ...(isBridged ? ['Subject: bridge'] : []),
        ],
        method === 'INVITE' ? sdp : '',
      ),
    );
  };
  const inviteResponse = (status: number, response: string): void => {
    if (status === 180 && ending === 'cancelled') send('CANCEL', 'invite');
    if (status === 180 && ending === 'abandoned-ringing') end(ending);
    if (status < 200) return;
    send('ACK', status === 200 ? 'ack' : 'invite', response);
    if (status !== 200) end(status === 487 ? 'cancelled' : `INVITE ${status}`);
    else if (ending === 'abandoned-answered') setTimeout(end, holdMs, ending);
    else setTimeout(send, holdMs, 'BYE', 'bye', response);
  };
  const connection = await open[transport](port, (message) => {
    // A UDP port can still receive the retransmissions for an earlier caller.
    if (!message.startsWith('SIP/') || !message.includes(id)) return;
    const status = Number(message.slice(8, 11));
    const cseq = header(message, 'CSeq');
    if (cseq === '1 INVITE') inviteResponse(status, message);
    else if (cseq === '2 BYE') end(status === 200 ? 'completed' : `BYE ${status}`);
  });
  const timer = setTimeout(end, patienceMs, 'timeout');
  send('INVITE', 'invite');
  const outcome = await ended;
  isOver = true;
  clearTimeout(timer);
  connection.close();
  return outcome;
}
