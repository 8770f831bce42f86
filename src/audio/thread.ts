import { Worker } from 'node:worker_threads';
import type { AudioSettings } from '../index.ts';
import type { Addressed, Command, Report } from './engine/messages.ts';

/** A running engine, as the module's thread sees it. */
export interface EngineThread {
  send(command: Addressed<Command>): void;
  stop(): void;
}

export interface ThreadListener {
  report(report: Addressed<Report>): void;
  /** Called if the thread has ended with an error. */
  failed(error: unknown): void;
}

export type StartThread = (settings: AudioSettings, listener: ThreadListener) => EngineThread;

/** `sailring/testing` sets this function, which returns the starter for the simulated peer whose code is running. */
export const simulation: { starter?: () => StartThread | undefined } = {};

/** The worker lies beside this file in the source, and one folder above the chunks of the build. */
const workerFile = import.meta.filename.endsWith('.ts') ? 'worker.ts' : '../audio/worker.js';

export const startWorker: StartThread = (settings, listener) => {
  const worker = new Worker(new URL(workerFile, import.meta.url), {
    name: 'audio',
    workerData: { ...settings },
  });
  worker.on('message', (report: Addressed<Report>) => listener.report(report));
  worker.on('error', (error) => listener.failed(error));
  worker.unref();
  return {
    send: (command) => worker.postMessage(command),
    stop: () => void worker.terminate(),
  };
};
