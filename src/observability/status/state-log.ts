import { overviewLimits } from './limits.ts';
import type { RecordedEvent } from './report.ts';

export type Subject =
  | 'peer'
  | 'instance'
  | 'gateway'
  | 'media engine'
  | 'link'
  | 'rules'
  | 'override';

type Meaning = readonly [RecordedEvent['kind'], RecordedEvent['severity'], text: string];

/** The event for each state of each subject. `new` is a subject's first state, and `removed` follows its last. */
const meanings: Readonly<Record<Subject, Readonly<Record<string, Meaning>>>> = {
  peer: {
    new: ['join', 'ok', 'joined the cluster'],
    alive: ['join', 'ok', 'joined the cluster again'],
    dead: ['failure', 'critical', 'is down'],
    left: ['leave', 'ok', 'left the cluster'],
  },
  instance: {
    ready: ['recovery', 'ok', 'is up'],
    avoided: ['failure', 'warning', 'gets no new sessions'],
    gone: ['failure', 'critical', 'is down'],
    absent: ['leave', 'ok', 'is unavailable, and its pool is optional'],
    draining: ['drain', 'ok', 'is draining'],
    disabled: ['drain', 'ok', 'is disabled'],
    new: ['join', 'ok', 'was added'],
    removed: ['leave', 'ok', 'is no longer in service'],
  },
  gateway: {
    up: ['recovery', 'ok', 'responds to probes'],
    down: ['failure', 'critical', 'is down'],
  },
  'media engine': {
    up: ['recovery', 'ok', 'is up'],
    down: ['failure', 'warning', 'is down'],
    draining: ['drain', 'ok', 'is draining'],
  },
  link: {
    up: ['recovery', 'ok', 'is up again'],
    down: ['failure', 'critical', 'is down'],
  },
  override: {},
  rules: { new: ['rules', 'ok', 'are now in use'] },
};

/** The state of a runtime override is its description, such as "disabled, weight 2". */
function overrideMeaning(state: string): Meaning {
  return [
    'drain',
    'ok',
    state === 'removed' ? 'has no runtime override any more' : `was set to ${state}`,
  ];
}

const labels: Partial<Record<Subject, string>> = {
  gateway: 'trunk',
  link: 'link to',
  override: 'instance',
};

/** The states that need no event when they are the first that is seen. */
const unremarkable: ReadonlySet<string> = new Set(['alive', 'ready', 'joining', 'up']);

interface Seen {
  readonly state: string;
  /** Undefined if the subject was already in this state when the log began. */
  readonly sinceMs: number | undefined;
}

/** Remembers since when peers, instances and gateways have been in their state, and the latest changes as events. */
export class StateLog {
  readonly #seen = new Map<Subject, ReadonlyMap<string, Seen>>();
  readonly #events: RecordedEvent[] = [];

  /** The most recent events, the oldest first. */
  get events(): readonly RecordedEvent[] {
    return this.#events;
  }

  forMs(subject: Subject, name: string, nowMs: number): number | undefined {
    const sinceMs = this.#seen.get(subject)?.get(name)?.sinceMs;
    return sinceMs === undefined ? undefined : Math.round(nowMs - sinceMs);
  }

  /** Replaces the states of all subjects of one type. The first call for a type records no events. */
  update(
    subject: Subject,
    states: ReadonlyMap<string, string>,
    nowMs: number,
    unixMs: number,
  ): void {
    const before = this.#seen.get(subject);
    const after = new Map<string, Seen>();
    this.#seen.set(subject, after);
    if (before === undefined) {
      for (const [name, state] of states) after.set(name, { state, sinceMs: undefined });
      return;
    }
    for (const [name, state] of states) {
      const known = before.get(name);
      const isSame = known?.state === state;
      after.set(name, isSame ? known : { state, sinceMs: nowMs });
      if (isSame) continue;
      this.#record(subject, name, !known && unremarkable.has(state) ? 'new' : state, unixMs);
    }
    for (const name of before.keys())
      if (!states.has(name)) this.#record(subject, name, 'removed', unixMs);
  }

  #record(subject: Subject, name: string, state: string, atUnixMs: number): void {
    const meaning = subject === 'override' ? overrideMeaning(state) : meanings[subject][state];
    if (meaning === undefined) return;
    const [kind, severity, text] = meaning;
    const named = subject === 'rules' ? '' : name.split(' ', 1)[0]!;
    const label = labels[subject] ?? subject;
    const event = { atUnixMs: Math.round(atUnixMs), kind, severity, subject: named };
    this.#events.push({ ...event, text: `${label} ${name} ${text}` });
    if (this.#events.length > overviewLimits.eventsMax) this.#events.shift();
  }
}
