/** Limits of Data Centric Rules. */
export const dcrLimits = {
  /** Largest rule file. */
  fileBytesMax: 1_048_576,
  /** The maximum nesting depth of elements, including the root. */
  depthMax: 64,
  /** The maximum number of entity and character references in one file. */
  referencesMax: 10_000,
  /** The maximum number of errors reported for one file. A final message counts the rest. */
  errorsMax: 200,
  /** The work after which the search for one kind of likely mistake ends. It is enough for about 200 expressions. */
  warningStepsMax: 100_000,
  /** Longest regular expression. */
  patternCharactersMax: 4_096,
  /** The maximum length of the `with` text of a `replace` element. */
  replacementCharactersMax: 100,
  /** The maximum number of instructions in one compiled regular expression. */
  patternProgramMax: 20_000,
  /** The maximum number of elements read from a comma list of name-addrs. */
  listElementsMax: 32,
  /** Passes over a routing key to normalize it. Each pass decodes one layer of nested percent-escapes. */
  keyNormalizationPassesMax: 4,
  /** Largest file of `rules.prefixes`. */
  prefixFileBytesMax: 33_554_432,
  /** The maximum number of prefixes in that file. */
  prefixesMax: 500_000,
  /** The most warnings about the cells of that file, and the most about its national numbers. */
  prefixWarningsMax: 20,
  /** The most prefixes of that file that are looked up in a numbering plan, which is slow. */
  prefixLookupsMax: 2_000,
  /** A number without `+` that has fewer digits is an extension or a service number, to which no prefix applies. */
  numberDigitsMin: 7,
} as const;
