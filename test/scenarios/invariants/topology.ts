import type { TextMessage } from '../../sim/site/text-message.ts';
import type { Evidence, Finding, Invariant } from './invariant.ts';

/**
 * The addresses and names of simulated peers, servers and engines, and the parameters that would hold them.
 * 10.0.0.100 is public, and the test's own user agents write `NAME-app` into their tags and Call-IDs.
 * A name has at most two digits, because a nonce begins with a time in base 36, such as `s45231`.
 */
const inside =
  /\b(?!10\.0\.0\.100\b)(?:10|127)\.\d+\.\d+\.\d+|(?<![\w-])(?:[ps]|rtp-)\d{1,2}(?![\w-]|\.\d-app)|\w+\.invalid|;(?:be\w*|sr|felb|fe|tr|tc|ma|b[io])=/u;

/** Returns what a message for a carrier shows of the inside. Only a media engine hides the addresses in SDP. */
export function leakIn(message: TextMessage, isAnchored = false): string | undefined {
  if (message.all('via').length > 1) return 'a second Via';
  if (message.all('record-route').length > 1) return 'a second Record-Route';
  const lines = (isAnchored ? `${message.head}\r\n${message.body}` : message.head).split('\r\n');
  return lines.find((line) => inside.test(line));
}

/** Searches everything that a gateway has received, if its trunk hides the topology. */
export function* topologyLeaks({
  plan,
  journal,
}: Pick<Evidence, 'plan' | 'journal'>): Iterable<Finding> {
  const [trunk] = (plan.config['trunks'] ?? []) as { hideTopology?: boolean }[];
  if (trunk?.hideTopology !== true) return;
  for (const exchange of journal.exchanges)
    for (const { party, message } of [...exchange.copies, ...exchange.responses]) {
      const leak = party.role === 'gateway' && leakIn(message, plan.engineCount > 0);
      if (leak) yield [`${party.name} got ${leak} in ${exchange.toString()}`, exchange.callId];
    }
}

export const hiddenTopology: Invariant = (evidence) =>
  Array.from(topologyLeaks(evidence), ([text]) => text);

/** No stamp that a phone or gateway gets names its instance. */
export function* opaqueStamps({ journal }: Evidence): Iterable<string> {
  for (const exchange of journal.exchanges)
    for (const { party, message } of [...exchange.copies, ...exchange.responses]) {
      const [stamp] = /;beroute=p\d+[;*]/u.exec(message.head) ?? [];
      if (stamp !== undefined && party.role !== 'server')
        yield `${party.name} got ${stamp} in ${exchange.toString()}`;
    }
}
