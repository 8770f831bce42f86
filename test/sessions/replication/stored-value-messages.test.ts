import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { sipSocketLimits } from '../../../src/protocol/sip/limits.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { StoredValueMessages } from '../../../src/sessions/replication/stored-value-messages.ts';
import { buildResponse, type SipMessage } from '../../../src/protocol/sip/index.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  stamperOf,
} from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';
import { request, type RequestOptions } from '../../support/sip-text.ts';
import { pipelineLimits } from '../../../src/proxy/sip-proxy/limits.ts';

const field = ['Proxy-Keep', 'room=NDI'] as const;
const ofServer = arrivalOf({ flow: 'a0', listener: listenerNames({ type: 'internal' }) });

/** A peer whose server keeps values; copies are there when the test says so. */
class KeepingPeer {
  readonly kept: { readonly key: string | undefined; readonly fields: readonly string[] }[] = [];
  readonly counted: string[] = [];
  /** What the server is told with each request. */
  withValues = '';
  readonly #waiting: (() => void)[] = [];
  readonly messages = new StoredValueMessages({
    values: {
      keep: (key, fields, done) => {
        this.kept.push({ key, fields });
        this.#waiting.push(done);
      },
      tell: () => this.withValues,
    },
    stamper: stamperOf(),
    view: () => clusterView('a', { a: 'ready' }),
    count: (reason) => this.counted.push(reason),
  });
  readonly peer = new PipelinePeer('a', clusterView('a', { a: 'ready' }), {
    sessionValues: this.messages,
  });

  /** A request from outside. @returns it as the server gets it */
  ask(options: RequestOptions): SipMessage {
    const before = parsed(request(options));
    this.peer.route(options);
    const { message, envelope } = this.peer.last;
    return parsed(this.messages.withValues(message.bytes, envelope, before));
  }

  respond(to: SipMessage, status: number, ...headers: (readonly [string, string])[]): void {
    this.peer.pipeline.receiveResponse(
      buildResponse(to, { status, toTag: 'server', headers }),
      'a',
    );
    assert.deepEqual(this.peer.defects, []);
  }

