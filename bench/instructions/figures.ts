/** The figures of the instruction count: which exist, how they are read from callgrind, and how they are printed. */
import { table } from '../report.ts';
import { grpcLoad } from './grpc-load.ts';
import { httpLoad, sipLoad, type Load } from './loads.ts';
import type { LockstepCluster } from './lockstep.ts';
import {
  bridgeLoad,
  fetchLoad,
  honoWriteLoad,
  moduleCallLoad,
  moduleWriteLoad,
  registerLoad,
  uploadLoad,
} from './module-loads.ts';

export interface Figure {
  readonly name: string;
  /** What the instructions are divided by. */
  readonly unit: string;
  readonly load: (cluster: LockstepCluster) => Load | Promise<Load>;
}

export interface Count {
  readonly figure: Figure;
  readonly messages: number;
  /** The instructions of each peer, the ingress peer first. */
  readonly instructions: readonly number[];
}

const figures: readonly Figure[] = [
  { name: 'sip-local', unit: 'packet', load: (cluster) => sipLoad(cluster, 'local') },
  { name: 'sip-remote', unit: 'packet', load: (cluster) => sipLoad(cluster, 'remote') },
  { name: 'sip-script', unit: 'packet', load: (cluster) => sipLoad(cluster, 'script') },
  { name: 'sip-relayed', unit: 'packet', load: (cluster) => sipLoad(cluster, 'relayed') },
  { name: 'http-local', unit: 'request', load: (cluster) => httpLoad(cluster, 'local') },
  { name: 'http-relayed', unit: 'request', load: (cluster) => httpLoad(cluster, 'relayed') },
  { name: 'grpc-call', unit: 'call', load: grpcLoad },
  { name: 'module-call', unit: 'call', load: moduleCallLoad },
  { name: 'module-write', unit: 'request', load: moduleWriteLoad },
  { name: 'hono-write', unit: 'request', load: honoWriteLoad },
  { name: 'context-fetch', unit: 'fetch', load: fetchLoad },
  { name: 'module-upload', unit: 'upload', load: uploadLoad },
  { name: 'module-register', unit: 'registration', load: registerLoad },
  { name: 'module-bridge', unit: 'call', load: bridgeLoad },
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

export function instructionsTable(counts: readonly Count[]): string {
  const rows = counts.map(({ figure, messages, instructions }) => {
    const perMessage = (total: number): string =>
      Math.round(total / messages).toLocaleString('en-GB');
    return [
      figure.name,
      perMessage(instructions.reduce((sum, total) => sum + total, 0)),
      figure.unit,
      instructions.length > 1 ? instructions.map(perMessage).join(' + ') : '',
      messages.toLocaleString('en-GB'),
    ];
  });
  return table(['figure', 'instructions', 'per', 'ingress + other peers', 'messages'], rows);
}
