import type { ApplicationContext } from '../index.ts';
import { unlessAborted } from './call/abort.ts';
import { Channel } from './call/channel.ts';
import { simulation, startWorker, type EngineThread, type StartThread } from './thread.ts';

/** The interval at which one warning is repeated. */
const warningPauseMs = 60_000;

/** Runs the engine of one instance, and opens channels in it. */
export class Channels {
  readonly #context: ApplicationContext;
  readonly #start: StartThread = simulation.starter?.() ?? startWorker;
  readonly #open = new Map<number, Channel>();
  readonly #warnedAtMs = new Map<string, number>();
  #thread: EngineThread | undefined;
  #serial = 0;
  #isStopped = false;

  constructor(context: ApplicationContext) {
    this.#context = context;
    // A call that moves here must not wait for the thread to start.
    this.#running();
  }

  /** Resolves with undefined if no port can be bound. */
  async open(): Promise<Channel | undefined> {
    if (this.#isStopped) return undefined;
    const [thread, number] = [this.#running(), ++this.#serial];
    const channel = new Channel((command) => thread.send([number, command]));
    this.#open.set(number, channel);
    channel.signal.addEventListener('abort', () => this.#open.delete(number));
    const reply = Promise.race([channel.next('opened'), channel.next('no-port')]);
    channel.send({ kind: 'open' });
    const report = await unlessAborted(channel.signal, reply);
    if (report?.kind === 'opened') return Object.assign(channel, { port: report.port });
    channel.close();
    if (report !== undefined) this.#noPort(report.cause);
    return undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.#closeAll();
  }

  #running(): EngineThread {
    return (this.#thread ??= this.#start(this.#context.audio, {
      report: ([number, report]) => {
        if (report.kind === 'count') this.#count(report.reason);
        else this.#open.get(number)?.receive(report);
      },
      failed: (cause) => {
        this.#context.report(
          new Error('The audio thread has failed, and is started again', { cause }),
        );
        this.#closeAll();
      },
    }));
  }

  /** The calls that go on then open new channels. */
  #closeAll(): void {
    const [thread, channels] = [this.#thread, [...this.#open.values()]];
    this.#thread = undefined;
    for (const channel of channels) channel.close();
    thread?.stop();
  }

  #count(reason: string): void {
    this.#context.count(`audio-${reason}`);
    if (reason !== 'nothing-received') return;
    const { address, portMin, portMax } = this.#context.audio;
    this.#warn(
      reason,
      `a call has received no audio; check that callers reach ${address} (application.audio.address) on the UDP ports ${portMin} to ${portMax}, and that the sprayer keeps their source address`,
    );
  }

  #noPort(cause: string): void {
    const { listenAddress, portMin, portMax } = this.#context.audio;
    const remedies: Readonly<Record<string, string>> = {
      EADDRINUSE: 'widen application.audio.ports, because each call needs two',
      EMFILE: 'raise the limit of open files',
    };
    this.#context.count('audio-no-port');
    this.#warn(
      'no-port',
      `cannot bind a port from ${portMin} to ${portMax} on ${listenAddress} for audio (${cause}); ${remedies[cause] ?? 'check application.audio'}`,
    );
  }

  #warn(reason: string, message: string): void {
    const nowMs = performance.now();
    if (nowMs - (this.#warnedAtMs.get(reason) ?? -Infinity) < warningPauseMs) return;
    this.#warnedAtMs.set(reason, nowMs);
    this.#context.log('warn', message);
  }
}
