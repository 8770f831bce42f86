import assert from 'node:assert/strict';
import { it } from 'node:test';
import { conferenceState } from '../../src/demo/page.ts';
import { Participants } from '../../src/demo/participants.ts';

it('the conference page counts every call that has stayed connected through the latest move', () => {
  const values = new Map<string, unknown>();
  const dialogs: unknown[] = [];
  const session = { dialogs, get: values.get.bind(values), set: values.set.bind(values) };
  const world = { now: () => 0, schedule: () => () => undefined };
  let updates = 0;
  const [a, b] = ['a', 'b'].map(
    (instance) => new Participants(world as never, instance, { changed: () => updates++ } as never),
  ) as [Participants, Participants];
  const join = (at: Participants, count: number): void => {
    for (let joined = 0; joined < count; joined++) {
      dialogs.push({ id: String(dialogs.length), method: 'INVITE', session });
      at.join(dialogs.at(-1) as never, 'call', '<sip:ann@example.com>');
    }
  };
  const pageAt = (instance: string, at: Participants): string => {
    const participants = at.of(session as never);
    return conferenceState({ conference: '42', instance, participants, visitors: 1, you: '' }, '');
  };

  join(a, 5);
  updates = 0;
  b.resume(session as never);
  assert.equal(updates, 1);
  join(b, 2);
  assert.match(pageAt('b', b), /moved from a to b\.\s5 calls stayed connected/u);
  a.resume(session as never);
  join(a, 1);
  assert.match(pageAt('a', a), /moved back to a\.\s7 calls stayed connected/u);
});

it('the participants stay in the order of their arrival when a takeover reorders their dialogs', () => {
  const values = new Map<string, unknown>();
  const dialogs: unknown[] = [];
  const session = { dialogs, get: values.get.bind(values), set: values.set.bind(values) };
  const world = { now: () => dialogs.length, schedule: () => () => undefined };
  const participants = new Participants(world as never, 'a', { changed: () => undefined } as never);
  for (const id of ['ann', 'bob', 'cy']) {
    dialogs.push({ id, method: 'INVITE', session });
    participants.join(dialogs.at(-1) as never, id, `<sip:${id}@example.com>`);
  }
  // A session lists its dialogs in the order of their last change, such as the response to a re-INVITE.
  dialogs.push(dialogs.shift());
  assert.deepEqual(
    participants.of(session as never).map(({ id }) => id),
    ['ann', 'bob', 'cy'],
  );
});
