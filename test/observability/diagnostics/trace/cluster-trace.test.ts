import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { SipRequest } from '../../../../src/proxy/sip-proxy/request.ts';
import { Counters } from '../../../../src/base/counters.ts';
import { traceLimits } from '../../../../src/observability/diagnostics/trace/limits.ts';
import type { ResponseReceiver } from '../../../../src/protocol/http/index.ts';
import { ClusterTrace } from '../../../../src/observability/diagnostics/trace/cluster-trace.ts';
import {
  callNamed,
  HttpTraceBuffer,
  SipTraceBuffer,
  answerTo,
  traceRequest,
  traceResultOf,
  type TracedPeer,
} from '../../../../src/observability/diagnostics/trace/index.ts';
import type { AnnouncedMember } from '../../../../src/cluster/view/index.ts';
import { Clock } from '../../../../src/testing/clock.ts';
import { nothing } from '../../../host/io/http/listener-parts.ts';
import { arrivalOf, parsed } from '../../../support/pipeline-parts.ts';
import { request, type RequestOptions } from '../../../support/sip-text.ts';

interface TracedSides {
  readonly sip: { readonly traceBuffer: SipTraceBuffer | undefined };
  readonly http: { readonly traceBuffer: HttpTraceBuffer | undefined };
}

const clock = new Clock();
const now = (): number => Date.now();

/** A peer to which these requests came. */
function sidesWith(...requests: readonly RequestOptions[]): TracedSides {
  const traceBuffer = new SipTraceBuffer(now, { callsKept: 4, requestsKept: 4 });
  for (const options of requests)
    traceBuffer.dropped(
      { message: parsed(request(options)), arrival: arrivalOf() } as SipRequest,
      'x',
    );
  return { sip: { traceBuffer }, http: { traceBuffer: new HttpTraceBuffer(now, [], 1) } };
}

function member(name: string): AnnouncedMember {
  return { name, state: 'alive', announced: { status: 'ready' } } as AnnouncedMember;
}

/** How a peer answers on its link; undefined: there is none. */
type Answering = ((target: string, response: ResponseReceiver) => void) | undefined;

function sideOf(
  own: TracedSides,
  others: Readonly<Record<string, Answering>>,
  former: readonly AnnouncedMember[] = [],
): { side: ClusterTrace; counters: Counters } {
  const counters = new Counters();
  const cluster = {
    self: 'a',
    clock,
    view: () => ({}),
    local: traceResultOf(own.sip.traceBuffer, own.http.traceBuffer, now),
    members: () => [...['a', ...Object.keys(others)].map((name) => member(name)), ...former],
  };
  const links: ConstructorParameters<typeof ClusterTrace>[0]['links'] = {
    openHttp(peer, head, { instance }, response) {
      assert.equal(instance, '', 'what names an instance is for its application');
      const answer = others[peer];
      if (answer === undefined) return undefined;
      queueMicrotask(() => answer(head.target, response));
      return nothing;
    },
  };
  return { side: new ClusterTrace({ ...cluster, counters, links }), counters };
}

function answeringAs({ sip, http }: TracedSides): Answering {
  const traceBuffer = traceResultOf(sip.traceBuffer, http.traceBuffer, now);
  return (target, response) => {
    const headers = undefined as never;
    const head = { method: 'GET', target, headers, framing: { kind: 'none' } } as const;
    traceRequest.serve(head, response, (query) => answerTo(query, traceBuffer));
  };
}

/** By peer the methods that it tells of, or why it tells none. */
function brief(peers: readonly TracedPeer[]): Record<string, string> {
  const told = (each: TracedPeer): string =>
    'silent' in each ? each.silent : each.hops.map(({ method }) => method).join(' ');
  return Object.fromEntries(peers.map((each) => [each.peer, told(each)]));
}

const bye = { method: 'BYE', toTag: 't' };

