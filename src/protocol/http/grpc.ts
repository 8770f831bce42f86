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

const errorCodes = { refusedStream: 7, cancel: 8, enhanceYourCalm: 11, inadequateSecurity: 12 };

/** The status for the error code of a RST_STREAM frame ("gRPC over HTTP2", section "Errors"). Any other is INTERNAL. */
const statusOfErrorCode: ReadonlyMap<number, string> = new Map([
  [errorCodes.refusedStream, '14'],
  [errorCodes.cancel, '1'],
  [errorCodes.enhanceYourCalm, '8'],
  [errorCodes.inadequateSecurity, '7'],
]);

/** Returns the trailers with the status that a client would report if it had received the server's reset itself. */
export function grpcTrailersOfReset(errorCode: number): HeaderList {
  return [
    ['grpc-status', statusOfErrorCode.get(errorCode) ?? '13'],
    ['grpc-message', `the server reset the stream with HTTP/2 error code ${errorCode}`],
  ];
}
