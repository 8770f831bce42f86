/** Runs the engine of `sailring/audio` inside a simulated peer, in place of its worker thread. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { Engine } from '../../audio/engine/engine.ts';
import type { Addressed, Command } from '../../audio/engine/messages.ts';
import type { EngineWorld } from '../../audio/engine/world.ts';
import {
  simulation,
  type EngineThread,
  type StartThread,
  type ThreadListener,
} from '../../audio/thread.ts';
import type { AudioSettings } from '../../sessions/module/interface.ts';
import { currentProcess, type SimulatedProcess } from '../simulated-process.ts';
import type { AudioNetwork } from './network.ts';
import { closeCodes } from './web-socket-servers.ts';

const starters = new WeakMap<SimulatedProcess, StartThread>();

simulation.starter = () => {
  const process = currentProcess();
  return process && starters.get(process);
};

/**
 * Makes the audio library simulate the engines that a process starts.
 * @returns the function that stops them when the process ends
 */
export function simulateEngines(process: SimulatedProcess, network: AudioNetwork): () => void {
  const threads: EngineThread[] = [];
  starters.set(process, (settings, listener) => {
    const thread = new SimulatedThread(process, network, settings, listener);
    network.isUsed = true;
    threads.push(thread);
    return thread;
  });
  return () => {
    for (const thread of threads) thread.stop();
  };
}

/** The engine uses the cluster's clock directly, so its ticks are no timers of the module. */
class SimulatedThread implements EngineThread {
  readonly #process: SimulatedProcess;
  readonly #network: AudioNetwork;
  readonly #engine: Engine;
  /** The functions that close the open sockets, as the operating system would at the end of the thread. */
  readonly #closers = new Set<() => void>();
  #isStopped = false;

  constructor(
    process: SimulatedProcess,
    network: AudioNetwork,
    settings: AudioSettings,
    listener: ThreadListener,
  ) {
    this.#process = process;
    this.#network = network;
    const { clock, random } = network;
    // As a worker's messages do, reports arrive in the asynchronous context in which the thread was started.
    const report = AsyncLocalStorage.bind<ThreadListener['report']>((it) => listener.report(it));
    const world: EngineWorld = {
      now: clock.now,
      schedule: (atMs, callback) => void clock.at(atMs, () => this.#run(callback)),
      random,
      bind: (port, received) => this.#bind(settings.address, port, received),
      connect: this.#connect,
      report: (message) => this.#post(message, report),
    };
    this.#engine = new Engine(world, settings);
  }

  send(command: Addressed<Command>): void {
    this.#post(command, (copy) => this.#engine.handle(copy));
  }

  stop(): void {
    this.#isStopped = true;
    for (const close of this.#closers) close();
  }

  #run(action: () => void): void {
    this.#process.run(() => {
      if (!this.#isStopped) action();
    });
  }

  #post<Message>(message: Message, receive: (copy: Message) => void): void {
    const copy = structuredClone(message);
    this.#network.clock.after(0, () => this.#run(() => receive(copy)));
  }

  #bind(
    address: string,
    ...[port, received]: Parameters<EngineWorld['bind']>
  ): ReturnType<EngineWorld['bind']> {
    const socket = this.#network.bind({ address, port }, (bytes, from) =>
      this.#run(() => received(bytes, from)),
    );
    if (socket === undefined) return 'EADDRINUSE';
    const close = (): void => {
      this.#closers.delete(close);
      socket.close();
    };
    this.#closers.add(close);
    return { ...socket, close };
  }

  readonly #connect: EngineWorld['connect'] = (url, headers, listener) => {
    const breakOff = (): void => socket.close(closeCodes.abnormal);
    const socket = this.#network.servers.connect(url, headers, {
      opened: () => this.#run(() => listener.opened()),
      message: (text) => this.#run(() => listener.message(text)),
      closed: (outcome) => {
        this.#closers.delete(breakOff);
        this.#run(() => listener.closed(outcome));
      },
    });
    this.#closers.add(breakOff);
    return socket;
  };
}
