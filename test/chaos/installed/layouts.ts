import type { FaultKind } from '../faults.ts';

/** A site of three hosts and three servers, as `sailring init` sets it up. */
export interface Layout {
  /** A `sidecar` server listens on the address of its host, and a `loopback` server on 127.0.0.1. */
  readonly servers: 'remote' | 'sidecar' | 'loopback';
  readonly isFloating: boolean;
  /** Whether the peers share an address towards the servers. */
  readonly hasInnerAddress: boolean;
}

const floating = { isFloating: true, hasInnerAddress: true };
const sprayer = { isFloating: false, hasInnerAddress: false };

const table = {
  floating: { ...floating, servers: 'remote' },
  'floating-sidecar': { ...floating, servers: 'sidecar' },
  inner: { ...sprayer, hasInnerAddress: true, servers: 'remote' },
  sprayer: { ...sprayer, servers: 'remote' },
  sidecar: { ...sprayer, servers: 'sidecar' },
  loopback: { ...sprayer, servers: 'loopback' },
} satisfies Record<string, Layout>;

export type LayoutName = keyof typeof table;
export const layouts: Readonly<Record<LayoutName, Layout>> = table;
export const layoutNames = Object.keys(table) as LayoutName[];

/** Returns the faults that strike one process, host or link of a layout. */
export function faultsOf(layout: LayoutName): FaultKind[] {
  const own = layouts[layout].servers === 'remote' ? 'server-power-cut' : 'kill-both';
  return ['kill', 'pause', 'power-cut', own, 'server-crash', 'server-pause', 'cut'];
}
