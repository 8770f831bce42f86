import { withoutExtras } from '../../../support/http-pipeline-parts.ts';
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import type { KeyResult, Rules, SipSubject, Trace } from '../../../../src/protocol/dcr/index.ts';
import { KeyOverrides } from '../../../../src/cluster/affinity/key-overrides.ts';
import {
  explain,
  type Explanation,
  type Source,
} from '../../../../src/observability/diagnostics/explain/index.ts';
import { BoundedCache } from '../../../../src/base/bounded-cache.ts';
import { defaultHttpRouting } from '../../../../src/proxy/http-proxy/routing.ts';
import { digestOf, KeyDeriver } from '../../../../src/cluster/routing/routing-key.ts';
import { Pipeline } from '../../../../src/proxy/sip-proxy/pipeline.ts';
import type { PipelineOptions } from '../../../../src/proxy/sip-proxy/ports.ts';
import { TransactionMemory } from '../../../../src/protocol/sip/index.ts';
import { ownLevel, viewOf, type AnnouncedMember } from '../../../../src/cluster/view/index.ts';
import { fullWindows } from '../../../support/full-windows.ts';
import {
  arrivalOf,
  configWith,
  pipelineOptions,
  RecordedPorts,
  type PipelineOverrides,
} from '../../../support/pipeline-parts.ts';
import { request, type RequestOptions } from '../../../support/sip-text.ts';

/** Gives the header `Room`, in line 3. */
const roomRules: Rules = {
  kind: 'rule',
  sipKey: (subject: SipSubject, trace?: Trace) => {
    const value = subject.header('room') ?? null;
    trace?.({ line: 3, column: 5, depth: 0, element: 'header name="Room"', value });
    return value;
  },
  httpKey: () => null,
};

/** An upstream application each, at 10.0.0.N:5080. */
function memberOf(name: string, number: number): AnnouncedMember {
  const address = `10.0.0.${number}`;
  return {
    ...{ name, address, port: 7946, state: 'alive', incarnation: 0, tags: {} },
    announced: {
      ...{ level: ownLevel, epoch: 1, status: 'ready', weight: 1, link: `${address}:7947` },
      ...{ sipInternal: `${address}:5090`, sipTransport: 'UDP', applications: [`${address}:5080`] },
    },
  };
}

const members = ['a', 'b', 'c'].map((name, at) => memberOf(name, at + 1));

/** Peer `a` with a pipeline that runs, and one that only tells. */
class Peer extends RecordedPorts {
  readonly counters = new Counters();
  readonly leases = new KeyOverrides();
  readonly memory = new TransactionMemory();
  readonly options: PipelineOptions;
  readonly #pipeline: Pipeline;

  constructor(overrides: PipelineOverrides = {}) {
    super();
    const view = viewOf('a', members, 0);
    const keys = new KeyDeriver(roomRules);
    this.options = pipelineOptions('a', this, () => view, {
      counters: this.counters,
      keyOverrides: this.leases,
      memory: this.memory,
      keys: () => keys,
      ...overrides,
    });
    this.#pipeline = new Pipeline(this.options);
  }

  receive(options: RequestOptions): void {
    this.#pipeline.receive(request(options), arrivalOf());
    this.letAnswersArrive();
  }

  async explain(text: Buffer | string, told?: Source): Promise<Explanation> {
    const { view, keys, stamper, counters } = this.options;
    const routing = defaultHttpRouting;
    const before = [this.memory.size, JSON.stringify([...this.counters.entries()])];
    const explained = await explain(text.toString(), told, {
      surroundings: {
        self: 'a',
        isReached: (name) => !this.unreachable.has(name),
        isSilent: () => false,
        numberKnown: () => Promise.resolve(),
      },
      stampKeys: [{ id: 'k1', secret: Buffer.alloc(32, 7) }],
      sip: this.options,
      http: {
        parts: {
          ...withoutExtras(),
          ...{ view, keys, stamper, counters, routing },
          turn: { next: 0 },
          epochSeconds: () => 0,
        },
        entrances: { listeners: [], trustedProxies: [] },
        issuerOf: () => undefined,
      },
    });
    assert.deepEqual([this.memory.size, JSON.stringify([...this.counters.entries()])], before);
    assert.ok(typeof explained !== 'string', JSON.stringify(explained));
    return explained;
  }

  /** The owner of a key, and who follows. */
  order(key: string): readonly string[] {
    return this.options.view().ring.successors(digestOf(key), 3);
  }
}

const room: RequestOptions = { extra: ['Room: 7'] };

/** In the dialog that the last delivered request began. */
function inDialog(peer: Peer, changes: RequestOptions = {}): RequestOptions {
  const route = peer.last.message.headers('record-route').map((value) => `Route: ${value}`);
  return { method: 'BYE', cseq: 2, toTag: 'to1', extra: route, ...changes };
}

