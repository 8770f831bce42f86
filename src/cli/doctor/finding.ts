/** The result of one check. `skipped` means that this host cannot decide it, which is no sign of a problem. */
export interface Finding {
  readonly result: 'ok' | 'skipped' | 'warning' | 'failed';
  /** What was checked, such as `floating udp 192.0.2.10:5060`. */
  readonly check: string;
  readonly text: string;
  readonly remedy?: string;
}

export function finding(
  result: Finding['result'],
  check: string,
  text: string,
  remedy?: string,
): Finding {
  return { result, check, text, ...(remedy === undefined ? {} : { remedy }) };
}
