import { randomFillSync } from 'node:crypto';
import { httpLimits } from '../../../protocol/http/limits.ts';
import {
  type TraceIdSource,
  traceLineLength,
  traceLines,
} from '../../../proxy/http-proxy/traceparent.ts';

/** Returns a function that generates the `traceparent` header line of a new trace on each call. */
export function randomTraceIds(): TraceIdSource {
  const bytes = Buffer.alloc((traceLineLength * httpLimits.traceIdsDrawn) / 2);
  let lines = '';
  let at = 0;
  return () => {
    if (at === lines.length) {
      // Draw random bytes for many IDs at once, because the call costs more than the rest of the work.
      lines = traceLines(randomFillSync(bytes).toString('hex'));
      at = 0;
    }
    at += traceLineLength;
    return lines.slice(at - traceLineLength, at);
  };
}
