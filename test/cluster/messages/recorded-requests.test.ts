import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  callNamed,
  lastCalls,
  type FoundCall,
  type FoundHops,
} from '../../../src/observability/diagnostics/trace/trace-query.ts';
import outcomes from '../recorded/outcomes.json' with { type: 'json' };
import { requests } from '../recorded/requests.ts';
import { replayLogReports, replayReport, replaySessions } from './replay.ts';

/*
 * `../recorded/complete.test.ts` fixes the member names of the JSON requests. These tests fix their meaning: the order
 * in tuples, the units, and the texts in which a session stores its values and dialogs. An outcome may gain members.
 */

const contentOf = ({ content }: { readonly content: unknown }): unknown => content;

describe('The JSON requests of released peers', () => {
  it('make replicas from which a module resumes its values and calls', async () => {
    const outcome = await replaySessions(requests['POST /sessions'].map(contentOf));
    assert.partialDeepStrictEqual(outcome, outcomes.sessions);
  });

  it('give the same lines of the access log and the same call records', () => {
    const lines = replayLogReports(requests['POST /log-reports'].slice(0, -1).map(contentOf));
    assert.partialDeepStrictEqual(lines, outcomes.logLines);
    assert.equal(lines.length, outcomes.logLines.length);
  });

  it('give the same cluster overview', async () => {
    const overview = await replayReport(requests['POST /report'][0]!.reply);
    assert.partialDeepStrictEqual(overview, outcomes.overview);
  });

  it('name a traced call by the same hash of its Call-ID', () => {
    const [find, tell] = requests['GET /trace'];
    const callId = (tell!.reply as FoundHops).hops[0]!.name;
    assert.deepEqual(lastCalls(find!.reply as FoundCall[]), [callNamed(callId)]);
  });
});
