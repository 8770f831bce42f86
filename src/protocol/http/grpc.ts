import type { ResponseHead } from './exchange.ts';
import type { HeaderList } from './field.ts';

const grpcType = /^application\/grpc(?:$|[+;])/i;

/** Whether a request or response has the media type of gRPC. That excludes gRPC-Web, whose status is in the body. */
export function hasGrpcType({ headers }: Pick<ResponseHead, 'headers'>): boolean {
  return grpcType.test(headers.get('content-type') ?? '');
}

export function grpcStatusIn(trailers: HeaderList): string | undefined {
  return trailers.find(([name]) => name === 'grpc-status')?.[1];
}

/** Returns the trailers for status 14, UNAVAILABLE, after which a gRPC client may retry its call. */
export function grpcUnavailable(message: string): HeaderList {
  return [
    ['grpc-status', '14'],
    ['grpc-message', message],
  ];
}
