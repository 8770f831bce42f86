/*
 * The streams and signals of a standard `Request` or `Response` cost several times as much as the rest of a short
 * exchange. A lazy message has the same members, but builds the standard object only when one of them needs it.
 */

type Chunks = readonly Uint8Array[];

/** Supplies the parts of a lazy message. Each method is called at most once. */
export interface MessageSource<Standard> {
  readonly hasBody: boolean;
  headers(): Headers;
  chunks(): Promise<Chunks>;
  /** @param isRead whether `chunks` has been called, so that any body will do */
  standard(headers: Headers, isRead: boolean): Standard;
}

/** The key of the method that returns the standard object. */
export const toStandard: unique symbol = Symbol('toStandard');

/** The key of the method that marks the body as read. It returns the source, unless the standard object must read the body. */
export const claim: unique symbol = Symbol('claim');

export interface LazyMessage<Standard, Source> {
  [toStandard](): Standard;
  [claim](): Source | undefined;
  readonly headers: Headers;
}

const decoder = new TextDecoder();

/** Returns a base class whose instances inherit from a standard class, without being constructed by it. */
export function lazyBaseOf<
  Standard extends Request | Response,
  Source extends MessageSource<Standard>,
>(prototype: Standard): new (source: Source) => LazyMessage<Standard, Source> {
  const { text, json, arrayBuffer } = prototype;
  const readers = { text, json, arrayBuffer };
  class Lazy implements LazyMessage<Standard, Source> {
    readonly #source: Source;
    #headers: Headers | undefined;
    #standard: Standard | undefined;
    #isRead = false;

    constructor(source: Source) {
      this.#source = source;
    }

    get headers(): Headers {
      return (this.#headers ??= this.#source.headers());
    }

    get bodyUsed(): boolean {
      return this.#standard?.bodyUsed ?? this.#isRead;
    }

    text(): Promise<string> {
      return this.#chunks('text')?.then(textOf) ?? this[toStandard]().text();
    }

    json(): Promise<unknown> {
      return this.#chunks('json')?.then(jsonOf) ?? this[toStandard]().json();
    }

    arrayBuffer(): Promise<ArrayBuffer> {
      return this.#chunks('arrayBuffer')?.then(arrayBufferOf) ?? this[toStandard]().arrayBuffer();
    }

    [claim](): Source | undefined {
      if (this.#standard !== undefined || this.#isRead) return undefined;
      this.#isRead = this.#source.hasBody;
      return this.#source;
    }

    [toStandard](): Standard {
      const headers = (this.#headers ??= this.#source.headers());
      if (this.#standard === undefined) {
        this.#standard = this.#source.standard(headers, this.#isRead);
        if (this.#isRead) void this.#standard.arrayBuffer();
      } else copyHeaders(headers, this.#standard.headers);
      return this.#standard;
    }

    /** A library may have wrapped the standard method, which must then run. */
    #chunks(reader: keyof typeof readers): Promise<Chunks> | undefined {
      return prototype[reader] === readers[reader] ? this[claim]()?.chunks() : undefined;
    }
  }
  delegate(Lazy.prototype, prototype);
  return Lazy;
}

/** Gives a lazy class the further members of the standard one, whose own would reject an object that it has not constructed. */
function delegate(lazy: object, standard: object): void {
  type Method = (...parameters: unknown[]) => unknown;
  const descriptors = Object.getOwnPropertyDescriptors(standard);
  for (const name of Reflect.ownKeys(descriptors)) {
    const descriptor = Reflect.get(descriptors, name) as PropertyDescriptor;
    const members = {
      get(this: LazyMessage<object, unknown>): unknown {
        return Reflect.get(this[toStandard](), name);
      },
      value(this: LazyMessage<object, unknown>, ...parameters: unknown[]): unknown {
        const target = this[toStandard]();
        return (Reflect.get(target, name) as Method).apply(target, parameters);
      },
    };
    const kind = typeof descriptor.value === 'function' ? 'value' : 'get';
    if (!Object.hasOwn(lazy, name) && kind in descriptor)
      Object.defineProperty(lazy, name, { ...descriptor, [kind]: members[kind] });
  }
  Object.setPrototypeOf(lazy, standard);
}

/** The module may have changed the lazy message's headers since the standard object copied them. */
function copyHeaders(source: Headers, target: Headers): void {
  for (const name of [...target.keys()]) target.delete(name);
  for (const [name, value] of source) target.append(name, value);
}

function textOf(chunks: Chunks): string {
  return decoder.decode(chunks.length === 1 ? chunks[0] : Buffer.concat(chunks));
}

function jsonOf(chunks: Chunks): unknown {
  return JSON.parse(textOf(chunks));
}

/** `Buffer.concat` may return a part of a pool, whose other bytes the module must not see. */
function arrayBufferOf(chunks: Chunks): ArrayBuffer {
  const bytes = Buffer.concat(chunks);
  return (bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)).buffer;
}
