import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { recordLimits } from './limits.ts';
import { elapsedMs, isoTime } from './line.ts';
import type { RecordKind } from './record-kind.ts';
import { finalOf, resultOf, routingOf } from './report.ts';

/** The access log's line for a SIP transaction. It is written after the final response, or when none has come. */
export const transactionLine: RecordKind = {
  keyOf: ({ call, id }) => call + id,

  waitMs([report]) {
    if (report?.request === undefined) return transactionLimits.timeoutMs;
    if (report.responses !== undefined) return 0;
    const isRinging = report.method === 'INVITE' && report.isProceeding === true;
    return isRinging ? recordLimits.ringingMs : transactionLimits.timeoutMs;
  },

  recordOf([report], cutShort) {
    if (report?.request === undefined) return undefined;
    const { atMs, callId, from, to, uri } = report.request;
    const final = finalOf(report);
    return {
      type: 'sip',
      time: isoTime(atMs),
      method: report.method,
      uri,
      from,
      to,
      callId,
      cseq: report.cseq,
      ...routingOf(report),
      script: report.script,
      ...resultOf(report),
      endReason: report.request.endReason,
      durationMs: elapsedMs(atMs, final?.atMs),
      end: final === undefined ? (cutShort ?? 'timeout') : 'completed',
    };
  },

  beginsAnother: () => false,
};