describe('TraceSide', () => {
  it('filters the records of a peer that ignores the filter, and says that some may be missing', async () => {
    const { sip, http } = sidesWith({}, { method: 'OPTIONS', callId: 'ping' });
    const buffers = traceResultOf(sip.traceBuffer, http.traceBuffer, now)!;
    const older: Answering = (target, response) => {
      const head = { method: 'GET', target, framing: { kind: 'none' } } as never;
      traceRequest.serve(head, response, (query) =>
        'find' in query ? buffers.calls({}) : buffers.hops(query.tell),
      );
    };
    const { side } = sideOf(sidesWith(bye), { b: older });
    const found = await side.trace(
      { outcome: { statuses: ['failed'], nowMs: now() } },
      undefined,
      undefined,
    );
    assert.deepEqual(brief(found), { a: 'BYE', b: 'INVITE' });
    assert.deepEqual(
      found.map((each) => 'incomplete' in each),
      [false, true],
    );
  });

  it('says at which peers it has left earlier calls out', async () => {
    const calls = (peer: string): TracedSides =>
      sidesWith(...[1, 2, 3, 4].map((number) => ({ callId: `${peer}-${number}` })));
    const gaps = async (peers: string[]): Promise<number> => {
      const others = Object.fromEntries(peers.map((peer) => [peer, answeringAs(calls(peer))]));
      const found = await sideOf(calls('a'), others).side.trace({}, undefined, undefined);
      return found.filter((it) => /only the latest 20/u.test(String(it.incomplete))).length;
    };
    assert.equal(await gaps(['b', 'c', 'd', 'e']), 0);
    assert.notEqual(await gaps(['b', 'c', 'd', 'e', 'f']), 0);
  });

  it('brings together what of one call came to several peers', async () => {
    const { side } = sideOf(sidesWith({}), { b: answeringAs(sidesWith(bye, { callId: 'other' })) });
    const whole = { a: 'INVITE', b: 'BYE' };
    assert.deepEqual(brief(await side.trace({}, [callNamed('call-1@client')], undefined)), whole);
    // Only the other peer has a request that fits.
    const found = await side.trace({ text: 'other' }, undefined, undefined);
    assert.deepEqual(brief(found), { a: '', b: 'INVITE' });
  });

  it('says why a peer tells nothing, and shows what the others do', async () => {
    const { side } = sideOf(sidesWith({}), {
      gone: undefined,
      discreet: answeringAs({
        sip: { traceBuffer: undefined },
        http: { traceBuffer: undefined },
      }),
      broken: (_, response) => response.reset('broken'),
      talkative: (_, response) => {
        response.data(Buffer.alloc(traceLimits.answerBytesMax + 1));
      },
    });
    assert.deepEqual(brief(await side.trace({}, undefined, undefined)), {
      a: 'INVITE',
      gone: 'there is no link to it',
      discreet: 'its configuration says `trace: false`',
      broken: 'it did not answer',
      talkative: 'it did not answer',
    });
  });

  it('names a failed peer, but neither one that has left nor a member that is no peer', async () => {
    const { side } = sideOf(sidesWith(bye), {}, [
      { ...member('killed'), state: 'dead' },
      { ...member('retired'), state: 'left' },
      { ...member('observer'), state: 'dead', announced: undefined },
      { ...member('server'), state: 'dead', isServer: true },
    ]);
    assert.deepEqual(brief(await side.trace({}, undefined, undefined)), {
      a: 'BYE',
      killed: 'it is down, so the requests that entered there are missing',
    });
  });

  it('does not wait for a peer that is held up', async () => {
    const { side, counters } = sideOf(sidesWith({}), { held: () => undefined });
    const told = side.trace({}, [callNamed('call-1@client')], undefined);
    clock.run(traceLimits.askMs);
    assert.deepEqual(brief(await told), { a: 'INVITE', held: 'it did not answer' });
    assert.equal(counters.get('trace', 'unanswered'), 1);
  });
});
