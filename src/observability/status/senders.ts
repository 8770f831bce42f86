import type { Failure } from './judge-traffic.ts';
import type { Load, Reports } from './reports.ts';
import { outcomeOf, type Outcome, type Tally } from './tally.ts';
import { namesText } from './words.ts';

/** Why a peer generates an error. Other causes are shown by their name in `sip_refusals` and in the trace. */
const causes: Readonly<Record<string, string>> = {
  refused: 'it could not get a connection to the server',
  broken: 'the server closed the connection or sent an invalid response',
  timeout: 'the wait for a free connection or for the response timed out',
  limit: 'a queue or a limit on connections was full',
  unreached: "it could not reach the instance's peer",
  unavailable: 'no instance was available, or the peer was overloaded',
  'no-instance': 'no instance was available',
  'instance-silent': 'the server did not respond',
  'no-progress': 'the call made no progress after 100 Trying',
  'outgoing-unreachable': 'the carrier or phone was unreachable',
  'window-full': 'the servers were overloaded',
  overload: 'the peer was overloaded',
};

const advices = {
  server: 'Check the log of the server. "sailring trace" lists the recent requests.',
  carrier: 'Check the carrier, and your account there. "sailring trace" lists the recent calls.',
  peer: 'The servers did not send these responses. See the warnings in the log of the peer, and "sailring trace".',
} as const;

interface Sender {
  readonly kind: keyof typeof advices;
  readonly text: string;
  readonly count: number;
}

/** Completes the text of a failure with the senders of its errors, and gives the advice for the main sender. */
export function withSenders(
  failure: Failure,
  load: Load,
  reports: Reports,
): { text: string; advice: string } {
  const tally = load.tallies[failure.tally];
  const senders = sendersOf(tally, failure)
    .map((sender) => (sender.kind === 'server' ? passedOn(sender, failure, reports) : sender))
    .sort((one, other) => other.count - one.count);
  const [main] = senders;
  if (main === undefined) return { text: failure.text, advice: advices.server };
  const isOnly = senders.length === 1 && !tally.statuses.has(0);
  const parts = senders.map(({ text, count }) => `${isOnly ? '' : `${count} `}sent by ${text}`);
  return { text: `${failure.text}; ${parts.slice(0, 3).join(', ')}`, advice: advices[main.kind] };
}

function sendersOf(
  tally: Tally,
  { tally: name, outcomes }: Pick<Failure, 'tally' | 'outcomes'>,
): Sender[] {
  const kind = name === 'earlier-calls' ? 'calls' : name;
  const byCause = new Map<string, number>();
  let ofServers = tally.countOf(kind, ...outcomes) - (tally.statuses.get(0) ?? 0);
  for (const [key, count] of tally.own) {
    const [status, cause = ''] = key.split(' ');
    if (status === '0' || !outcomes.includes(outcomeOf(kind, Number(status)))) continue;
    byCause.set(cause, (byCause.get(cause) ?? 0) + count);
    ofServers -= count;
  }
  const others = Array.from(byCause, ([cause, count]): Sender => {
    const why = cause === '' ? '' : ` (${causes[cause] ?? cause})`;
    return { kind: 'peer', text: `a peer itself${why}`, count };
  });
  return ofServers > 0
    ? [{ kind: 'server', text: 'the server', count: ofServers }, ...others]
    : others;
}

/**
 * A server usually rejects a call when the carrier has rejected its outgoing call. The two calls need not share a
 * Call-ID or a status, so a carrier is named if its errors can account for most of those of the server.
 */
function passedOn(server: Sender, { tally }: Failure, reports: Reports): Sender {
  if (tally === 'sip' || tally === 'http') return server;
  const outcomes: Outcome[] = ['failed', 'rejected', 'unanswered'];
  const trunks = [...reports.trunkLoads].flatMap(([name, { tallies }]) =>
    sendersOf(tallies[tally], { tally, outcomes })
      .filter(({ kind }) => kind === 'server')
      .map(({ count }) => ({ name, count })),
  );
  const count = trunks.reduce((sum, trunk) => sum + trunk.count, 0);
  if (count * 2 <= server.count) return server;
  const names = namesText(trunks.map(({ name }) => name));
  return {
    ...server,
    kind: 'carrier',
    text: `the server, while the carrier of trunk ${names} rejected ${count} outgoing calls`,
  };
}
