import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { announcedDigest, ClusterState } from '../../../src/cluster/state/index.ts';
import { changes, mixedState, type Change } from '../recorded/state.ts';

function written(change: Change): string {
  const state = new ClusterState('a');
  if ('rules' in change) state.setRules(change.rules);
  else if ('policy' in change) state.setPolicy(change.policy);
  else if ('flags' in change) state.setInstance(change.instance, change.flags);
  else if ('pin' in change) state.setPin(change.digest, change.pin);
  else state.setServer(change.registered.server.name, change.registered);
  return state.bytes.toString();
}

function received(text: string): ClusterState {
  const state = new ClusterState('b');
  assert.equal(state.receive(Buffer.from(text)).kind, 'changed');
  return state;
}

/** Returns all that a state holds, as the changes that lead to it. */
function contentOf(state: ClusterState): Change[] {
  const { rules, policy } = state;
  return [
    ...(rules === undefined ? [] : [{ rules }]),
    ...(Object.keys(policy).length === 0 ? [] : [{ policy }]),
    ...state.instances().map(({ name, flags }) => ({ instance: name, flags })),
    ...[...state.pins()].map(([digest, pin]) => ({ digest, pin })),
    ...state.servers().map((registered) => ({ registered })),
  ];
}

describe('The released cluster state', () => {
  for (const [change, released, today = released] of changes) {
    it(`is written: ${today}`, () => assert.equal(written(change), today));
    for (const text of new Set([released, today]))
      it(`is read: ${text}`, () => assert.deepEqual(contentOf(received(text)), [change]));
  }

  it('keeps its tombstones, its bytes and its digest', () => {
    const state = received(mixedState.text);
    assert.deepEqual([state.rules, state.server('s1')?.server.pool], [undefined, 'acme']);
    assert.equal(state.bytes.toString(), mixedState.text);
    assert.equal(announcedDigest(state.digest), mixedState.digest);
  });
});
