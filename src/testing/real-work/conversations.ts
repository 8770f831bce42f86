/*
 * Records the sockets, workers and child processes from which a module expects a reply.
 *
 * Node does not know whether a reply will come. A module is taken to expect one after it has sent something, so an idle
 * connection delays nothing. A party that has not replied within the limit is not awaited again until it sends something.
 */
import { ChildProcess } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { Socket } from 'node:net';
import { MessagePort, Worker } from 'node:worker_threads';
import { awaitTurn, isForModule, pending, replyDueMs, steady } from './pending.ts';

/** The real time without data after which a reply on a socket counts as complete. */
const quietMs = 25;

/** The members of a socket that Node's types omit. */
interface SocketDetails {
  readonly server?: object | null;
  readonly secureConnecting?: boolean;
  readonly _handle?: { hasRef?(): boolean; readonly _parent?: { hasRef?(): boolean } } | null;
}

/** The number of bytes that each socket had received when the wait for its reply was abandoned. */
const silentSockets = new WeakMap<Socket, number>();
const silentPorts = new WeakSet<object>();
/** The number of messages on each port that have no reply yet. */
const unanswered = new WeakMap<object, number>();
/** The sockets that carry HTTP requests, whose clients release a socket when the response is complete. */
const httpSockets = new WeakSet<Socket>();
/** The standard output of each child process, by its standard input. */
const outputs = new WeakMap<object, Socket>();
let hasConversed = false;
let isPostingToWorker = false;

/** @param hasReplied whether the other party has begun its reply */
function awaitSocket(socket: Socket, hasReplied: () => boolean): void {
  if (silentSockets.get(socket) === socket.bytesRead) return;
  hasConversed = true;
  const isQuiet = steady(() => (hasReplied() ? socket.bytesRead : undefined), quietMs);
  const isReleased = (): boolean => {
    const { _handle: handle } = socket as SocketDetails;
    return hasReplied() && (handle?._parent ?? handle)?.hasRef?.() !== true;
  };
  const isClosed = steady(() => (socket.destroyed ? 0 : undefined), quietMs);
  pending.set(socket, {
    name: () => {
      const { remoteAddress, remotePort } = socket;
      const party = remoteAddress === undefined ? '' : ` to ${remoteAddress}:${remotePort}`;
      return `a reply on the connection${party}`;
    },
    dueMs: replyDueMs(),
    isOver: (nowMs) => isClosed(nowMs) || (httpSockets.has(socket) ? isReleased() : isQuiet(nowMs)),
    abandoned: () => silentSockets.set(socket, socket.bytesRead),
  });
}

function connecting(socket: Socket & SocketDetails): void {
  awaitSocket(socket, () => !socket.connecting && socket.secureConnecting !== true);
}

function written(writer: Socket & SocketDetails, chunk: unknown): void {
  // A server's writes are replies, and nothing replies to the standard output.
  if (writer.server || 'fd' in writer) return;
  const socket = outputs.get(writer) ?? writer;
  if (typeof chunk === 'string' && /^\S+ \S+ HTTP\/1\.1\r\n/.test(chunk)) {
    if (/^upgrade:/im.test(chunk)) httpSockets.delete(socket);
    else httpSockets.add(socket);
  }
  const { bytesRead } = socket;
  awaitSocket(socket, () => socket.bytesRead > bytesRead);
}

/** The socket of each request of `fetch`. */
const fetchSockets = new WeakMap<object, Socket>();

function fetchSent(message: unknown): void {
  const { request, socket } = message as { readonly request: object; readonly socket: Socket };
  fetchSockets.set(request, socket);
}

/** `fetch` releases its socket from a timer, which cannot fire while the clock waits. */
function fetchEnded(message: unknown): void {
  const socket = fetchSockets.get((message as { readonly request: object }).request);
  if (socket !== undefined) pending.delete(socket);
}

