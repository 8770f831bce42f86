import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { transactionLimits } from '../../../src/protocol/sip/limits.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { InstanceStatus } from '../../../src/cluster/view/index.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import {
  configWith,
  arrivalOf,
  clusterView,
  parsed,
  type PipelineOverrides,
} from '../../support/pipeline-parts.ts';
import { connected, PipelinePeer, roomRules } from '../../support/pipeline-peer.ts';
import { sip, type RequestOptions } from '../../support/sip-text.ts';

const names = ['a', 'b', 'c', 'd', 'e', 'f'] as const;
const calls = Array.from({ length: 20 }, (_, call) => `call-${call}`);

function ready(of: readonly string[]): Readonly<Record<string, InstanceStatus>> {
  return Object.fromEntries(of.map((name): [string, InstanceStatus] => [name, 'ready']));
}

/** Peers that are joined, with rules on a header that only an INVITE bears. */
function cluster(
  overrides: PipelineOverrides = {},
  of: readonly string[] = names,
): readonly PipelinePeer[] {
  const peers = of.map((name) => new PipelinePeer(name, clusterView(name, ready(of)), overrides));
  for (const peer of peers) peer.rules = roomRules;
  connected(peers);
  return peers;
}

function inRoom(callId: string): RequestOptions {
  return { callId, extra: [`X-Room: room of ${callId}`] };
}

/** Instances by which this request is served, whichever peer it enters at. */
function served(peers: readonly PipelinePeer[], options: RequestOptions): ReadonlySet<string> {
  // Each copy is a transaction of its own: what one peer remembers must not help the next.
  return new Set(peers.map((peer, at) => peer.route({ ...options, cseq: 100 + at })));
}

describe('The answer to a challenge', () => {
  for (const method of ['INVITE', 'REGISTER'])
    it(`meets the instance that gave it, though its From tag is new: ${method}`, () => {
      const peers = cluster();
      for (const callId of calls) {
        const instance = peers[0]!.route({ method, callId });
        const again = peers.map((peer, at) =>
          peer.route({ method, callId, cseq: 2 + at, fromTag: `new-${at}` }),
        );
        assert.deepEqual(new Set(again), new Set([instance]));
      }
    });

  for (const field of ['Authorization', 'Proxy-Authorization'])
    it(`meets the instance that gave it where instances take turns, too: ${field}`, () => {
      const peers = cluster({ algorithm: () => 'round-robin' });
      const extra = [`${field}: Digest username="bob"`];
      const chosen = calls.map((callId) => {
        const instance = peers[0]!.route({ method: 'REGISTER', callId });
        respond(peers, instance, callId, '401 Unauthorized');
        const again = peers.map((peer, at) =>
          peer.route({ method: 'REGISTER', callId, extra, cseq: 2 + at, fromTag: 'new' }),
        );
        assert.deepEqual(new Set(again), new Set([instance]));
        return instance;
      });
      assert.equal(new Set(chosen).size, names.length, 'it takes no turn from others');
    });

  it('is keyed by its From tag, too, where the From tag is configured to count', () => {
    const peers = cluster({ config: configWith({ fallbackKey: 'from-tag-and-call-id' }) });
    const chosen = calls.map((fromTag) => peers[0]!.route({ callId: 'one', fromTag }));
    assert.ok(new Set(chosen).size > 2);
  });
});

