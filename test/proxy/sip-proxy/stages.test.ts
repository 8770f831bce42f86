import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { combineEvents } from '../../../src/proxy/sip-proxy/events.ts';
import { clusterView, configWith } from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';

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

  it('has the stages of features at their places, in the order of their list', () => {
    const placed = (
      [
        ['decide', 'third'],
        ['screen', 'first'],
        ['screen', 'second'],
      ] as const
    ).map(([place, name]) => ({ place, create: () => ({ name }) }));
    const order = ['first', 'second', 'trying', 'third', 'transactions'];
    const { stageNames } = new PipelinePeer('a', view, { placed }).pipeline;
    assert.deepEqual(
      stageNames.filter((name) => order.includes(name)),
      order,
    );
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