function posted(port: MessagePort & { hasRef(): boolean }): void {
  if (silentPorts.has(port)) return;
  const isToWorker = isPostingToWorker;
  hasConversed = true;
  unanswered.set(port, (pending.has(port) ? unanswered.get(port)! : 0) + 1);
  pending.set(port, {
    name: () => 'a reply from a worker thread',
    dueMs: replyDueMs(),
    called: () => unanswered.set(port, unanswered.get(port)! - 1),
    // Pools keep a port referenced while it owes a reply, but a test may unreference a whole worker.
    isOver: () => unanswered.get(port)! <= 0 || !(isToWorker || port.hasRef()),
    abandoned: () => silentPorts.add(port),
  });
}

/** Makes a port that has been silent count again, because a message has arrived on it. */
export function portCalled(resource: object): void {
  if (hasConversed) silentPorts.delete(resource);
}

function spawned(child: ChildProcess & SocketDetails): void {
  let isClosed = false;
  child.once('close', () => (isClosed = true));
  if (child.stdin && child.stdout instanceof Socket) outputs.set(child.stdin, child.stdout);
  const isConversing = (): boolean =>
    child.stdin instanceof Socket && child.stdin.writable && child.stdin.bytesWritten > 0;
  pending.set(child, {
    name: () => `the end of the child process ${child.spawnfile}`,
    dueMs: replyDueMs(),
    // A process that reads commands does not end. Its replies are awaited like those on a socket.
    isOver: () => isClosed || child._handle?.hasRef?.() === false || isConversing(),
  });
}

/** V8 compiles WebAssembly on threads of its own, without one of Node's resources. */
function compiling(promise: Promise<unknown>): void {
  const end = (): boolean => pending.delete(promise);
  pending.set(promise, { name: () => 'the compilation of WebAssembly' });
  promise.then(end, end);
}

type Method = (this: unknown, ...args: unknown[]) => unknown;

/**
 * Reports the calls that modules make to a method, and returns a function that restores it.
 * @param around runs the call
 */
function intercept<Self>(
  owner: Self & object,
  name: string,
  around: (self: Self, call: () => unknown, first: unknown) => unknown,
): () => void {
  const own = Object.getOwnPropertyDescriptor(owner, name);
  const method = Reflect.get(owner, name) as Method;
  Reflect.set(owner, name, function (this: Self, ...args: unknown[]) {
    const call = (): unknown => method.apply(this, args);
    return isForModule() ? around(this, call, args[0]) : call();
  });
  return () =>
    own === undefined
      ? Reflect.deleteProperty(owner, name)
      : Object.defineProperty(owner, name, own);
}

/** Returns an interceptor that reports a call after it has succeeded. */
function after<Self>(report: (self: Self, first: unknown, result: unknown) => void) {
  return (self: Self, call: () => unknown, first: unknown): unknown => {
    const result = call();
    report(self, first, result);
    return result;
  };
}

function postToWorker(worker: Worker, call: () => unknown): unknown {
  // The thread of module hooks replies on shared memory.
  isPostingToWorker = worker.constructor.name !== 'InternalWorker';
  try {
    return call();
  } finally {
    isPostingToWorker = false;
  }
}

const subscriptions = [
  ['undici:client:sendHeaders', fetchSent],
  ['undici:request:trailers', fetchEnded],
] as const;

/** Records the conversations of modules until the returned function is called. */
export function watchConversations(): () => void {
  // The test may have made a server send something since time last advanced.
  if (hasConversed) awaitTurn();
  const compiler = Reflect.get(globalThis, 'WebAssembly') as object;
  const compiled = after((_self, _first, result) => compiling(result as Promise<unknown>));
  const restorers = [
    intercept(Socket.prototype, 'connect', after(connecting)),
    intercept(Socket.prototype, 'write', after(written)),
    intercept(MessagePort.prototype, 'postMessage', after(posted)),
    intercept(Worker.prototype, 'postMessage', postToWorker),
    intercept(ChildProcess.prototype, 'spawn', after(spawned)),
    ...['compile', 'instantiate', 'compileStreaming', 'instantiateStreaming'].map((name) =>
      intercept(compiler, name, compiled),
    ),
  ];
  for (const [channel, listener] of subscriptions) subscribe(channel, listener);
  return () => {
    for (const restore of restorers) restore();
    for (const [channel, listener] of subscriptions) unsubscribe(channel, listener);
  };
}
