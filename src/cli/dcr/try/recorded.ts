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
  /**
   * The lower-case names of the only headers that the input format records. Any other header in `bytes` is a
   * placeholder for the parser. It is absent for a capture, which records the whole request.
   */
  readonly knownHeaders?: readonly string[];
}

/** Receives what a file contains. */
export interface TrafficSink {
  request(recorded: Recorded, place: Place): void;
  response(): void;
  unreadable(cause: string, place: Place, count?: number): void;
}
