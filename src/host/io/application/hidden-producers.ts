import type { BodyPacer } from './body-pacer.ts';

/*
 * The peer sees only the readable end of a response body, and paces its producer by reading. In two situations a producer
 * does not wait for those reads, so the peer can pace it only through the prototypes of the standard streams.
 */

/** There is one pacer per process, so if tests start several peers in one process, that of the latest peer applies. */
let current: BodyPacer | undefined;

export function paceHiddenProducers(pacer: BodyPacer): void {
  if (current === undefined) {
    paceFailedWrites();
    paceCompression();
  }
  current = pacer;
}

/**
 * The peer cancels a response body when its client disconnects, and every later write of the producer then fails at once.
 * Hono's `stream` and `streamSSE` ignore these failures, so their loop would compute the whole body without a pause.
 */
function paceFailedWrites(): void {
  const { prototype } = WritableStreamDefaultWriter;
  const write = Reflect.get(prototype, 'write');
  prototype.write = function (chunk: unknown): Promise<void> {
    return write.call(this, chunk).catch(rejectLater);
  };
}

async function rejectLater(error: unknown): Promise<never> {
  await current?.wait();
  throw error;
}

/** Node's `CompressionStream` accepts 65,536 chunks before it applies backpressure, so a paced input passes them on one by one. */
function paceCompression(): void {
  const { prototype } = CompressionStream;
  const unpaced = Object.getOwnPropertyDescriptor(prototype, 'writable')!;
  const inputs = new WeakMap<CompressionStream, WritableStream>();
  Object.defineProperty(prototype, 'writable', {
    ...unpaced,
    get(this: CompressionStream): WritableStream {
      const input = inputs.get(this) ?? pacedInputOf(unpaced.get!.call(this) as WritableStream);
      inputs.set(this, input);
      return input;
    },
  });
}

function pacedInputOf(target: WritableStream): WritableStream {
  const pace = current?.forReader();
  const writer = target.getWriter();
  return new WritableStream({
    start: (input) => void writer.closed.catch((error: unknown) => input.error(error)),
    write: (chunk: unknown) => writer.write(chunk).then(pace),
    close: () => writer.close(),
    abort: (reason: unknown) => writer.abort(reason),
  });
}
