import { HeaderId } from '../../../protocol/sip/index.ts';
import type { PipelineOptions } from '../ports.ts';
import { handled, type SipStage } from '../stage.ts';

/** Drops the requests of known scanners by their User-Agent. They get no response, and appear in no log or trace. */
export function scannerStage({ config, counters }: PipelineOptions): SipStage | undefined {
  const prefixes = config.sip.protection.droppedUserAgents.map((prefix) => prefix.toLowerCase());
  if (prefixes.length === 0) return undefined;
  const lengthMax = Math.max(...prefixes.map(({ length }) => length));
  return {
    name: 'scanners',
    request: (request) => {
      const { message, arrival } = request;
      const line = message.line(HeaderId.userAgent);
      if (line < 0 || arrival.listener.type === 'internal') return request;
      const start = message.valueStart(line);
      const end = Math.min(message.valueEnd(line), start + lengthMax);
      const userAgent = message.text.slice(start, end).toLowerCase();
      if (!prefixes.some((prefix) => userAgent.startsWith(prefix))) return request;
      counters.count('sip_drops', 'user-agent');
      return handled;
    },
  };
}
