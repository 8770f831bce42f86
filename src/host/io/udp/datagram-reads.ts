import { datagramLimits } from './limits.ts';

/*
 * Detects that a turn of the event loop has left datagrams in a socket. Node reads a fixed number of datagrams from a
 * socket per turn, so a socket that delivered fewer is empty. This needs no support from the operating system.
 */

let lastMark = 0;
/** The last measurement in which a socket delivered as many datagrams as one turn allows. */
let fullMark = -1;

/** The measurements of all UDP sockets of this process. */
export const datagramReads = {
  /** Begins a measurement, which must span one turn. */
  mark: (): number => ++lastMark,
  hasUnreadSince: (mark: number): boolean => fullMark >= mark,
};

/** Counts the datagrams that Node delivers from one socket during a measurement. */
export class SocketReads {
  #mark = 0;
  #count = 0;

  add(): void {
    if (this.#mark !== lastMark) this.#count = 0;
    this.#mark = lastMark;
    if (++this.#count >= datagramLimits.readsPerTurn) fullMark = lastMark;
  }

  /** Records that a batch read has emptied the socket. */
  emptied(): void {
    this.#count = 0;
  }
}
