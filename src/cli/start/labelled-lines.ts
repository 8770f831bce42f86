const newline = 0x0a;

/** Matches a frame of a stack trace, which Node may have coloured. */
const stackFrame = /^(?:\u001b\[\d+m)?\s+at /u;

/**
 * Returns a function that puts a label in front of each line of a stream. The frames of a stack trace get none, so that
 * the trace keeps its usual form.
 */
export function labelledLines(label: string): (chunk: Buffer) => Buffer {
  const prefix = Buffer.from(`${label}: `);
  let isLineStart = true;
  return (chunk) => {
    const parts: Buffer[] = [];
    for (let start = 0; start < chunk.length;) {
      const line = chunk.subarray(start, chunk.indexOf(newline, start) + 1 || chunk.length);
      if (isLineStart && !stackFrame.test(line.toString('latin1', 0, 32))) parts.push(prefix);
      parts.push(line);
      isLineStart = line.at(-1) === newline;
      start += line.length;
    }
    return Buffer.concat(parts);
  };
}
