import type { TextMessage } from '../../sim/site/text-message.ts';
import type { Journal } from '../rig/journal.ts';
import { userIn } from '../rig/numbers.ts';
import { barredPrefix, barredStatus } from '../rig/site-script.ts';
import type { Finding, Invariant } from './invariant.ts';

/**
 * Yields the requests that have reached a server although every run of the script rejects them. The script does not judge
 * a CANCEL, and that of a trunk passes if its INVITE has died with a peer.
 */
export function* servedRejections({ journal }: { journal: Journal }): Iterable<Finding> {
  for (const exchange of journal.exchanges) {
    const { message, method, sent, receivers, callId } = exchange;
    if (method === 'CANCEL' && sent?.party.role === 'gateway') continue;
    if (userIn(message, 'to').startsWith(barredPrefix) && receivers.length > 0)
      yield [`${receivers[0]!.name} got the rejected ${exchange.toString()}`, callId];
  }
}

/**
 * Yields the requests that were both rejected and served, and the transactions whose INVITE, CANCEL and ACK have different
 * Request-URIs at one party (RFC 3261 sections 9.1 and 17.1.1.3).
 */
export function* splitDecisions({ journal }: { journal: Journal }): Iterable<Finding> {
  for (const exchange of journal.exchanges) {
    if (exchange.final?.message.status === barredStatus && exchange.receivers.length > 0)
      yield [`${exchange.toString()} was both rejected and served`, exchange.callId];
    const invite = journal.sibling(exchange, 'INVITE');
    if (invite === undefined || invite.message.tag('to') !== undefined) continue;
    for (const { party, message } of exchange.copies) {
      const first = invite.copies.find(
        (it) => it.party === party && it.message.first('via') === message.first('via'),
      );
      if (first !== undefined && runInUri(first.message) !== runInUri(message))
        yield [
          `${party.name} got ${exchange.toString()} for ${message.uri}, but its INVITE for ${first.message.uri}`,
          exchange.callId,
        ];
    }
  }
}

/** Each request outside a dialog has the header of exactly one run, in all its copies and attempts. */
function* oneRun({ journal }: { journal: Journal }): Iterable<string> {
  for (const exchange of journal.exchanges) {
    const { sent, method, copies } = exchange;
    const isNew = sent !== undefined && sent.message.tag('to') === undefined;
    if (!isNew || method === 'CANCEL' || copies.length === 0) continue;
    const runs = new Set(copies.map(({ message }) => message.all('x-run').join()));
    if (runs.size > 1 || !/^\d+$/u.test([...runs][0]!))
      yield `${exchange.toString()} has the runs "${[...runs].join('" and "')}" of the script`;
  }
}

function runInUri({ uri }: TextMessage): string | undefined {
  return /(?:;run=\d+)+/u.exec(uri)?.[0];
}

export const scriptInvariants: Invariant = function* (evidence) {
  for (const [text] of [...servedRejections(evidence), ...splitDecisions(evidence)]) yield text;
  yield* oneRun(evidence);
  for (const request of evidence.journal.webRequests)
    if (!/^\d+$/u.test(request.header('X-Run') ?? ''))
      yield `${request.target} has not passed the script once`;
};
