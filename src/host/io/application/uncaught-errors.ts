/**
 * Keeps a peer running when a module, a rule plug-in or a routing script causes an uncaught exception or an unhandled rejection.
 * By default Node would end the process. The client would then retransmit its request to the next peer, which runs the
 * same code, so one request could end the whole cluster.
 *
 * The origin of such an error cannot be determined reliably: a stack trace may be missing or contain only frames of a
 * library, and asynchronous context is lost in event emitters. A peer that has loaded user code therefore survives all
 * uncaught errors, including Sailring's own. Other peers install no handler, and exit with code 1 on a defect.
 */
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { ModuleErrorLog } from '../../../sessions/module/module-error-log.ts';

/**
 * The counters and the log that receive uncaught errors. There is one target per process, so if tests start several
 * peers in one process, the latest peer gets the errors.
 */
let target: { readonly counters: Counters; readonly errors: ModuleErrorLog } | undefined;

/** Node calls the handlers in the asynchronous context of the code that has failed. */
let fieldsOfRunningCode = (): object => ({});

/** Makes the lines of uncaught errors name the call or session in which a module has begun the failed work. */
export function nameUncaughtErrors(fields: () => object): void {
  fieldsOfRunningCode = fields;
}

/**
 * Installs the handlers that log uncaught errors instead of exiting. Call it before user code is loaded. The handlers
 * stay until the process exits, because timers of the user code can run that long.
 */
export function surviveUncaughtErrors(log: Log<'error'>, counters: Counters): void {
  if (target?.counters === counters) return;
  if (target === undefined) {
    process.on('uncaughtException', (error) => report('uncaught-exception', error));
    process.on('unhandledRejection', (error) => report('unhandled-rejection', error));
    // Without a listener, Node prints a warning for every rejection that is awaited late, with no rate limit.
    process.on('rejectionHandled', () => undefined);
  }
  const errors = new ModuleErrorLog(
    (line) => log.error(fieldsOfRunningCode(), line),
    counters,
    () => performance.now(),
  );
  target = { counters, errors };
}

function report(reason: 'uncaught-exception' | 'unhandled-rejection', error: unknown): void {
  target?.counters.count('module_errors', reason);
  target?.errors.report(
    `${reason.replace('-', ' ')}, probably in the application module, the routing script or a rule plug-in; the peer keeps serving`,
    error,
  );
}
