import { randomUUID } from 'node:crypto';
import { hasModule, type Layout, type Ports } from './layouts.ts';
import { call, type Ending } from './sip-caller.ts';
import { transports } from './sip-connection.ts';
import { register } from './sip-register.ts';
import { browse, chat } from './web.ts';

export interface Attempt {
  readonly traffic: string;
  /** The outcome that the attempt has if the cluster serves it. */
  readonly intended: string;
  readonly outcome: Promise<string>;
}

const endings: readonly Ending[] = [
  'completed',
  'completed',
  'cancelled',
  'abandoned-ringing',
  'abandoned-answered',
];

const anyOf = <Item>(items: readonly Item[]): Item =>
  items[Math.floor(Math.random() * items.length)]!;

/** Most users are new. A few return throughout the run, which reveals growth within a session that never expires. */
function anyUser(): string {
  if (Math.random() < 0.1) return `user-${anyOf(['ann', 'bob', 'eve'])}`;
  return `${anyOf(['user', 'user', 'guest'])}-${randomUUID()}`;
}

/** Starts the traffic of one user, each attempt through a random peer. */
export function* visit(layout: Layout, peers: readonly Ports[]): Generator<Attempt> {
  const user = anyUser();
  const transport = anyOf(transports);
  const ending = anyOf(endings);
  const isBridged = hasModule(layout) && Math.random() < 0.5;
  yield {
    traffic: `${isBridged ? 'bridged call' : 'call'} over ${transport}`,
    intended: ending,
    outcome: call(transport, anyOf(peers)[transport], { user, ending, isBridged }),
  };

  const method = anyOf(['GET', 'PUT'] as const);
  const isAbandoned = Math.random() < 0.2;
  const intended = isAbandoned ? 'abandoned' : 'completed';
  yield {
    traffic: `HTTP ${method}`,
    intended,
    outcome: browse(anyOf(peers).HTTP, method, user, isAbandoned),
  };

  if (Math.random() < 0.5) {
    const outcome = register(transport, anyOf(peers)[transport], user);
    yield { traffic: `REGISTER over ${transport}`, intended: 'completed', outcome };
  } else {
    yield { traffic: 'WebSocket', intended, outcome: chat(anyOf(peers).HTTP, user, isAbandoned) };
  }
}
