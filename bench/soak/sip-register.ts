import { randomUUID } from 'node:crypto';
import { open, type Transport } from './sip-connection.ts';
import { serialize } from './sip-text.ts';
import { patienceMs, registrationSeconds } from './times.ts';

/** Registers a user on a socket of its own, leaves the binding to expire, and resolves with the outcome. */
export async function register(transport: Transport, port: number, user: string): Promise<string> {
  const id = randomUUID();
  const { promise: ended, resolve: end } = Promise.withResolvers<string>();
  const connection = await open[transport](port, (message) => {
    if (!message.startsWith('SIP/') || !message.includes(id)) return;
    const status = Number(message.slice(8, 11));
    if (status >= 200) end(status === 200 ? 'completed' : `${status}`);
  });
  const contact = `sip:${user}@${connection.sentBy};transport=${transport.toLowerCase()}`;
  const timer = setTimeout(end, patienceMs, 'timeout');
  connection.send(
    serialize([
      'REGISTER sip:example.com SIP/2.0',
      `Via: SIP/2.0/${transport} ${connection.sentBy};branch=z9hG4bK${id};rport`,
      'Max-Forwards: 70',
      `From: <sip:${user}@example.com>;tag=${id}`,
      `To: <sip:${user}@example.com>`,
      `Call-ID: ${id}`,
      'CSeq: 1 REGISTER',
      'Supported: path',
      `Contact: <${contact}>;expires=${registrationSeconds}`,
    ]),
  );
  const outcome = await ended;
  clearTimeout(timer);
  connection.close();
  return outcome;
}
