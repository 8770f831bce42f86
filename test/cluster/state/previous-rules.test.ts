import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ClusterState, type ClusterRules } from '../../../src/cluster/state/index.ts';
import { clusterLimits } from '../../../src/cluster/state/limits.ts';

const xml = (text: string): ClusterRules => ({ format: 'xml', text });

describe('the previous rules', () => {
  it('are in the bytes that peers store and exchange, also after the rules were cleared', () => {
    const [a, b] = [new ClusterState('a'), new ClusterState('b')];
    a.setRules(xml('A'));
    a.setRules(undefined);
    a.setRules(undefined);
    b.receive(a.bytes);
    assert.deepEqual([b.rules, b.previousRules], [undefined, xml('A')]);
  });

  it('are unknown if the stored entry lacks them', () => {
    const state = new ClusterState('a');
    state.setRules(xml('A'));
    state.receive(
      Buffer.from('{"format":1,"entries":[["rules",2,"b",{"format":"xml","text":"B"}]]}'),
    );
    assert.deepEqual([state.rules, state.previousRules], [xml('B'), undefined]);
    state.setRules(xml('C'));
    assert.deepEqual(state.previousRules, xml('B'));
  });

  it('give way to new rules if the cluster state has no room for both', () => {
    const state = new ClusterState('a');
    const large = (letter: string): ClusterRules =>
      xml(letter.repeat(clusterLimits.stateBytesMax / 2));
    state.setRules(large('a'));
    assert.equal(state.setRules(large('b')), undefined);
    assert.deepEqual([state.rules?.text[0], state.previousRules], ['b', undefined]);
  });
});
