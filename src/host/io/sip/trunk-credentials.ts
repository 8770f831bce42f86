import type { TrunkTlsConfig } from '../../config/sections/trunks.ts';
import type { TlsCredentials } from '../accept/index.ts';
import type { TransportContext } from './transport-context.ts';

interface Entry {
  readonly trunk: string;
  /** The trunk's `tls` settings as JSON, to notice that a reload has changed them. */
  readonly settings: string;
  readonly credentials: TlsCredentials;
  /** Resolves with whether the first reading of the files succeeded in time. */
  readonly firstRead: Promise<boolean>;
  isLoaded: boolean;
}

/** The CAs and client certificates of trunks. Files are read on first use, and again whenever they change. */
export class TrunkCredentials {
  readonly #context: TransportContext;
  readonly #entries = new Map<string, Entry>();
  readonly #lastSettings = new Map<string, TrunkTlsConfig | undefined>();
  /** The last logged error of each trunk. */
  readonly #faults = new Map<string, string>();

  constructor(context: TransportContext) {
    this.#context = context;
  }

  /** Returns a trunk's `tls` settings, if it has any. A removed trunk keeps them for the CANCELs and BYEs of its calls. */
  settingsOf(trunk: string | undefined): TrunkTlsConfig | undefined {
    if (trunk === undefined) return undefined;
    const configured = this.#configured(trunk);
    if (configured !== undefined) this.#lastSettings.set(trunk, configured.tls);
    return this.#lastSettings.get(trunk);
  }

  /**
   * Returns a trunk's credentials or, while its files are being read, a promise of whether they are usable.
   * @param listener the flow name and credentials of the listener, which supply the files that the trunk does not set
   */
  get(
    trunk: string,
    tls: TrunkTlsConfig,
    listener: { readonly flow: string; readonly credentials: TlsCredentials },
  ): TlsCredentials | Promise<boolean> {
    const settings = JSON.stringify(tls);
    const key = `${listener.flow} ${trunk} ${settings}`;
    let entry = this.#entries.get(key);
    if (entry === undefined) {
      const credentials = listener.credentials.overriddenBy(tls);
      const firstRead = this.#readFirst(key, trunk, credentials);
      entry = { trunk, settings, credentials, firstRead, isLoaded: false };
      this.#entries.set(key, entry);
    }
    return entry.isLoaded ? entry.credentials : entry.firstRead;
  }

  /** Reloads changed files, and forgets the settings that the configuration no longer has. Never rejects. */
  async reload(): Promise<void> {
    for (const [key, { trunk, settings, credentials, isLoaded }] of [...this.#entries]) {
      if (JSON.stringify(this.#configured(trunk)?.tls) !== settings) this.#entries.delete(key);
      else if (isLoaded && (await this.#refresh(trunk, credentials)) === 'changed') {
        this.#context.counters.count('sip_certificates', 'reloaded');
        this.#context.log.info({ trunk }, 'TLS certificates were reloaded');
      }
    }
  }

  #configured(trunk: string): { readonly tls?: TrunkTlsConfig } | undefined {
    return this.#context.trunks?.().find(({ name }) => name === trunk);
  }

  #readFirst(key: string, trunk: string, credentials: TlsCredentials): Promise<boolean> {
    return new Promise((resolve) => {
      // Requests must not queue up behind a disk that does not respond.
      const timer = setTimeout(resolve, this.#context.limits.connectTimeoutMs, false).unref();
      void this.#refresh(trunk, credentials).then((outcome) => {
        clearTimeout(timer);
        const entry = this.#entries.get(key);
        if (outcome === 'unusable') this.#entries.delete(key);
        else if (entry?.credentials === credentials) entry.isLoaded = true;
        resolve(outcome !== 'unusable');
      });
    });
  }

  async #refresh(
    trunk: string,
    credentials: TlsCredentials,
  ): Promise<'changed' | 'unchanged' | 'unusable'> {
    try {
      const { isNew, fault } = await credentials.refresh();
      if (fault === undefined) this.#faults.delete(trunk);
      else this.#report(trunk, `${fault.message}; ${fault.remedy}`);
      return isNew ? 'changed' : 'unchanged';
    } catch (error) {
      this.#report(trunk, error instanceof Error ? error.message : String(error));
      return 'unusable';
    }
  }

  #report(trunk: string, fault: string): void {
    this.#context.counters.count('sip_certificates', 'broken');
    if (this.#faults.get(trunk) === fault) return;
    this.#faults.set(trunk, fault);
    this.#context.log.warn(
      { trunk, fault },
      'TLS files of a trunk are unusable; connections use their previous content, or fail if there is none',
    );
  }
}
