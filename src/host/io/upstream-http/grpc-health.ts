import { effectiveStatus } from '../../../base/response-class.ts';
import { grpcStatusIn, type HeaderList, type ResponseHead } from '../../../protocol/http/index.ts';

/* Encodes and decodes the `Check` call of the standard gRPC health service, grpc.health.v1. */

export const grpcHealthPath = '/grpc.health.v1.Health/Check';

/** A gRPC message begins with a flag byte and a length of four bytes. */
const prefixBytes = 5;

/** The start of a `HealthCheckResponse` whose field 1 is SERVING. */
const serving = Buffer.of(0x08, 0x01);

/** Returns the body of the call, or undefined if the path names another page. `?service=NAME` selects one service. */
export function grpcHealthRequest(target: string): Buffer | undefined {
  const [path, query] = target.split('?');
  if (path !== grpcHealthPath) return undefined;
  const service = Buffer.from(new URLSearchParams(query).get('service') ?? '');
  const message = service.length === 0 ? [] : [0x0a, ...varint(service.length), ...service];
  const prefix = Buffer.alloc(prefixBytes);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, Buffer.from(message)]);
}

function varint(value: number): readonly number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >> 7)];
}

/** Reads the response to the call. */
export class GrpcHealthResponse {
  readonly #statusInHeaders: string | undefined;
  #start = Buffer.alloc(0);

  constructor({ headers }: ResponseHead) {
    this.#statusInHeaders = headers.get('grpc-status');
  }

  data(chunk: Uint8Array): void {
    const missing = prefixBytes + serving.length - this.#start.length;
    if (missing > 0) this.#start = Buffer.concat([this.#start, chunk.subarray(0, missing)]);
  }

  /** Returns 200 for SERVING, 503 for any other state, and the matching HTTP status if the call has failed. */
  end(trailers: HeaderList): number {
    const status = effectiveStatus(200, grpcStatusIn(trailers) ?? this.#statusInHeaders);
    if (status !== 200) return status;
    return this.#start.subarray(prefixBytes).equals(serving) ? 200 : 503;
  }
}
