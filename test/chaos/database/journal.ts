/** What a handler tells others about the list of its session. The last entry is unique, and so stands for all before it. */
export interface Report {
  /** The ID of the request. */
  readonly id: string;
  readonly key: string;
  readonly length: number;
  readonly last: string | undefined;
  /** The time at which the read began. */
  readonly fromMs: number;
}

/** An entry that a handler has appended to a list. It may have been lost since. */
export interface Write {
  /** The text of the entry, which no other write has. */
  readonly entry: string;
  readonly key: string;
  readonly atMs: number;
  /** Names the effect. Each effect may be in its list once, however often its handler runs. */
  readonly effect: string;
  readonly kind: 'request' | 'alarm' | 'charge';
  /** The Call-ID of the leg that a charge is for. */
  readonly callId?: string;
  /** The entry without which this one must not be kept. */
  readonly cause?: string | undefined;
}

/** One leg of a call, as the module has seen it. */
export interface Leg {
  readonly key: string;
  /** The ID of the call. */
  readonly id: string;
  /** The entry of the step that has accepted the leg. */
  readonly start?: string | undefined;
}

/** The record of what a module has done and what it has told others. It outlives the processes. */
export class Journal {
  readonly writes: Write[] = [];
  /** The reports that have left their instance, in the order of their arrival. */
  readonly reports: (Report & { readonly atMs: number })[] = [];
  /** The routing keys of the entries that were written together with an alarm. */
  readonly alarmSetters = new Map<string, string>();
  /** The legs by the ID of their dialog. */
  readonly legs = new Map<string, Leg>();
  /** The Call-IDs of the calls that use no value. */
  readonly freeCalls = new Set<string>();
  /** The number of reports that the module has sent from a callback. */
  callbackCount = 0;
  readonly #lines: (readonly [key: string, line: string])[] = [];
  readonly #now: () => number;

  constructor(now: () => number) {
    this.#now = now;
  }

  get nowMs(): number {
    return this.#now();
  }

  /** Records the arrival of reports, each of which is one line of JSON. */
  receive(text: string): void {
    for (const line of text.split('\n').filter(Boolean)) {
      const report = JSON.parse(line) as Report;
      this.reports.push({ ...report, atMs: this.nowMs });
      this.note(report.key, `${report.id} reports ${report.last} as number ${report.length}`);
    }
  }

  note(key: string, text: string): void {
    this.#lines.push([key, `${this.nowMs.toFixed(1).padStart(9)} ${text}`]);
  }

  /** Describes everything that happened to a routing key. */
  describe(key: string): string {
    return this.#lines.flatMap(([subject, line]) => (subject === key ? line : [])).join('\n');
  }
}
