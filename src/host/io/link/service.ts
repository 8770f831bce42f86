import type { Buffer } from 'node:buffer';
import type { Http2Stream } from 'node:http2';
import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import type { ChannelOptions, MethodDefinition, ServerDuplexStream } from '@grpc/grpc-js';
import type { LinkLimits } from './options.ts';

// Silence gRPC's own log. Its failures also surface as errors and statuses, which links log and count.
setLogVerbosity(logVerbosity.NONE);

/** The serialiser given to gRPC. Batches pass through as bytes, because our own codec encodes and decodes them. */
function identity(batch: Buffer): Buffer {
  return batch;
}

/** The definition of the method `sailring.v1.Link.Relay` in link.proto. */
export const relayMethod: MethodDefinition<Buffer, Buffer> = {
  path: '/sailring.v1.Link/Relay',
  requestStream: true,
  responseStream: true,
  requestSerialize: identity,
  requestDeserialize: identity,
  responseSerialize: identity,
  responseDeserialize: identity,
};

function commonOptions(limits: LinkLimits): ChannelOptions {
  return {
    'grpc.max_receive_message_length': limits.messageBytesMax,
    'grpc.max_send_message_length': limits.messageBytesMax,
    'grpc.keepalive_timeout_ms': limits.keepaliveTimeoutMs,
    'grpc.enable_channelz': 0,
  };
}

export function serverOptions(limits: LinkLimits): ChannelOptions {
  return {
    ...commonOptions(limits),
    'grpc.keepalive_time_ms': limits.acceptedKeepaliveIntervalMs,
    // Allow two lanes per gRPC connection, and two more while a peer replaces them.
    'grpc.max_concurrent_streams': 4,
  };
}

export function clientOptions(limits: LinkLimits, peer: string): ChannelOptions {
  return {
    ...commonOptions(limits),
    'grpc.keepalive_time_ms': limits.keepaliveIntervalMs,
    // Each attempt gets its own connection, and `OutboundLink` rather than gRPC decides when to retry.
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_retries': 0,
    // A write must complete when the connection has accepted it, not when a retry buffer has.
    'grpc.per_rpc_retry_buffer_size': 0,
    'grpc.enable_http_proxy': 0,
    // The TLS server name is the peer's name, because certificates identify peers by name and not by address.
    'grpc.ssl_target_name_override': peer,
    'grpc.service_config_disable_resolution': 1,
    'grpc-node.flow_control_window': limits.connectionWindowBytes,
  };
}

/**
 * Sets the HTTP/2 flow-control window of an accepted call and its connection. The server of grpc-js ignores
 * `grpc-node.flow_control_window`, so this reaches into the call. With the default of 64 KiB, an upload would wait for a
 * round trip after each 64 KiB.
 */
export function widenWindow(call: ServerDuplexStream<Buffer, Buffer>, windowBytes: number): void {
  const { session } = (call as unknown as { call: { stream: Http2Stream } }).call.stream;
  if (session === undefined || session.destroyed) return;
  session.settings({ initialWindowSize: windowBytes });
  session.setLocalWindowSize(windowBytes);
}
