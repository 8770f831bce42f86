import { z } from 'zod';
import type { Notice } from '../../../../observability/status/notice.ts';
import type { Logins } from '../logins.ts';
import { stateFolderLimits } from '../../../io/state/limits.ts';
import { PersistedFile, type PersistedFileOptions } from '../../../io/state/persisted-file.ts';

export interface LoginFileOptions extends Pick<
  PersistedFileOptions,
  'folder' | 'counters' | 'log'
> {
  readonly logins: Pick<Logins, 'all' | 'restore' | 'onChange'>;
  /** Whether automatic bans are on. Otherwise nothing is written. */
  readonly isNeeded: () => boolean;
}

const savedLogins = z.array(z.tuple([z.string(), z.array(z.tuple([z.string(), z.number()]))]));

/** Persists the logins that bans spare, because an office would be an unknown source after a restart of all peers. */
export class LoginFile {
  readonly #options: LoginFileOptions;
  readonly #file: PersistedFile;
  #timer: NodeJS.Timeout | undefined;
  #delayMs: number = stateFolderLimits.retryMinMs;

  constructor(options: LoginFileOptions) {
    this.#options = options;
    this.#file = new PersistedFile({
      ...{ ...options, name: 'logins', counter: 'state_files', bytesMax: 2 ** 28 },
      texts: {
        setAside:
          'the login file in dataDir is damaged and was renamed; phones must log in again before bans spare them',
        unwritten: 'the logins were not written; trying again',
      },
    });
  }

  async start(): Promise<void> {
    await this.#file.withinTimeout(this.#load());
    this.#options.logins.onChange = () => {
      this.#timer ??= setTimeout(() => void this.#save(), this.#delayMs);
    };
  }

  notices(): Notice[] {
    return this.#file.notices();
  }

  async stop(): Promise<void> {
    this.#options.logins.onChange = undefined;
    if (this.#timer !== undefined) void this.#save();
    await this.#file.close();
  }

  async #load(): Promise<void> {
    const bytes = await this.#file.read();
    if (bytes === undefined) return;
    try {
      this.#options.logins.restore(savedLogins.parse(JSON.parse(bytes.toString())));
    } catch {
      await this.#file.setAside('format');
    }
  }

  async #save(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (!this.#options.isNeeded()) return;
    const all = this.#options.logins.all();
    const { retryMinMs, retryMaxMs } = stateFolderLimits;
    const isSaved = await this.#file.save(Buffer.from(JSON.stringify(all)));
    // Each write covers all logins, so the delay grows with their number: by a second for every 500.
    this.#delayMs = isSaved ? retryMinMs * (1 + all.length / 500) : retryMaxMs;
  }
}
