import { readdirSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { join } from 'node:path';
import type { Started } from '../processes.ts';

export interface Sample {
  /** The JavaScript heap after garbage collection, without buffers and compiled code. */
  readonly heapMiB: number;
  /** Buffers vary more than the heap, because each open transaction can keep a slab of 64 KiB alive. */
  readonly buffersMiB: number;
  readonly rssMiB: number;
  readonly descriptors: number;
}

/** The growth from the second third of a run to its last third that still counts as flat. */
const growthMax: Sample = { heapMiB: 1, buffersMiB: 2, rssMiB: 10, descriptors: 10 };

const preload = (file: string): string =>
  `--import ${pathToFileURL(join(import.meta.dirname, file)).href}`;
export const probeEnvironment: Readonly<Record<string, string>> = {
  NODE_OPTIONS: [
    '--expose-gc',
    '--heapsnapshot-signal=SIGWINCH',
    // V8 would otherwise double its young generation at any time of the run, which adds up to 64 MiB of RSS.
    '--max-semi-space-size=8',
    preload('short-limits.ts'),
    preload('memory-probe.ts'),
  ].join(' '),
};

/** Samples a peer that was started with {@link probeEnvironment}. Rejects if the peer has ended. */
export async function sample(peer: Started): Promise<Sample> {
  if (!peer.hasEnded()) process.kill(peer.pid, 'SIGURG');
  const [, usedBytes, rssBytes, bufferBytes] = (await peer.line('memory ')).split(' ');
  return {
    heapMiB: (Number(usedBytes) - Number(bufferBytes)) / 2 ** 20,
    buffersMiB: Number(bufferBytes) / 2 ** 20,
    rssMiB: Number(rssBytes) / 2 ** 20,
    descriptors: readdirSync(`/proc/${peer.pid}/fd`).length,
  };
}

/**
 * Compares the medians of the second and the last third of a peer's samples. The first third is left out, because
 * caches fill and code is compiled during that time.
 */
export function judge(samples: readonly Sample[]): { isFlat: boolean; text: string } {
  const third = Math.floor(samples.length / 3);
  const rows = (['heapMiB', 'buffersMiB', 'rssMiB', 'descriptors'] as const).map((name) => {
    const values = samples.map((one) => one[name]);
    const before = median(values.slice(-2 * third, -third));
    const after = median(values.slice(-third));
    const text = `${name} ${before.toFixed(1)} -> ${after.toFixed(1)}`;
    return { isFlat: after - before <= growthMax[name], text };
  });
  return {
    isFlat: rows.every(({ isFlat }) => isFlat),
    text: rows.map(({ isFlat, text }) => (isFlat ? text : `${text} (grows)`)).join(', '),
  };
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;
}
