/** The standard streams of a command, which tests replace. */
export interface CliOutput {
  /** Writes to standard output without adding a line end. */
  out(text: string): void;
  /** Writes to standard error. */
  err(text: string): void;
  /** Returns false once the reader of standard output has closed it. */
  readonly isRead?: () => boolean;
  /** Clears the terminal. */
  readonly clear?: () => void;
  /** Reads standard input to its end. */
  readStdin(): Promise<Buffer>;
  /** Reads standard input in chunks, without a size limit. */
  readonly streamStdin?: (() => AsyncIterable<Buffer>) | undefined;
  /** Replaces the progress line, which an empty text erases. It is undefined unless standard error is a terminal. */
  readonly progress?: ((text: string) => void) | undefined;
  /** Ends the process shortly after a command that has run a user's code, even if that has left a connection open. */
  readonly exitSoon?: (() => void) | undefined;
}

/** Reports a command's exit code. */
export type Done = (exitCode: number) => void;

/** Prints an error as one line on standard error. The message should name the problem and the remedy. */
export function printError(out: CliOutput, message: string): void {
  out.err(`sailring: error: ${message.replaceAll(/\s+/gu, ' ').trim()}\n`);
}

/** All control characters except the tab and the line ends LF and CRLF, and those that end or reorder a line. */
const unprintable = /\r(?!\n)|[^\P{Cc}\t\n\r]|[\p{Bidi_Control}\u2028\u2029]/gu;

/**
 * Wraps an output so that it escapes control characters. Routing keys, header values and file contents come from other
 * people, and a terminal would execute the escape sequences in them.
 */
export function printable(output: CliOutput): CliOutput {
  return {
    out: (text) => output.out(escaped(text)),
    err: (text) => output.err(escaped(text)),
    isRead: () => output.isRead?.() ?? true,
    clear: () => output.out('\u001b[H\u001b[2J'),
    readStdin: () => output.readStdin(),
    streamStdin: output.streamStdin,
    exitSoon: output.exitSoon,
    progress: output.progress && ((text) => output.progress?.(escaped(text))),
  };
}

function escaped(text: string): string {
  return text.replaceAll(unprintable, (character) => {
    const code = character.charCodeAt(0);
    const hex = code.toString(16).padStart(2, '0');
    // Write the characters from DEL upwards as `\uXXXX`, which is valid in JSON. They can occur in JSON output,
    // because JSON.stringify does not escape them.
    return code < 0x20 ? `\\x${hex}` : `\\u${hex.padStart(4, '0')}`;
  });
}