describe('the explanation of a SIP request', () => {
  it('says what the pipeline then does, and changes nothing by it', async () => {
    for (const options of [room, {}, { callId: 'other' }, { method: 'REGISTER' }]) {
      const peer = new Peer();
      const { outcome } = await peer.explain(request(options));
      assert.deepEqual([peer.delivered, peer.answered, peer.notes], [[], [], []]);
      peer.receive(options);
      assert.equal(outcome.kind === 'instance' && outcome.instance, peer.last.envelope.instance);
    }
  });

  it('names the routing key of a request that leaves the pool of the rules', async () => {
    const keys = new KeyDeriver({ ...roomRules, sipPool: () => 'unknown' });
    const bye = { ...room, method: 'BYE', toTag: 'to1', uri: 'sip:10.0.0.2:5080' };
    const { outcome, key } = await new Peer({ keys: () => keys }).explain(request(bye));
    assert.equal(outcome.kind === 'instance' && outcome.instance, 'b');
    assert.equal(key?.key, '7');
  });

  it('names the instance whose window is full, and where the call goes instead', async () => {
    const view = viewOf('a', members, 0);
    const [first = '', second] = new Peer().order('call-1@client');
    const explainWith = (full: readonly string[]): Promise<Explanation> =>
      new Peer({ windows: fullWindows(view, full) }).explain(request({}));
    const spilled = await explainWith([first]);
    assert.equal(spilled.overloaded, first);
    assert.equal(spilled.outcome.kind === 'instance' && spilled.outcome.instance, second);
    const rejected = await explainWith(['a', 'b', 'c']);
    assert.match(rejected.summary, new RegExp(`503.*because ${first} is overloaded`));
    assert.equal((await explainWith([])).overloaded, undefined);
  });

  it('has source, rules, key, owner, successors, and what would be without the owner', async () => {
    const peer = new Peer();
    const [owner, second, third] = peer.order('7') as [string, string, string];
    const explained = await peer.explain(request(room));
    const by = { kind: 'instance', by: 'rule', passedOver: [] } as const;
    assert.deepEqual(explained.source, { address: '198.51.100.7', port: 5070, transport: 'UDP' });
    assert.deepEqual(
      explained.steps.map(({ line, value }) => [line, value]),
      [[3, '7']],
    );
    const successors = [second, third];
    assert.deepEqual(explained.key, {
      key: '7',
      digest: digestOf('7'),
      owner,
      instance: owner,
      successors,
    });
    assert.deepEqual(explained.outcome, { ...by, instance: owner });
    assert.deepEqual(explained.ifDraining, { ...by, instance: second });
    assert.deepEqual(explained.ifGone, { ...by, instance: second });
    assert.equal(
      explained.summary,
      `This INVITE goes to ${owner}, which owns the key "7" on the ring; line 3 of the rules gives that key.`,
    );
  });

  it('names an owner that cannot be reached', async () => {
    const peer = new Peer();
    const [owner, second] = peer.order('7') as [string, string];
    peer.unreachable.add(owner);
    const { outcome, summary } = await peer.explain(request(room));
    assert.deepEqual(outcome, {
      kind: 'instance',
      by: 'rule',
      instance: second,
      passedOver: [owner],
    });
    assert.ok(
      summary.startsWith(`This INVITE goes to ${second} in place of ${owner}, which a cannot`),
    );
  });

  it('tells a valid stamp, and who has the session when its instance is gone', async () => {
    const peer = new Peer();
    peer.receive(room);
    const { instance, keyDigest: digest } = peer.last.envelope;
    const explained = await peer.explain(request(inDialog(peer)));
    assert.deepEqual(explained.stamp, { state: 'valid', instance, digest });
    assert.deepEqual(explained.steps, []);
    const { outcome, ifDraining, ifGone } = explained;
    assert.deepEqual(outcome, { kind: 'instance', by: 'stamp', instance, passedOver: [] });
    assert.deepEqual(ifDraining, outcome);
    const failoverTarget = peer.order('7')[1];
    assert.deepEqual(ifGone, {
      kind: 'instance',
      by: 'stamp-key',
      instance: failoverTarget,
      passedOver: [],
    });
  });

  it('tells why a stamp is not valid', async () => {
    const peer = new Peer();
    peer.receive(room);
    const bye = request(inDialog(peer)).toString();
    for (const [text, why] of [
      [request(inDialog(peer, { callId: 'changed' })).toString(), /"k1".*the Call-ID or the Route/],
      [bye.replaceAll('besig=k1.', 'besig=old.'), /a key "old", and stamps.keys .* only k1$/],
      [bye.replaceAll(/;besig=[\w.-]+/g, ''), /signature is missing/],
    ] as const) {
      const { stamp } = await peer.explain(text);
      assert.equal(stamp.state, 'invalid');
      assert.match(stamp.why, why);
    }
  });

  it('says that a call is remembered, and why it went there', async () => {
    const peer = new Peer();
    peer.receive(room);
    const { instance } = peer.last.envelope;
    const explained = await peer.explain(request(room));
    assert.equal(explained.outcome.kind === 'instance' && explained.outcome.by, 'memory');
    assert.deepEqual(explained.anew, { kind: 'instance', by: 'rule', instance, passedOver: [] });
    assert.match(
      explained.summary,
      /^This INVITE goes to .* remembers .* A new one like it goes to/,
    );
  });

  it('knows the calls that it gave to servers without a peer', async () => {
    const servers = members.map((member) => ({ ...member, isServer: true as const }));
    const view = viewOf('a', servers, 0);
    const peer = new Peer({ view: () => view, callsAtServers: new BoundedCache(9) });
    peer.receive(room);
    const { instance } = peer.last.envelope;
    // Without Route and room, as some gateways send it.
    const { outcome } = await peer.explain(request({ method: 'BYE', cseq: 2, toTag: 'to1' }));
    assert.deepEqual(outcome, { kind: 'instance', by: 'memory', instance, passedOver: [] });
  });

  it('takes the copy that an application got for what its client sent', async () => {
    const peer = new Peer();
    peer.receive(room);
    const { message, envelope } = peer.last;
    const { delivered, source } = await peer.explain(message.bytes);
    assert.deepEqual(delivered, { by: 'a', to: envelope.instance });
    assert.deepEqual(source, { address: '198.51.100.7', port: 5070, transport: 'UDP' });
  });

  it('knows pins and keys in use', async () => {
    const peer = new Peer();
    const [owner, second, third] = peer.order('7') as [string, string, string];
    peer.leases.setLease(digestOf('7'), { instance: second, sinceMs: 1 }, 0);
    const used = await peer.explain(request(room));
    assert.deepEqual([used.key?.owner, used.key?.home, used.key?.homeBy], [owner, second, 'use']);
    assert.match(used.summary, new RegExp(`goes to ${second}, where the key "7" is in use`));
    peer.leases.pin(new Map([[digestOf('7'), third]]));
    const pinned = await peer.explain(request(room));
    assert.deepEqual([pinned.key?.home, pinned.key?.homeBy], [third, 'pin']);
    assert.deepEqual(pinned.outcome.kind === 'instance' && pinned.outcome.instance, third);
  });

  it('follows what an application sends out of the cluster, and looks no name up', async () => {
    const peer = new Peer();
    const via = ['SIP/2.0/UDP 10.0.0.2:5080;branch=z9hG4bKapp'];
    const explained = await peer.explain(request({ uri: 'sip:carol@elsewhere.example', via }));
    assert.equal(explained.source.sender, 'b');
    assert.deepEqual(explained.outcome, { kind: 'outside', host: 'elsewhere.example' });
  });

  it('leads what an application sends to a registered client to its flow', async () => {
    const peer = new Peer();
    peer.receive({ method: 'REGISTER', extra: ['Supported: path, outbound'] });
    const extra = peer.last.message.headers('path').map((value) => `Route: ${value}`);
    const via = ['SIP/2.0/UDP 10.0.0.2:5080;branch=z9hG4bKapp'];
    const call = { via, uri: 'sip:bob@198.51.100.7:5070', extra };
    const { flow, outcome } = await peer.explain(request(call));
    assert.equal(flow.state, 'valid');
    assert.deepEqual(outcome, { kind: 'client', peer: 'a', at: '198.51.100.7:5070' });
  });

  it('says which instances take turns', async () => {
    const peer = new Peer({ algorithm: () => 'round-robin' });
    const { outcome } = await peer.explain(request());
    assert.deepEqual(outcome, { kind: 'any', by: 'round-robin', instances: ['a', 'b', 'c'] });
  });

  for (const [name, options, expected] of [
    ['an OPTIONS for the peer', { method: 'OPTIONS', uri: 'sip:sip.example.net' }, 200],
    ['a broken one', { cseqMethod: 'BYE' }, 400],
  ] as const)
    it(`says how the peer answers ${name}`, async () => {
      const { outcome } = await new Peer().explain(request(options));
      assert.equal(outcome.kind === 'answer' && outcome.status, expected);
    });

  it('says that a program is ignored', async () => {
    const config = configWith({ protection: { droppedUserAgents: ['scanner'] } });
    const { summary } = await new Peer({ config }).explain(
      request({ extra: ['User-Agent: scanner'] }),
    );
    assert.match(summary, /^This INVITE is dropped: its User-Agent/);
  });

  it('fails alone when a defect of ours shows, also behind a look-up', async () => {
    let asked = 0;
    const sipKey = (): KeyResult => {
      if (asked++ === 0) return { number: '+1' };
      throw new Error('a defect');
    };
    const keys = new KeyDeriver({ kind: 'rule', sipKey, httpKey: () => null });
    const peer = new Peer({ keys: () => keys });
    await assert.rejects(peer.explain(request()), /could not be decided/);
    assert.equal(asked, 2);
  });

  it('believes the operator who knows the client better', async () => {
    const { source } = await new Peer().explain(request(), { address: '192.0.2.77', port: 9 });
    assert.deepEqual(source, { address: '192.0.2.77', port: 9, transport: 'UDP' });
  });
});
