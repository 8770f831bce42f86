import type { Row } from './options.ts';

/** A fault of the product that the suite tolerates until it is fixed. */
interface KnownFault {
  readonly name: string;
  readonly applies: (row: Row, scenario: string) => boolean;
  readonly message: RegExp;
}

const isSprayed = ({ transport, sprayer }: Row): boolean =>
  transport === 'udp' && sprayer === 'per-packet';
const isRetransmitted = ({ attempt }: Row, scenario: string): boolean =>
  attempt === 'lost' || scenario === 'slow-message' || scenario === 'hot-key';

const knownFaults: readonly KnownFault[] = [
  {
    name: 'the 200 to a CANCEL is swallowed once the peer has acknowledged a rejection of the INVITE',
    applies: ({ attempt, transport }, scenario) =>
      (scenario === 'cancel' && attempt === 'rejected') ||
      (scenario === 'outgoing-cancel' && transport === 'udp'),
    message:
      /^CANCEL .* no final response|line of CANCEL .* 0 times|for CANCEL none|shows errors at/u,
  },
  {
    name: 'a lost response to an outgoing request over UDP is never repeated',
    applies: ({ attempt, transport }, scenario) =>
      attempt === 'lost' && transport === 'udp' && scenario.endsWith('message'),
    message:
      /^MESSAGE .* from [ps]\d got no final|^a MESSAGE got 408|line of MESSAGE .* has (end|status) /u,
  },
  {
    name: 'a call that fails over to a closed port returns to the server that rejected it, and gets no final response',
    applies: ({ attempt }, scenario) => attempt === 'rejected' && scenario === 'server-dies',
    message:
      /^INVITE .* no final response|got 408 instead|for INVITE none|in vain until the calls have|(record|line) of (INVITE 1 of )?call-/u,
  },
  {
    name: 'a retransmission that enters at another peer counts as a further request, usually an unanswered one',
    applies: (row, scenario) => isSprayed(row) && isRetransmitted(row, scenario),
    message: /^sailring_requests_total|shows errors at|calls the healthy server \S+ failing/u,
  },
  {
    name: "the peer's own 503 counts again for each retransmission, and stays in the log if a retransmission is admitted",
    applies: ({ attempt, transport }, scenario) =>
      attempt === 'lost' && transport === 'udp' && scenario === 'hot-key',
    message:
      /for INVITE 5xx at none|line of INVITE .* has (status 503|attempts 0|instance undefined)/u,
  },
  {
    name: 'a hot routing key in a named pool makes all other keys of its server hot',
    applies: ({ pool }, scenario) => pool !== 'default' && scenario === 'hot-key',
    message: /with other routing keys were rejected|^the percentage of other calls/u,
  },
  {
    name: 'overload control collapses behind a per-packet sprayer',
    applies: (row, scenario) => isSprayed(row) && scenario === 'hot-key',
    message: /with other routing keys were rejected/u,
  },
  {
    name: 'the outgoing calls of remote servers are not counted',
    applies: ({ instances }, scenario) =>
      instances === 'remote' && ['outgoing-call', 're-invite'].includes(scenario),
    message: /^the overview counts \d+ calls at s\d/u,
  },
  {
    name: 'a second worker process counts a call whose re-INVITE or retransmission it delivers, and misses its end',
    applies: (row, scenario) =>
      row.instances === 'sidecar' &&
      row.workers === '2' &&
      (scenario === 're-invite' || isSprayed(row)),
    message:
      /^the overview (still )?counts \d+ calls|still has holds|^a routing key stayed at the draining/u,
  },
];

const seen = new Set<KnownFault>();

/** Returns the violations that no known fault explains. */
export function unexplained(violations: readonly string[], row: Row, scenario: string): string[] {
  const possible = knownFaults.filter(({ applies }) => applies(row, scenario));
  return violations.filter((violation) => {
    const matching = possible.filter(({ message }) => message.test(violation));
    for (const fault of matching) seen.add(fault);
    return matching.length === 0;
  });
}

/** Returns the names of the faults that have explained no violation so far. */
export function unseenFaults(): string[] {
  return knownFaults.filter((fault) => !seen.has(fault)).map(({ name }) => name);
}
