/** The figures of the instruction count: which exist, how they are read from callgrind, and how they are printed. */
import { table } from '../report.ts';

/** A second peer relays every message to the owner of its routing key, or shares the calls of the remote servers. */
export type ProxyLayout = 'local' | 'relayed' | 'remote';

export interface Figure {
  readonly name: string;
  readonly protocol: 'sip' | 'http';
  readonly layout: ProxyLayout | 'embedded';
}

export interface Count {
  readonly figure: Figure;
  readonly messages: number;
  /** The instructions of each peer, the ingress peer first. */
  readonly instructions: readonly number[];
}

const figures: readonly Figure[] = [
  { name: 'sip-local', protocol: 'sip', layout: 'local' },
  { name: 'sip-remote', protocol: 'sip', layout: 'remote' },
  { name: 'sip-relayed', protocol: 'sip', layout: 'relayed' },
  { name: 'http-local', protocol: 'http', layout: 'local' },
  { name: 'http-relayed', protocol: 'http', layout: 'relayed' },
  { name: 'module-call', protocol: 'sip', layout: 'embedded' },
  { name: 'module-write', protocol: 'http', layout: 'embedded' },
];

/** Returns the figures whose names contain one of the texts, or all figures if there is no text. */
export function selectFigures(only: readonly string[]): readonly Figure[] {
  const unknown = only.find((text) => !figures.some(({ name }) => name.includes(text)));
  if (unknown !== undefined) {
    const names = figures.map(({ name }) => name).join(', ');
    throw new Error(`--only "${unknown}" matches no figure; choose from ${names}`);
  }
  return figures.filter(
    ({ name }) => only.length === 0 || only.some((text) => name.includes(text)),
  );
}

/** Reads the total from a callgrind profile. */
export function instructionsIn(profile: string): number {
  const total = Number(/^totals: (\d+)\n/m.exec(profile)?.[1]);
  if (!(total > 0))
    throw new Error('the callgrind profile has no total; check that the disk is not full');
  return total;
}

function unitOf({ protocol, layout }: Figure): string {
  if (protocol === 'http') return 'request';
  return layout === 'embedded' ? 'call' : 'packet';
}

export function instructionsTable(counts: readonly Count[]): string {
  const rows = counts.map(({ figure, messages, instructions }) => {
    const perMessage = (total: number): string =>
      Math.round(total / messages).toLocaleString('en-GB');
    return [
      figure.name,
      perMessage(instructions.reduce((sum, total) => sum + total, 0)),
      unitOf(figure),
      instructions.length > 1 ? instructions.map(perMessage).join(' + ') : '',
      messages.toLocaleString('en-GB'),
    ];
  });
  return table(['figure', 'instructions', 'per', 'ingress + other peers', 'messages'], rows);
}
