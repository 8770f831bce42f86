/*
 * Records the sockets and child processes from which a module expects a reply, and its use of worker threads and UDP.
 *
 * Node does not know whether a reply will come. A module is taken to expect one after it has sent something, so an idle
 * connection delays nothing. A party that has not replied within the limit is not awaited again until it sends something.
 */
import { ChildProcess } from 'node:child_process';
import { Socket as UdpSocket } from 'node:dgram';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ClientHttp2Stream } from 'node:http2';
import { Socket } from 'node:net';
import { MessagePort } from 'node:worker_threads';
import { awaitTurn, isForModule, pending, replyDueMs, steady } from './pending.ts';

/** The real time without data after which a reply on a socket counts as complete. */
const quietMs = 25;

/** The messages of PostgreSQL that end a query and its reply: Sync and ReadyForQuery. */
const sync = Buffer.from('S\0\0\0\x04');
const readyForQuery = Buffer.from('Z\0\0\0\x05');

/** The members of a socket that Node's types omit. */
interface SocketDetails {
  readonly server?: object | null;
  readonly secureConnecting?: boolean;
  readonly _handle?: { hasRef?(): boolean; readonly _parent?: { hasRef?(): boolean } } | null;
}

/** The number of bytes that each socket had received when the wait for its reply was abandoned. */
const silentSockets = new WeakMap<Socket, number>();
/** The sockets that carry HTTP requests, whose clients release a socket when the response is complete. */
const httpSockets = new WeakSet<Socket>();
/** The number of bytes that each connection to PostgreSQL had received at its last ReadyForQuery. */
const readyBytes = new WeakMap<Socket, number>();
let hasConversed = false;

/** @param hasReplied whether the other party has replied, as far as that can be known */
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

function written(socket: Socket & SocketDetails, chunk: unknown): void {
  // A server's writes are replies, and nothing replies on a pipe such as the standard output.
  if (socket.server || 'fd' in socket || !socket.readable) return;
  if (typeof chunk === 'string' && /^\S+ \S+ HTTP\/1\.1\r\n/.test(chunk)) {
    if (/^upgrade:/im.test(chunk)) httpSockets.delete(socket);
    else httpSockets.add(socket);
  }
  const { bytesRead } = socket;
  if (isPostgresQuery(chunk)) {
    // PostgreSQL may pause within a reply, for example after a notice.
    watchPostgres(socket);
    awaitSocket(socket, () => readyBytes.get(socket)! > bytesRead);
  } else awaitSocket(socket, () => socket.bytesRead > bytesRead);
}

function isPostgresQuery(chunk: unknown): boolean {
  if (!Buffer.isBuffer(chunk) || chunk.length < sync.length) return false;
  const isSimple =
    chunk.toString('latin1', 0, 1) === 'Q' && chunk.readUInt32BE(1) === chunk.length - 1;
  return isSimple || chunk.subarray(-sync.length).equals(sync);
}

function watchPostgres(socket: Socket): void {
  if (readyBytes.has(socket)) return;
  readyBytes.set(socket, 0);
  let recent = Buffer.alloc(0);
  // Unlike `on`, this method does not make a paused socket flow.
  socket.prependListener('data', (chunk: Buffer | string) => {
    recent = Buffer.concat([recent.subarray(1 - readyForQuery.length), Buffer.from(chunk)]);
    if (recent.includes(readyForQuery)) readyBytes.set(socket, socket.bytesRead);
  });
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

/** Nothing shows whether a worker owes a reply, so the wait for it is abandoned at once. */
function workerUsed(): void {
  if (isForModule()) pending.set(workerUsed, { name: () => 'a worker thread', dueMs: 0 });
}

/** Many datagrams, such as those for metrics, never get a reply, so that wait is abandoned at once too. */
function datagramSent(): void {
  pending.set(datagramSent, { name: () => 'a reply to a UDP datagram', dueMs: 0 });
}

/** HTTP/2 does not write through its socket. `fetch` uses it if a server offers it. */
function http2StreamCreated(message: unknown): void {
  if (!isForModule()) return;
  const { stream } = message as { readonly stream: ClientHttp2Stream };
  hasConversed = true;
  pending.set(stream, {
    name: () => `the HTTP/2 response from ${String(stream.sentHeaders[':authority'])}`,
    dueMs: replyDueMs(),
    isOver: () => stream.closed || stream.destroyed,
  });
}

function spawned(child: ChildProcess & SocketDetails): void {
  let isClosed = false;
  child.once('close', () => (isClosed = true));
  pending.set(child, {
    name: () => `the end of the child process ${child.spawnfile}`,
    dueMs: replyDueMs(),
    isOver: () => isClosed || child._handle?.hasRef?.() === false,
  });
}

/** V8 compiles WebAssembly on threads of its own, without one of Node's resources. */
function compiling(_compiler: object, _code: unknown, result: unknown): void {
  const promise = result as Promise<unknown>;
  const end = (): boolean => pending.delete(promise);
  pending.set(promise, { name: () => 'the compilation of WebAssembly' });
  promise.then(end, end);
}

type Method = (this: unknown, ...args: unknown[]) => unknown;

/** Reports the successful calls that modules make to a method, and returns a function that restores it. */
function intercept<Self>(
  owner: Self & object,
  name: string,
  report: (self: Self, first: unknown, result: unknown) => void,
): () => void {
  const own = Object.getOwnPropertyDescriptor(owner, name);
  const method = Reflect.get(owner, name) as Method;
  Reflect.set(owner, name, function (this: Self, ...args: unknown[]) {
    const result = method.apply(this, args);
    if (isForModule()) report(this, args[0], result);
    return result;
  });
  return () =>
    own === undefined
      ? Reflect.deleteProperty(owner, name)
      : Object.defineProperty(owner, name, own);
}

const subscriptions = [
  ['undici:client:sendHeaders', fetchSent],
  ['undici:request:trailers', fetchEnded],
  ['http2.client.stream.created', http2StreamCreated],
  ['worker_threads', workerUsed],
] as const;

/** Records the conversations of modules until the returned function is called. */
export function watchConversations(): () => void {
  // The test may have made a server send something since time last advanced.
  if (hasConversed) awaitTurn();
  const compiler = Reflect.get(globalThis, 'WebAssembly') as object;
  const restorers = [
    intercept(Socket.prototype, 'connect', connecting),
    intercept(Socket.prototype, 'write', written),
    // A pool opens its next connection only after the former one has reported its close.
    intercept(Socket.prototype, 'destroy', awaitTurn),
    intercept(UdpSocket.prototype, 'send', datagramSent),
    intercept(MessagePort.prototype, 'postMessage', workerUsed),
    intercept(ChildProcess.prototype, 'spawn', spawned),
    ...['compile', 'instantiate', 'compileStreaming', 'instantiateStreaming'].map((name) =>
      intercept(compiler, name, compiling),
    ),
  ];
  for (const [channel, listener] of subscriptions) subscribe(channel, listener);
  return () => {
    for (const restore of restorers) restore();
    for (const [channel, listener] of subscriptions) unsubscribe(channel, listener);
  };
}
