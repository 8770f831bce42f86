/** Names are stored as JSON, which escapes NUL and lone surrogates. A session without a name has an empty text. */
export function storedName(name: string | undefined): string {
  return name === undefined || name === '' ? '' : JSON.stringify(name);
}

export function nameIn(stored: string): string | undefined {
  return stored === '' ? undefined : (JSON.parse(stored) as string);
}

/** Returns the text with which the stored form of each name with a prefix begins. */
export function storedPrefix(prefix: string): string {
  return storedName(prefix).slice(0, -1);
}
