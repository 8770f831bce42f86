/* Records everything that simulated parties send, by wrapping the simulator's trace, links and gossip. */
import { createHash } from 'node:crypto';
import type * as CountersModule from '../../src/base/counters.ts';
import type * as QueriesModule from '../../src/cluster/queries.ts';
import type * as LinksModule from '../../src/testing/links.ts';
import type * as MembershipModule from '../../src/testing/membership.ts';
import type * as TraceModule from '../../src/testing/trace.ts';
import { fromCheckout } from './checkout.ts';

const { Counters } = await fromCheckout<typeof CountersModule>('src/base/counters.ts');
const { Queries } = await fromCheckout<typeof QueriesModule>('src/cluster/queries.ts');
const { SimulatedLinks } = await fromCheckout<typeof LinksModule>('src/testing/links.ts');
const { Trace } = await fromCheckout<typeof TraceModule>('src/testing/trace.ts');
const { SimulatedMembership } = await fromCheckout<typeof MembershipModule>(
  'src/testing/membership.ts',
);

export interface RecordingOptions {
  /** The highest cluster protocol level that a peer may announce. */
  readonly level?: number | undefined;
  /** Receives the text that is hashed. */
  readonly print?: ((text: string) => void) | undefined;
}

class Recording {
  readonly options: RecordingOptions;
  readonly hash = createHash('sha256');
  readonly counters = new Map<CountersModule.Counter, string>();
  hopCount = 0;

  constructor(options: RecordingOptions) {
    this.options = options;
  }

  add(...parts: unknown[]): void {
    const text = `${parts.map(textOf).join(' ')}\n`;
    this.hash.update(text);
    this.options.print?.(text);
  }

  counterDigest(): string {
    const counted = [...this.counters].filter(([{ value }]) => value !== 0);
    const text = counted
      .map(([{ value }, name]) => `${name} ${value}\n`)
      .toSorted()
      .join('');
    this.options.print?.(text);
    return createHash('sha256').update(text).digest('hex').slice(0, 6);
  }
}

let recording = new Recording({});

/** Runs a case, and returns the digest of its hops, their number, the digest of its counters and its result. */
export async function record(run: () => unknown, options: RecordingOptions): Promise<string> {
  recording = new Recording(options);
  let result = 'pass';
  try {
    await run();
  } catch (error) {
    result = 'fail';
    options.print?.(`${String(error)}\n`);
  }
  const ended = recording;
  recording = new Recording({});
  const hops = `${ended.hash.digest('hex').slice(0, 12)} ${String(ended.hopCount).padStart(6)}`;
  return `${hops} ${ended.counterDigest()} ${result}`;
}

/** Formats a value. The order of an object's members and its undefined members do not count, because no frame has them. */
function textOf(value: unknown): string {
  if (typeof value === 'function' || value === undefined) return '-';
  if (typeof value === 'string') return value;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (value instanceof Uint8Array)
    return Buffer.from(value.buffer, value.byteOffset, value.length).toString('latin1');
  if (Array.isArray(value)) return `[${value.map(textOf).join(',')}]`;
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return `{${members
    .map(([name, member]) => `${name}:${textOf(member)}`)
    .toSorted()
    .join(',')}}`;
}

type Method = (...parts: never[]) => unknown;

/** Replaces a method with a function that receives the original method and the arguments. */
function wrap<Name extends string, Target extends Record<Name, Method>>(
  target: Target,
  name: Name,
  wrapper: (original: Target[Name], ...parts: Parameters<Target[Name]>) => ReturnType<Target[Name]>,
): void {
  const original = target[name];
  Object.assign(target, {
    [name](this: Target, ...parts: Parameters<Target[Name]>) {
      return wrapper(original.bind(this) as Target[Name], ...parts);
    },
  });
}

function addHop(hop: TraceModule.Hop): TraceModule.Hop {
  const { atMs, leg, from, to, word, subject, envelope, message } = hop;
  recording.hopCount++;
  recording.add(atMs, leg, from, to, word, subject, envelope, message?.bytes);
  return hop;
}

/** Returns a receiver that records the head, body and end of an HTTP message before it passes them on. */
function recorded<Receiver extends object>(receiver: Receiver): Receiver {
  return new Proxy(receiver, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      return (...parts: unknown[]): unknown => {
        recording.add('http', name, parts);
        return Reflect.apply(member, target, parts);
      };
    },
  });
}

wrap(Trace.prototype, 'sip', (sip, ...parts) => addHop(sip(...parts)));
wrap(Trace.prototype, 'word', (word, ...parts) => addHop(word(...parts)));

// The trace has only the kind and the subject of a control frame, so the following wrappers add its content.
wrap(SimulatedLinks.prototype, 'endOf', (endOf, own) => {
  const links = endOf(own);
  const senders = ['sendNote', 'sendTables', 'sendToFlow', 'sendToApplication', 'ask'] as const;
  for (const name of senders) {
    wrap(links as Record<typeof name, Method>, name, (send, ...parts) => {
      recording.add(name, ...parts);
      return send(...parts);
    });
  }
  return links;
});
wrap(Queries.prototype, 'answer', (answer, lane, id, assignment) => {
  recording.add('answer', id, assignment);
  return answer(lane, id, assignment);
});
wrap(SimulatedLinks.prototype, 'openHttp', (open, from, to, request, envelope, response) => {
  recording.add('http', request, envelope);
  const body = open(from, to, request, envelope, recorded(response));
  return body && recorded(body);
});
wrap(SimulatedMembership.prototype, 'announce', (announce, node, tags) => {
  const { level = Infinity } = recording.options;
  recording.add('tags', node.name, tags);
  announce(node, Number(tags['ver']) > level ? { ...tags, ver: String(level) } : tags);
});
wrap(SimulatedMembership.prototype, 'setState', (setState, node, bytes) => {
  recording.add('state', node.name, bytes);
  setState(node, bytes);
});
wrap(Counters.prototype, 'counter', (counterOf, name, reason) => {
  const counter = counterOf(name, reason);
  if (!recording.counters.has(counter)) recording.counters.set(counter, `${name} ${reason}`);
  return counter;
});
