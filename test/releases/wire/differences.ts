/**
 * The intended differences between what today's code and the newest release put on the wire with an unchanged file. Each
 * pattern matches lines that `wire.test.ts` would report, and should match no more than its reason explains:
 *
 *     [/^new X-Example in server gets INVITE /u, 'Servers need this header to …'],
 *
 * When the next release is recorded, the entries match nothing and fail the test. Check then that `CHANGELOG.md` states
 * each of them, and empty the list.
 */
export const differences: readonly (readonly [lines: RegExp, reason: string])[] = [];