describe('A request in a dialog without its route set', () => {
  const bye = { method: 'BYE', toTag: 'to1' } as const;

  it('meets its call through any peer, whatever the rules read of the INVITE', () => {
    const peers = cluster();
    for (const callId of calls) {
      const instance = peers[0]!.route(inRoom(callId));
      assert.deepEqual(served(peers, { ...bye, method: 'INFO', callId }), new Set([instance]));
    }
  });

  it('meets its call also as the ACK of a re-INVITE that a stamp has led', () => {
    const peers = cluster();
    for (const callId of calls) {
      const instance = peers[0]!.route(inRoom(callId));
      assert.deepEqual(served(peers, { method: 'ACK', toTag: 'to1', callId }), new Set([instance]));
    }
  });

  it('meets its call after ring and rules have changed', () => {
    const peers = cluster();
    const began = calls.map((callId) => [callId, peers[1]!.route(inRoom(callId))] as const);
    const joined = cluster({}, [...names, 'g', 'h', 'i']);
    for (const peer of joined) {
      const old = peers.find(({ name }) => name === peer.name);
      if (old === undefined) continue;
      old.view = peer.view;
      old.rules = undefined;
    }
    connected([...peers, ...joined.slice(names.length)]);
    for (const [callId, instance] of began)
      assert.deepEqual(served(peers, { ...bye, method: 'INFO', callId }), new Set([instance]));
  });

  it('meets its call where instances take turns', () => {
    const peers = cluster({ algorithm: () => 'round-robin' });
    for (const callId of calls) {
      const instance = peers[0]!.route({ callId });
      assert.deepEqual(served(peers, { ...bye, method: 'INFO', callId }), new Set([instance]));
    }
  });

  it('meets its call when it is repeated after that has ended', () => {
    const peers = cluster();
    for (const callId of calls) {
      const instance = peers[0]!.route(inRoom(callId));
      const chosen = peers.map((peer) => peer.route({ ...bye, callId, cseq: 2 }));
      assert.deepEqual(new Set(chosen), new Set([instance]));
    }
  });

  it('leaves an instance that was disabled', () => {
    const peers = cluster();
    const instance = peers[0]!.route(inRoom('one'));
    for (const peer of peers)
      peer.view = clusterView(peer.name, { ...ready(names), [instance]: 'disabled' });
    assert.equal(served(peers, { ...bye, callId: 'one' }).has(instance), false);
  });

  it('of an application goes to the other end of the call, not back to its own', () => {
    const peers = cluster();
    const home = peers.find(({ name }) => name === peers[0]!.route(inRoom('one')))!;
    const other = peers.find(({ name }) => name !== home.name)!;
    const application = `${other.view.instances.get(other.name)!.applications[0]}`;
    const [address = '', port] = application.split(':');
    // Both ends have seen the INVITE.
    other.dialogs.observe(home.served[0]!.message, 'to');
    const source = { transport: 'UDP', address, port: Number(port), flow: 'u0' } as const;
    const { listener } = arrivalOf();
    const uri = 'sip:room@sip.example.net';
    assert.equal(other.route({ ...bye, callId: 'one', uri }, { ...source, listener }), home.name);
  });

  it('goes by its key when nobody has its call, and to one instance when it is repeated', () => {
    const peers = cluster();
    const instance = peers[0]!.view.ring.owner(digestOf('unknown'));
    const chosen = peers.map((peer) => peer.route({ ...bye, callId: 'unknown' }));
    assert.deepEqual(new Set(chosen), new Set([instance]));
  });

  it('asks the instance of its key first, and nobody where that is here', () => {
    const peers = cluster();
    for (const callId of calls) {
      const instance = peers[0]!.route({ callId });
      for (const peer of peers) {
        peer.questions.length = 0;
        peer.route({ ...bye, method: 'INFO', callId, cseq: 50 + peers.indexOf(peer) });
        const asked = peer.questions.map((question) => question.peer);
        assert.deepEqual(asked, peer.name === instance ? [] : [instance]);
      }
    }
  });

  it('finds its call in a cluster of more peers than one question may go to', () => {
    const many = Array.from(
      { length: transactionLimits.broadcastPeersMax + 8 },
      (_, at) => `p${at}`,
    );
    const peers = cluster({}, many);
    for (const callId of calls) {
      const instance = peers[0]!.route(inRoom(callId));
      assert.equal(peers[1]!.route({ ...bye, callId }), instance);
    }
  });

  it('goes without asking when too many wait', () => {
    const [peer] = cluster();
    for (let call = 0; call < transactionLimits.asksMax; call++)
      peer!.hear({ ...bye, callId: `c${call}` });
    assert.equal(peer!.delivered.length, 0);
    peer!.hear({ ...bye, callId: 'one-more' });
    assert.equal(peer!.delivered.length, 1);
    assert.ok(peer!.counters.get('sip_directory', 'too-many-asks') > 0);
  });
});

