import type { z } from 'zod';
import type { Notice } from '../../../../observability/status/notice.ts';
import { stateFolderLimits } from '../../../io/state/limits.ts';
import { PersistedFile, type PersistedFileOptions } from '../../../io/state/persisted-file.ts';

/** A shared table whose entries must outlast a restart of all peers. */
export interface SavedTable<Row> {
  all(): Row[];
  restore(saved: Row[]): void;
  onChange: (() => void) | undefined;
}

export interface TableFileOptions<Row> extends Pick<
  PersistedFileOptions,
  'folder' | 'name' | 'counters' | 'log' | 'texts'
> {
  readonly table: SavedTable<Row>;
  readonly row: z.ZodType<Row>;
  /** Nothing is written while this returns false. */
  readonly isNeeded?: () => boolean;
}

/** Keeps a shared table in a file of the data folder, as a JSON array. */
export class TableFile<Row> {
  readonly #options: TableFileOptions<Row>;
  readonly #file: PersistedFile;
  #timer: NodeJS.Timeout | undefined;
  #delayMs: number = stateFolderLimits.retryMinMs;

  constructor(options: TableFileOptions<Row>) {
    this.#options = options;
    this.#file = new PersistedFile({ ...options, counter: 'state_files', bytesMax: 2 ** 28 });
  }

  async start(): Promise<void> {
    await this.#file.withinTimeout(this.#load());
    this.#options.table.onChange = () => {
      this.#timer ??= setTimeout(() => void this.#save(), this.#delayMs);
    };
  }

  notices(): Notice[] {
    return this.#file.notices();
  }

  async stop(): Promise<void> {
    this.#options.table.onChange = undefined;
    if (this.#timer !== undefined) void this.#save();
    await this.#file.close();
  }

  async #load(): Promise<void> {
    const { table, row } = this.#options;
    const bytes = await this.#file.read();
    if (bytes === undefined) return;
    try {
      table.restore(row.array().parse(JSON.parse(bytes.toString())));
    } catch {
      await this.#file.setAside('format');
    }
  }

  async #save(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#options.isNeeded?.() === false) return;
    const all = this.#options.table.all();
    const { retryMinMs, retryMaxMs } = stateFolderLimits;
    const isSaved = await this.#file.save(Buffer.from(JSON.stringify(all)));
    // Each write covers all entries, so the delay grows with their number: by a second for every 500.
    this.#delayMs = isSaved ? retryMinMs * (1 + all.length / 500) : retryMaxMs;
  }
}
