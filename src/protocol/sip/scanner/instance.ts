import { namedIds } from '../header-names.ts';
import { compiledBase64 } from './compiled.ts';
import * as layout from './layout.ts';

/** The running WebAssembly module, with views of its memory. */
export interface Scanner {
  readonly input: Buffer;
  readonly result: Int32Array;
  /** Scans the first `length` bytes of the input. Returns 0 if the message needs the general parser. */
  readonly scan: (length: number) => number;
}

interface Exports extends Pick<Scanner, 'scan'> {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly defineName: (kind: number, length: number, id: number) => void;
}

/** TypeScript declares this global only for browsers. */
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: Exports };
};

/** The methods and transports by their IDs in the result. */
export const methods: readonly string[] = [
  '',
  'ACK',
  'BYE',
  'CANCEL',
  'INFO',
  'INVITE',
  'MESSAGE',
  'NOTIFY',
  'OPTIONS',
  'PRACK',
  'PUBLISH',
  'REFER',
  'REGISTER',
  'SUBSCRIBE',
  'UPDATE',
];
export const transports: readonly string[] = ['', 'UDP', 'TCP', 'TLS', 'WS', 'WSS'];

const parameters = [
  'tag',
  'branch',
  'received',
  'rport',
  'lr',
  'bekey',
  'beroute',
  'besig',
] as const;

/** Starts the scanner. Returns undefined if this process cannot run it. */
export function createScanner(): Scanner | undefined {
  const exports = instantiate();
  if (exports === undefined) return undefined;
  const { memory, defineName, scan } = exports;
  const input = Buffer.from(memory.buffer, 0, layout.inputBytesMax);
  const define = (kind: number, name: string, id: number): void =>
    defineName(kind, input.write(name, 'latin1'), id);
  for (const [name, id] of namedIds) define(layout.headerNames, name, id);
  methods.forEach((name, id) => define(layout.methodNames, name, id));
  transports.forEach((name, id) => define(layout.transportNames, name, id));
  for (const name of parameters) define(layout.parameterNames, name, layout[`${name}Parameter`]);
  const result = new Int32Array(memory.buffer, layout.resultAddress, layout.resultNumbers);
  return { input, result, scan };
}

function instantiate(): Exports | undefined {
  // WebAssembly is always little-endian, whereas typed arrays use the processor's byte order.
  if (new Uint8Array(Uint16Array.of(1).buffer)[0] !== 1) return undefined;
  try {
    const module = new WebAssembly.Module(Buffer.from(compiledBase64, 'base64'));
    return new WebAssembly.Instance(module).exports;
  } catch {
    // The processor lacks SIMD instructions, Node runs with `--jitless`, or the address space is limited.
    return undefined;
  }
}
