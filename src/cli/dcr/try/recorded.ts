/** A line of an input file. */
export interface Place {
  readonly file: string;
  readonly line: number;
}

/** A request in its wire format, as far as the input has recorded it. */
export interface Recorded {
  readonly protocol: 'sip' | 'http';
  readonly bytes: Buffer;
  readonly clientHost: string | undefined;
  /** The name of the listener, which only the user can state. */
  readonly listener?: string | undefined;
  /**
   * The lower-case names of the only headers that the input format records. Any other header in `bytes` is a
   * placeholder for the parser. It is absent for a capture, which records the whole request.
   */
  readonly knownHeaders?: readonly string[];
  /** Set if the input format leaves out the query string of a URL, and all but the user and host of a SIP address. */
  readonly isShortened?: true;
}

/** The kinds of message that rules do not route, as far as a reader can recognize them. */
export type Skipped = 'responses' | 'inDialog' | 'outgoing';

/** A line of a log: a request, a message that rules do not route, or a text that says why it is unreadable. */
export type Entry = Recorded | { readonly skipped: Skipped } | string;

/** Receives what a file contains. */
export interface TrafficSink {
  request(recorded: Recorded, place: Place): void;
  skip(kind: Skipped): void;
  unreadable(cause: string, place: Place, count?: number): void;
}
