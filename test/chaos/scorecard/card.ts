/* The scorecard has one cell for each layout, fault and kind of traffic. This file defines the cells and their text form. */

export const traffics = [
  'free-key',
  'used-key',
  'emergency',
  'second-site',
  'ringing',
  'answered',
  'server-bye',
  'register',
  'web',
] as const;
export type Traffic = (typeof traffics)[number];

export interface Cell {
  /** The number of attempts that failed. */
  readonly lostCount: number;
  /** The number of attempts that went on without their conference or web session, or at the carrier's second site. */
  readonly movedCount: number;
  /** The longest time until an attempt succeeded or failed. It is Infinity if a party never learned the result. */
  readonly waitSeconds: number;
}

export type Cells = Readonly<Record<Traffic, Cell>>;
/** The cells by the name of their case, such as `floating kill lasting`. */
export type Card = ReadonlyMap<string, Cells>;

/** A change of a few milliseconds can round a wait to the next second. */
const toleranceSeconds = 1;

export function isWorse(cell: Cell, than: Cell): boolean {
  return (
    cell.lostCount > than.lostCount ||
    cell.lostCount + cell.movedCount > than.lostCount + than.movedCount ||
    cell.waitSeconds > than.waitSeconds + toleranceSeconds
  );
}

export function formatCell({ lostCount, movedCount, waitSeconds }: Cell): string {
  return `${lostCount}/${movedCount}/${waitSeconds === Infinity ? 'never' : waitSeconds}`;
}

export function formatCard(card: Card): string {
  const lineOf = (name: string, texts: readonly string[]): string =>
    `${name.padEnd(42)}${texts
      .map((text) => text.padEnd(13))
      .join('')
      .trimEnd()}\n`;
  const lines = [...card].map(([name, cells]) =>
    lineOf(
      name,
      traffics.map((it) => formatCell(cells[it])),
    ),
  );
  return lineOf('# lost/moved/longest wait in seconds', traffics) + lines.join('');
}

export function parseCard(text: string): Card {
  const lines = text
    .trimEnd()
    .split('\n')
    .filter((line) => !line.startsWith('#'));
  return new Map(
    lines.map((line) => {
      const [name, ...texts] = line.split(/ {2,}/u);
      return [
        name!,
        Object.fromEntries(traffics.map((it, at) => [it, parseCell(texts[at]!)])) as Cells,
      ];
    }),
  );
}

export function parseCell(text: string): Cell {
  const [lost, moved, wait] = text.replace('never', 'Infinity').split('/').map(Number);
  return { lostCount: lost!, movedCount: moved!, waitSeconds: wait! };
}
