import type { Row } from './options.ts';

/** A fault of the product that the suite tolerates until it is fixed. */
interface KnownFault {
  readonly name: string;
  readonly applies: (row: Row, scenario: string) => boolean;
  readonly message: RegExp;
}

const isSprayed = ({ transport, sprayer }: Row): boolean =>
  transport === 'udp' && sprayer === 'per-packet';
const withDelays = ['slow-message', 'burst', 'trunk-burst', 'hot-key'];
const withPauses = ['frozen-server', 'frozen-home', 'stalled-pool', 'long-pause', 'engine-pauses'];
const isRetransmitted = ({ attempt }: Row, scenario: string): boolean =>
  attempt === 'lost' || [...withDelays, ...withPauses].includes(scenario);

const knownFaults: readonly KnownFault[] = [
  {
    name: 'a retransmission that enters at another peer counts as a further request, usually an unanswered one',
    applies: (row, scenario) => isSprayed(row) && isRetransmitted(row, scenario),
    message: /^sailring_requests_total|shows errors at|calls the healthy server \S+ failing/u,
  },
];

/** The rows with a rare race, which the covering rows of a scenario may miss. */
export const rareRows: Readonly<Record<string, readonly string[]>> = {
  'server-dies': ['sprayer=per-packet,attempt=lost'],
};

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