  copied(): void {
    for (const done of this.#waiting.splice(0)) done();
  }

  /** Status of each answer that went out, and whether it had the field. */
  get answers(): readonly (readonly [number, boolean])[] {
    return this.peer.answered.map(({ message }) => [
      message.status,
      message.header('proxy-keep') !== undefined,
    ]);
  }
}

describe('a SIP server that keeps values', () => {
  it('has its answer wait for the copies, and what follows it in the call; clients see nothing', () => {
    const keeping = new KeepingPeer();
    const invite = keeping.ask({ callId: 'one' });
    keeping.respond(invite, 183, field, ['proxy-keep', 'since=MTI']);
    keeping.respond(invite, 200);
    const other = keeping.ask({ callId: 'two' });
    keeping.respond(other, 486);
    assert.deepEqual(keeping.answers, [[486, false]]);
    keeping.copied();
    assert.deepEqual(keeping.answers.slice(1), [
      [183, false],
      [200, false],
    ]);
    assert.deepEqual(keeping.kept, [{ key: digestOf('one'), fields: ['room=NDI', 'since=MTI'] }]);
    keeping.respond(invite, 200);
    assert.equal(keeping.answers.length, 4, 'nothing waits any more');
  });

  it('is known by the Record-Route that was signed for its call alone', () => {
    const keeping = new KeepingPeer();
    const forged = `<sip:10.0.0.1;lr;bekey=${digestOf('another')};beroute=a;besig=k1.${'A'.repeat(22)}>`;
    const invite = keeping.ask({ callId: 'one', extra: [`Record-Route: ${forged}`] });
    assert.ok(invite.headers('record-route').includes(forged));
    const fresh = new KeepingPeer();
    fresh.respond(invite, 200, field);
    assert.equal(fresh.kept[0]?.key, digestOf('one'));
  });

  it('keeps by the answers that have no Record-Route, while their request is in mind', () => {
    const keeping = new KeepingPeer();
    const bye = keeping.ask({ method: 'BYE', callId: 'one', toTag: 'server' });
    keeping.respond(bye, 200, field);
    keeping.copied();
    const { envelope } = keeping.peer.last;
    for (let call = 0; call < 2 * sessionLimits.requestsRemembered; call++) {
      const each = { callId: `call-${call}`, cseqNumber: 1, cseqMethod: 'BYE', line: () => -1 };
      keeping.messages.withValues(bye.bytes, envelope, each as unknown as SipMessage);
    }
    keeping.respond(bye, 200, field);
    assert.deepEqual(
      keeping.kept.map(({ key }) => key),
      [digestOf('one'), undefined],
    );
  });

  it('keeps by its own requests, in a call that came and in one that it begins', () => {
    const keeping = new KeepingPeer();
    keeping.peer.rules = { kind: 'rule', sipKey: () => 'a room', httpKey: () => null };
    const invite = keeping.ask({ callId: 'one' });
    const { peer } = keeping;
    peer.targets = [
      { transport: 'UDP', address: '198.51.100.7', port: 5070, serverName: '198.51.100.7' },
    ];
    const line = `${field[0]}: ${field[1]}`;
    const routes = invite.headers('record-route').map((route) => `Route: ${route}`);
    const asServer = { uri: 'sip:bob@198.51.100.7:5070' };
    const bye = { ...asServer, method: 'BYE', callId: 'one', toTag: 'from1' };
    peer.pipeline.receive(request({ ...bye, extra: [...routes, line] }), ofServer, 'a');
    peer.pipeline.receive(request({ ...asServer, callId: 'two', extra: [line] }), ofServer, 'a');
    assert.equal(peer.sent.length, 0);
    keeping.copied();
    assert.deepEqual(
      peer.sent.map(({ message }) => parsed(message).header('proxy-keep')),
      [undefined, undefined],
    );
    assert.deepEqual(
      keeping.kept.map(({ key }) => key),
      [digestOf('a room'), digestOf('two')],
    );
    assert.deepEqual(peer.defects, []);
  });

  it('is told by its peer alone', () => {
    const keeping = new KeepingPeer();
    const forged = ['PROXY-KEEP: room=WA', 'proxy_keep: room=WA', 'Proxy-Keep : room=WA'];
    const first = keeping.ask({ callId: 'one', extra: forged });
    assert.doesNotMatch(first.text, /keep/i);
    keeping.withValues = 'proxy-keep: room=NDI\r\n';
    const next = keeping.ask({ callId: 'two', extra: forged, body: 'v=0' });
    assert.deepEqual([next.headers('proxy-keep'), next.body.toString()], [['room=NDI'], 'v=0']);
    const response = buildResponse(first, { status: 200, headers: [field] });
    assert.doesNotMatch(keeping.messages.cleaned(response, parsed(response)).toString(), /keep/i);
  });

  it('is not told what no datagram takes', () => {
    const keeping = new KeepingPeer();
    keeping.ask({});
    keeping.withValues = 'proxy-keep: room=NDI\r\n';
    const { envelope } = keeping.peer.last;
    const body = 'x'.repeat(sipSocketLimits.datagramBytesMax - request().length - 10);
    const message = parsed(request({ body }));
    const withValues = keeping.messages.withValues(message.bytes, envelope, message);
    assert.ok(withValues === message.bytes);
    assert.deepEqual(keeping.counted, ['field-full']);
  });

  it(`has ${pipelineLimits.replicationWaitsMax} messages wait; others go at once`, () => {
    const keeping = new KeepingPeer();
    const invite = keeping.ask({ callId: 'one' });
    const most = pipelineLimits.replicationWaitsMax;
    keeping.respond(invite, 180, field);
    for (let message = 1; message < most; message++)
      keeping.respond(invite, 180, ['RSeq', `${message}`]);
    const unwaited = () => keeping.peer.counters.get('sessions', 'unwaited');
    assert.deepEqual([keeping.answers.length, unwaited()], [0, 0]);
    keeping.respond(invite, 200, field);
    assert.deepEqual([keeping.answers, unwaited()], [[[200, false]], 1]);
    assert.equal(keeping.kept.length, 2);
    keeping.copied();
    assert.equal(keeping.answers.length, most + 1);
  });
});
