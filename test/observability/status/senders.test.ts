import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { atOnce } from '../../../src/base/steps.ts';
import { Reports } from '../../../src/observability/status/reports.ts';
import { withSenders } from '../../../src/observability/status/senders.ts';
import { RequestCounts } from '../../../src/base/request-counts.ts';
import { failureOf } from '../../../src/observability/status/judge-traffic.ts';
import type { PeerReport, TrafficRow } from '../../../src/observability/status/report.ts';
import { TrafficLog } from '../../../src/observability/status/traffic-log.ts';
import { closedPort, exchange, startOrigin, startRig } from '../../host/io/http/http-rig.ts';
import { useIdleClock } from '../../support/idle-clock.ts';

useIdleClock();

function rowsOf(counts: RequestCounts): readonly TrafficRow[] {
  const log = new TrafficLog(0);
  log.read(counts.all(0));
  return log.report(0).traffic;
}

/** Returns the text and the advice for the instance `web`. */
function findingOf(traffic: readonly TrafficRow[]): string {
  const empty = { calls: [], connections: [], unavailable: [], throttled: [] };
  const shared = { trunkTraffic: [], shards: [], unacknowledged: [] };
  const report: Partial<PeerReport> = {
    ...empty,
    ...shared,
    failingForMs: [],
    slowForMs: [],
    traffic,
  };
  const reports = new Reports();
  atOnce(reports.add('p1', report as PeerReport));
  const load = reports.of('web');
  const { text, advice } = withSenders(failureOf(load)!, load, reports);
  return `${text}\n${advice}`;
}

describe('The status of a server', () => {
  for (const [way, expected] of [
    ['responds with 504', /504 Timeout; sent by the server\nCheck the log of the server/u],
    ['is silent', /504 Timeout; sent by a peer itself \(.* timed out\)\nThe servers did not/u],
    ['drops', /502 Bad Gateway; sent by a peer itself \(the server closed the connection/u],
    ['is stopped', /502 Bad Gateway; sent by a peer itself \(it could not get a connection/u],
  ] as const)
    it(`names the sender of the errors if the server ${way}`, async (t) => {
      const origin = await startOrigin(t, (request, response) => {
        if (way === 'drops') request.socket.destroy();
        else if (way !== 'is silent') response.writeHead(504).end();
      });
      const { port, counters } = await startRig(t, {
        instances: { web: way === 'is stopped' ? await closedPort() : origin },
        upstream: { timeouts: { responseMs: 50 }, ejection: { failures: 0 }, sweepIntervalMs: 5 },
      });
      const request = 'POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n';
      await Promise.all(Array.from({ length: 10 }, () => exchange(t, port, request)));
      assert.match(findingOf(rowsOf(counters.requests)), expected);
    });

  it('counts the errors of each sender if there are several', () => {
    const row = [12, 0, 0, 0, 503, 3, 504, 7, 404, 2];
    const own = [
      ['504 timeout', 7],
      ['404 unknown-pool', 2],
    ] as const;
    assert.match(
      findingOf([['web', 'http', row, own]]),
      /; 7 sent by a peer itself \(.*\), 3 sent by the server\n/u,
    );
  });

  it('gives the cause of a SIP response that the peer has sent after trying the server', () => {
    const counts = new RequestCounts();
    for (let at = 0; at < 10; at++) {
      const request = { topVia: { sentBy: 'a', branch: `b${at}` }, callId: 'c', method: 'BYE' };
      counts.delivering(request, 'web', 0);
      counts.rejected(request, 503, 'instance-silent', 0);
    }
    assert.match(
      findingOf(rowsOf(counts)),
      /sent by a peer itself \(the server did not respond\)/u,
    );
  });
});
