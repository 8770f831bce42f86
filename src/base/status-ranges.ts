/** HTTP statuses as an operator writes them: `200`, `"200-399"`, `"2xx"`, several with commas, or a list of these. */
export type StatusRanges = number | string | readonly (number | string)[];

/** Returns the inclusive bounds of each range. Both bounds of a range that cannot be read are NaN. */
export function parseStatusRanges(ranges: StatusRanges): (readonly [from: number, to: number])[] {
  return String(ranges)
    .split(',')
    .map((range) => {
      const [, hundreds, from, to = from] =
        /^(?:(\d)xx|(\d{3})(?: ?- ?(\d{3}))?)$/iu.exec(range.trim()) ?? [];
      if (hundreds === undefined) return [Number(from), Number(to)];
      return [Number(`${hundreds}00`), Number(`${hundreds}99`)];
    });
}
