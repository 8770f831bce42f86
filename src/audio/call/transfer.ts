import type { CallAnswer, Dialog, OutgoingCall } from '../../index.ts';
import type { AudioCall, TransferOptions } from '../interface.ts';
import { tone } from '../sound/tone.ts';
import { AudioEndedError, firstOf, unlessAborted } from './abort.ts';
import type { Channel } from './channel.ts';
import type { Player } from './player.ts';
import { outsideCourse } from './steps.ts';
import { valueNames } from './stored-call.ts';

/** Places a call without a dialogue, and resolves once it has audio. It has no `person` if it has failed. */
export type Consult = (
  call: OutgoingCall,
) => Promise<Pick<CallAnswer, 'status'> & { readonly person?: AudioCall }>;

const declined = 603;

/** Bridges a call to a person while it hears music, and resolves with 200 or with the status of the failure. */
export async function transfer(
  { channel, player }: { readonly channel: Channel; readonly player: Player },
  dialog: Dialog,
  consult: Consult,
  { music = tone(425, 1_000, 4_000), introduce, ...call }: TransferOptions,
): Promise<number> {
  const over = new AbortController();
  const playing = player.play(music, { loop: true, signal: over.signal });
  // A missing file must not stop the transfer. Its error stays unhandled, so that the peer logs it.
  void playing.catch((error: unknown) => {
    if (!(error instanceof AudioEndedError)) throw error;
  });
  try {
    if (introduce === undefined) {
      const { dialog: partner, status } = await dialog.connect(call);
      return partner === undefined ? status : 200;
    }
    const signal = firstOf(call.signal, channel.signal);
    const { status, person } = await consult({ ...call, session: dialog.session, signal });
    if (person === undefined) return status;
    try {
      const isWilling = await unlessAborted(signal, isAccepted(person, introduce));
      if (isWilling !== true) return signal.aborted ? 487 : declined;
      return (await dialog.join(person.dialog, call)).status;
    } finally {
      if (person.dialog.partner === undefined) void person.dialog.end();
      else person.dialog.set(valueNames.call, undefined);
    }
  } finally {
    over.abort();
  }
}

async function isAccepted(
  person: AudioCall,
  introduce: NonNullable<TransferOptions['introduce']>,
): Promise<boolean> {
  try {
    return (
      (await outsideCourse(() => introduce(person))) !== false && !person.dialog.signal.aborted
    );
  } catch (error) {
    if (error instanceof AudioEndedError) return false;
    throw error;
  }
}
