import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { combineEvents } from '../../src/sip-proxy/events.ts';
import { handled, StageChain, type Outcome, type SipStage } from '../../src/sip-proxy/stage.ts';
import type { SipRequest } from '../../src/sip-proxy/request.ts';
import { clusterView, configWith } from '../support/pipeline-parts.ts';
import { PipelinePeer } from '../support/pipeline-peer.ts';

const view = clusterView('a', { a: 'ready' });

describe('The list of stages', () => {
  it('has a feature only while it is configured', () => {
    const config = configWith();
    const { pipeline } = new PipelinePeer('a', view, { config });
    const plain = pipeline.stageNames;
    assert.ok(!plain.includes('trunks') && !plain.includes('session-values'));
    Object.assign(config.sip, {
      sourceHeader: 'X-Real-IP',
      protection: { droppedUserAgents: ['x'] },
    });
    pipeline.reload();
    const added = pipeline.stageNames.filter((name) => !plain.includes(name));
    assert.deepEqual(added, ['scanners', 'source-header']);
  });
});

describe('A stage that waits', () => {
  function waiting() {
    const seen: string[] = [];
    const resumes: ((outcome: Outcome<SipRequest>) => void)[] = [];
    const stages: SipStage[] = [
      { name: 'lookup', request: () => ({ kind: 'wait', start: (it) => void resumes.push(it) }) },
      {
        name: 'send',
        request: ({ attempt }) => {
          if (attempt === 'throws') throw new Error('defect');
          seen.push(attempt);
          return handled;
        },
      },
    ];
    const chain = new StageChain(stages, ({ request }) => request, {
      end: ({ attempt }, { kind }) => void seen.push(`${attempt} ${kind}`),
      guard: (step) => {
        try {
          step();
        } catch {
          seen.push('caught');
        }
      },
    });
    return { chain, seen, resumes };
  }
  const item = (attempt: string) => ({ attempt }) as SipRequest;

  it('passes the changed request on once, and holds up no other request', () => {
    const { chain, seen, resumes } = waiting();
    chain.run(item('first'));
    chain.run(item('second'));
    resumes[1]!(item('second changed'));
    resumes[1]!(item('again'));
    assert.deepEqual(seen, ['second changed']);
  });

  it('can end the request, and is not hurt by the exception of a later stage', () => {
    const { chain, seen, resumes } = waiting();
    chain.run(item('first'));
    chain.run(item('second'));
    resumes[0]!({ kind: 'drop', reason: 'any' });
    resumes[1]!(item('throws'));
    assert.deepEqual(seen, ['first drop', 'caught']);
  });
});

describe('An observer that throws', () => {
  it('stops neither the call nor the other observers', () => {
    const seen: unknown[] = [];
    const broken = { delivering: () => assert.fail('defect') };
    const events = combineEvents(
      [broken, { delivering: (_request, _located, instance) => void seen.push(instance) }],
      () => seen.push('defect'),
    );
    assert.equal(new PipelinePeer('a', view, { events }).route({}), 'a');
    assert.deepEqual(seen, ['defect', 'a']);
  });
});
