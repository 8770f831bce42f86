/**
 * Maps each counter's name to its definition. The first line of a definition is the help text, and the following lines
 * list the values of the counter's `reason` label.
 *
 * Every label value is exported with a count of 0 from the start. Otherwise a series would first appear with a count of
 * 1, and Prometheus would miss that increment.
 */
export type CounterTexts = Readonly<Record<string, string>>;