describe('A request that names another call', () => {
  const fields: readonly (readonly [string, string])[] = [
    ['INVITE', 'Replaces: CALL;to-tag=to1;from-tag=from1'],
    ['INVITE', 'replaces : CALL ;early-only;to-tag=to1;from-tag=from1'],
    ['INVITE', 'Join: CALL;to-tag=to1;from-tag=from1'],
    ['REFER', 'Target-Dialog: CALL;local-tag=to1;remote-tag=from1'],
  ];
  for (const [method, field] of fields)
    for (const [keyed, begin] of [
      ['a rule', inRoom],
      ['no rule', (callId: string): RequestOptions => ({ callId })],
    ] as const)
      it(`goes where that is, keyed by ${keyed}: ${method} with ${field}`, () => {
        const peers = cluster();
        for (const callId of calls) {
          const instance = peers[0]!.route(begin(callId));
          const extra = [field.replace('CALL', callId)];
          const chosen = peers.map((peer) =>
            peer.route({ method, callId: `${callId}-${peer.name}`, extra }),
          );
          assert.deepEqual(new Set(chosen), new Set([instance]));
        }
      });

  it('goes where the fallback key of that call leads when nobody has it', () => {
    const peers = cluster();
    const extra = ['Replaces: gone;to-tag=1;from-tag=2'];
    const instance = peers[0]!.view.ring.owner(digestOf('gone'));
    const chosen = peers.map((peer) => peer.route({ callId: peer.name, extra }));
    assert.deepEqual(new Set(chosen), new Set([instance]));
  });

  it('goes by its own key when the application sent that call on: its ends register elsewhere', () => {
    const peers = cluster();
    for (const callId of calls) {
      const proxy = peers.find(({ name }) => name === peers[0]!.route(inRoom(callId)))!;
      const { bytes } = proxy.served.at(-1)!.message;
      const sentOn = bytes
        .toString()
        .replace('\r\n', '\r\nVia: SIP/2.0/UDP 10.0.0.9;branch=on\r\n');
      proxy.dialogs.observe(parsed(Buffer.from(sentOn)), 'from');
      const extra = [`Replaces: ${callId};to-tag=1;from-tag=2`, `X-Room: own room of ${callId}`];
      const owner = peers[0]!.view.ring.owner(digestOf(`own room of ${callId}`));
      assert.equal(peers[1]!.route({ callId: `new-${callId}`, extra }), owner);
    }
  });

  it('costs the others only so many questions a second, while the key still leads to the rest', (t) => {
    lowerLimits(t, transactionLimits, { searchQueriesPerSecond: 1_000 });
    const peers = cluster();
    const [ingress] = peers;
    const [inRules, keyed] = [
      peers[1]!.route(inRoom('ruled')),
      peers[1]!.route({ callId: 'keyed' }),
    ];
    const about = (callId: string, call: number): RequestOptions => ({
      callId: `new-${callId}-${call}`,
      extra: [`Replaces: ${callId};to-tag=1;from-tag=2`],
    });
    const limit = transactionLimits.searchQueriesPerSecond;
    const requests = Math.ceil(limit / (names.length - 2)) + 1;
    for (let call = 0; call < requests; call++) ingress!.route(about(`made-up-${call}`, call));
    assert.ok(ingress!.counters.get('sip_directory', 'too-many-searches') > 0);
    const searches = ingress!.questions.filter(({ transaction }) => transaction.startsWith('c'));
    assert.ok(searches.length <= limit + requests);
    assert.equal(ingress!.route(about('keyed', 1)), keyed);
    ingress!.nowMs += 1_000;
    assert.equal(ingress!.route(about('ruled', 1)), inRules);
  });

  it('finds its call although another source has used up its share of the searches', (t) => {
    lowerLimits(t, transactionLimits, { searchQueriesPerSecond: 2_000 });
    const peers = cluster();
    const ingress = peers[0]!;
    const began = calls.map((callId) => peers[1]!.route(inRoom(callId)));
    const flooder = arrivalOf({ address: '203.0.113.9' });
    const replacing = (callId: string): RequestOptions => ({
      callId: `new-${callId}`,
      extra: [`Replaces: ${callId};to-tag=1;from-tag=2`],
    });
    for (let call = 0; ingress.counters.get('sip_directory', 'too-many-searches') < 20; call++)
      ingress.route(replacing(`made-up-${call}`), flooder);
    assert.deepEqual(
      calls.map((callId) => ingress.route(replacing(callId))),
      began,
    );
  });

  it('is cancelled where it went, though its CANCEL names nothing', () => {
    const peers = cluster();
    const instance = peers[0]!.route(inRoom('one'));
    assert.equal(
      peers[1]!.route({ callId: 'two', extra: ['Replaces: one;to-tag=1;from-tag=2'] }),
      instance,
    );
    const chosen = peers.map((peer) => peer.route({ method: 'CANCEL', callId: 'two' }));
    assert.deepEqual(new Set(chosen), new Set([instance]));
  });
});

describe('A call that rings for an hour', () => {
  it('is cancelled where it rings, through any peer', () => {
    const peers = cluster();
    const [ingress] = peers;
    const began = calls.map((callId) => [callId, ingress!.route(inRoom(callId))] as const);
    for (let minute = 0; minute < 60; minute++) {
      for (const peer of peers) peer.nowMs += 60_000;
      for (const [callId, instance] of began) {
        const ringing = respond(peers, instance, callId, '180 Ringing');
        if (instance !== ingress!.name) ingress!.pipeline.receiveResponse(ringing);
      }
    }
    for (const [callId, instance] of began) {
      const chosen = peers.map((peer) => peer.route({ method: 'CANCEL', callId }));
      assert.deepEqual(new Set(chosen), new Set([instance]));
    }
  });
});

/** Lets an instance answer the last request that it got of a call. */
function respond(
  peers: readonly PipelinePeer[],
  instance: string,
  callId: string,
  status: string,
): Buffer {
  const owner = peers.find(({ name }) => name === instance)!;
  const { message } = owner.served.findLast((each) => each.message.callId === callId)!;
  const response = sip([
    `SIP/2.0 ${status}`,
    ...message.headers('via').map((via) => `Via: ${via}`),
    `From: ${message.header('from') ?? ''}`,
    `To: ${message.header('to') ?? ''};tag=to1`,
    `Call-ID: ${callId}`,
    `CSeq: ${message.header('cseq') ?? ''}`,
    'Content-Length: 0',
  ]);
  owner.dialogs.observe(parsed(response), 'from');
  owner.pipeline.receiveResponse(response);
  return response;
}
