import type { Dialog, EmbeddedSipRequest } from '../../index.ts';
import type { Signalling } from '../engine/messages.ts';
import { canonicalAddress } from './sdp.ts';

/** The names of the library's values in a dialog. */
export const valueNames = { call: 'audio', steps: 'audio steps', isMuted: 'audio muted' } as const;

/** The number of Via headers whose `received` address counts. */
const reportedMax = 4;

/** What another instance needs to go on with a call. A dialog has this value as long as the library has its audio. */
export interface StoredCall {
  readonly data?: unknown;
  readonly signalling?: Signalling;
  /** Set for the person of a warm transfer. That call has no dialogue of its own. */
  readonly isConsulted?: true;
}

export function storedCallOf(dialog: Dialog): StoredCall | undefined {
  return dialog.get<StoredCall>(valueNames.call);
}

/** A caller may write any address into a Via, but only says thereby who may speak in its own call. */
export function signallingOf(request: EmbeddedSipRequest): Signalling {
  const { source } = request;
  const received = request
    .headers('Via')
    .join()
    .matchAll(/;\s*received=\[?([\d.:a-f]+)/giu);
  return {
    addresses: source === undefined ? [] : [canonicalAddress(source.address)],
    reported: [...new Set(Array.from(received, ([, address]) => canonicalAddress(address!)))].slice(
      -reportedMax,
    ),
    isTrusted: source === undefined || source.trunk !== undefined,
  };
}

export function signallingOfCallee(uri: string): Signalling {
  return {
    addresses: [],
    reported: [],
    isTrusted: /^sips?:[^@]*@[^@;?]+\.trunk\.invalid(?:$|[;?])/iu.test(uri),
  };
}

/** Adds the address of the dialog's flow. */
export function presentSignalling(dialog: Dialog): Signalling {
  const {
    addresses = [],
    reported = [],
    isTrusted = false,
  } = storedCallOf(dialog)?.signalling ?? {};
  const flow = dialog.remoteAddress === undefined ? [] : [canonicalAddress(dialog.remoteAddress)];
  return { addresses: [...addresses, ...flow], reported, isTrusted };
}
