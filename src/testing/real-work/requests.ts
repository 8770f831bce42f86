/** Records the operations whose end Node reports with a callback: files, cryptography, compression, DNS and addons. */
import {
  AsyncResource,
  asyncWrapProviders,
  createHook,
  executionAsyncResource,
} from 'node:async_hooks';
import { isInProcess } from '../simulated-process.ts';
import { awaitTurn, isForModule, pending, recheck, replyDueMs, tickQueued } from './pending.ts';

/** The types of Node's resources that stand for one operation with one callback. */
const requestTypes = /^FSREQ|REQWRAP$|CLOSEREQ$|^QUERYWRAP$/;

/** The types that are neither Node's native resources nor those of addons. */
const scriptTypes = new Set(['Timeout', 'Immediate', 'Microtask']);

const callbackRequests = new WeakSet<object>();

type Method = (...args: unknown[]) => unknown;

function record(resource: object, type: string, dueMs = Infinity): void {
  const name = (): string => `an operation of the type ${type}`;
  pending.set(resource, { name, dueMs, called: () => pending.delete(resource) });
}

/** Calls `started` with each result of a method that hands work to the thread pool. */
function observe(resource: object, name: string, started: (result: unknown) => void): void {
  const method = Reflect.get(resource, name) as Method;
  Reflect.set(resource, name, (...args: unknown[]) => {
    const result = method.apply(resource, args);
    started(result);
    return result;
  });
}

function init(_id: number, type: string, _trigger: number, resource: object): void {
  if (type === 'PROMISE') return;
  // Computations always end, so those that a module has begun while it was imported can be awaited too.
  if (type.endsWith('REQUEST') && 'run' in resource && type in asyncWrapProviders)
    observe(resource, 'run', (result) => {
      // A synchronous job returns its error and its result.
      if (!Array.isArray(result)) record(resource, type);
    });
  else if (isForModule()) initInModule(type, resource);
}

function initInModule(type: string, resource: object): void {
  if (type === 'TickObject') tickQueued();
  else if (type === 'Immediate' && isInProcess()) awaitTurn();
  else if (type === 'ZLIB') observe(resource, 'write', () => record(resource, type));
  else if (type === 'FSREQCALLBACK') {
    // Node creates this request before it checks the arguments, so the operation may never begin.
    record(resource, type, replyDueMs());
    callbackRequests.add(resource);
  } else if (requestTypes.test(type)) record(resource, type);
  // An addon's resource is usually one job, but may also be a callback that is kept for later.
  else if (isOfAddon(type, resource)) record(resource, type, replyDueMs());
}

function isOfAddon(type: string, resource: object): boolean {
  return !(
    type in asyncWrapProviders ||
    scriptTypes.has(type) ||
    resource instanceof AsyncResource
  );
}

function before(): void {
  if (pending.size === 0) return;
  const resource = executionAsyncResource();
  pending.get(resource)?.called?.();
  if ('pull' in resource) blobRead();
  recheck();
}

/** The read of a Blob from a file has no callback of its own, because it ends in one of the Blob's reader. */
function blobRead(): void {
  const read = [...pending.keys()].find((it) => callbackRequests.has(it) && !('oncomplete' in it));
  if (read !== undefined) pending.delete(read);
}

const hook = createHook({ init, before, trackPromises: false });

/** Begins to record requests, for the rest of the process's life. */
export function watchRequests(): void {
  hook.enable();
}
